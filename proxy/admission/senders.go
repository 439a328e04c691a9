package admission

import (
	"hash/maphash"
	"math"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/clientid"
)

// Rank is a request's place in the queue. Lower ranks are served first.
type Rank uint8

// The ranks.
const (
	Backend  Rank = iota // a backend of the pool, which may be calling itself
	Visitor              // a client that was served before
	Ticketed             // a browser that returns from the waiting page, has a cookie or submits a form
	Repeated             // a program, an address that has asked before, or a visitor that sends a lot
	Stranger             // a new address
	Heavy                // a client that sends far more than it usually does
)

// The numbers of recent requests, over about ten seconds and on one node, above which a sender loses its rank.
const (
	strangerAllowance = 20
	addressAllowance  = 30  // in addition to usualFactor times the address's usual requests
	passAllowance     = 100 // a page with all its images
	// A visitor that exceeds its allowance by this factor is heavy.
	heavyFactor = 3
	usualFactor = 4
	// An address, or all programs together, lose their rank if they send more than one in this many requests.
	dominantOneIn = 3
	programsOneIn = 2
)

const (
	// establishedAfter is the number of calm seconds for which an address must be known to count as a visitor. A flood's
	// first requests arrive while the pool still looks calm.
	establishedAfter = 3
	// forgetAfter is the number of seconds without a request after which a sender is unknown again.
	forgetAfter   = 3600
	recentSeconds = 10
	usualWeight   = 0.125 // of one calm second in usage.usual

	maxCount = 1<<14 - 1
	// These keys count the requests of many senders to a pool with a limit. They are even, unlike the hash of a client.
	everyone    = math.MaxUint64 - 1
	allPrograms = everyone - 2
)

// usage describes the requests of one address or pass. It fits one word of the table.
type usage struct {
	tag    uint16 // part of the sender's hash; 0 for an empty entry
	seen   uint16 // the second of the last request
	recent uint16 // requests, fading within recentSeconds
	usual  uint16 // the average of recent in calm times
	age    uint8  // calm seconds since the first request, up to establishedAfter
}

func unpack(w uint64) usage {
	return usage{tag: uint16(w >> 48), seen: uint16(w >> 32), recent: uint16(w>>18) & maxCount, usual: uint16(w>>4) & maxCount, age: uint8(w & 15)}
}

func (u usage) pack() uint64 {
	return uint64(u.tag)<<48 | uint64(u.seen)<<32 | uint64(u.recent)<<18 | uint64(u.usual)<<4 | uint64(u.age)
}

func (u usage) established() bool { return u.age >= establishedAfter }

// advance returns u at a later second.
func (u usage) advance(now uint16, calm bool) usage {
	elapsed := int(now - u.seen)
	if elapsed > forgetAfter {
		return usage{tag: u.tag, seen: now}
	}
	if calm && u.established() {
		u.usual = uint16(math.Round(usualWeight*float64(u.recent) + (1-usualWeight)*float64(u.usual)))
	}
	if calm {
		u.age = uint8(min(int(u.age)+elapsed, establishedAfter))
	}
	u.recent = uint16(float64(u.recent)*math.Exp(-float64(elapsed)/recentSeconds) + 0.5)
	u.seen = now
	return u
}

// worth returns how much would be lost by forgetting u. A swarm's addresses displace only each other.
func (u usage) worth(now uint16) int {
	idle := int(now + 1 - u.seen)
	switch {
	case u.tag == 0 || idle > forgetAfter:
		return 0
	case u.established():
		return 2*forgetAfter - idle
	}
	return 1
}

// Senders remembers how much each address and each pass sends, for all pools of a node. Its size is fixed at 2 MiB. It takes
// no lock, so concurrent updates may lose a request.
type Senders struct {
	seed    maphash.Seed
	buckets [1 << 16][4]atomic.Uint64
}

// NewSenders returns an empty table.
func NewSenders() *Senders { return &Senders{seed: maphash.MakeSeed()} }

// Sender identifies the origin of a request.
type Sender struct {
	Pool     uint64 // any number that distinguishes the pool
	Addr     netip.Addr
	Pass     Pass // the zero value if the request has no valid pass
	Backend  bool // a backend of the pool has the address
	Verified bool // the proxy has authenticated the user
	Returns  bool // the request has a cookie or submits a form
	Program  bool // the client does not claim to be a browser
}

// count adds a request to the usage of a sender, and returns the result.
func (s *Senders) count(pool, key uint64, calm bool, at time.Duration) usage {
	hash := maphash.Comparable(s.seed, [2]uint64{pool, key})
	now := uint16(at / time.Second)
	entry, u := s.find(hash, now)
	if now != u.seen && now+1 != u.seen { // another loop's clock may be a second ahead
		u = u.advance(now, calm)
	}
	if u.recent < maxCount {
		u.recent++
		entry.Store(u.pack())
	}
	return u
}

// find returns the entry of a sender. For a new sender, that is the least valuable entry of its bucket.
func (s *Senders) find(hash uint64, now uint16) (*atomic.Uint64, usage) {
	bucket := &s.buckets[uint16(hash)]
	tag := uint16(hash>>48) | 1
	least := &bucket[0]
	for i := range bucket {
		if u := unpack(bucket[i].Load()); u.tag == tag {
			return &bucket[i], u
		}
		if unpack(bucket[i].Load()).worth(now) < unpack(least.Load()).worth(now) {
			least = &bucket[i]
		}
	}
	return least, usage{tag: tag, seen: now}
}

// Note counts a request to a pool without a limit. calm is the result of [Gate.Calm].
func (s *Senders) Note(from *Sender, calm bool, now time.Duration) {
	s.count(from.Pool, clientid.Of(from.Addr).Hash(), calm, now)
}

// Rank counts a request to a pool with a limit, and returns its rank.
func (s *Senders) Rank(from *Sender, now time.Duration) Rank {
	address := s.count(from.Pool, clientid.Of(from.Addr).Hash(), false, now)
	total := s.count(from.Pool, everyone, false, now)
	dominates := address.recent > max(addressAllowance, total.recent/dominantOneIn)
	rareProgram := from.Program && s.count(from.Pool, allPrograms, false, now).recent <= 1+total.recent/programsOneIn
	rank := Stranger
	switch {
	case address.established(), from.Verified:
		rank = visitorRank(address.recent, addressAllowance+usualFactor*int(address.usual))
		if dominates { // a scraper may have been there before the overload
			rank = max(rank, Repeated)
		}
	case address.recent > strangerAllowance:
		rank = Heavy
	case from.Returns:
		rank = Ticketed
	case address.recent > 1, rareProgram:
		rank = Repeated
	}
	if from.Backend && rank != Heavy {
		return Backend
	}
	if from.Pass.ID == 0 {
		return rank
	}
	pass := s.count(from.Pool, from.Pass.ID, false, now)
	switch {
	case from.Pass.Served:
		return visitorRank(pass.recent, passAllowance)
	case pass.recent > strangerAllowance:
		return Heavy
	case rank == Heavy: // a new visitor behind a flooding NAT, or a scraper that collects passes
		return Repeated
	}
	return min(rank, Ticketed)
}

func visitorRank(recent uint16, allowance int) Rank {
	switch {
	case int(recent) <= allowance:
		return Visitor
	case int(recent) <= heavyFactor*allowance:
		return Repeated
	}
	return Heavy
}
