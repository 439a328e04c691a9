package dns

import (
	"hash/maphash"
	"net/netip"
	"sync/atomic"
	"time"
)

// rate is how many answers a second one network gets by UDP. Whoever asks by UDP may have forged the sender, whom the answers then hit.
const rate = 100

// verdict is what becomes of an answer.
type verdict uint8

const (
	send    verdict = iota
	shorten         // to one that says no more than "ask by TCP", where senders cannot be forged: honest clients lose nothing
	drop
)

// limiter counts answers by the client's network: /24 of IPv4, /56 of IPv6. Its size is fixed, so a flood of senders takes no memory; networks
// that share a place share its rate.
type limiter struct {
	seed  maphash.Seed
	slots [1 << 14]atomic.Uint64 // the second, and behind it in 32 bits how many answers it had
}

func newLimiter() *limiter { return &limiter{seed: maphash.MakeSeed()} }

func (l *limiter) take(client netip.Addr, now time.Time) verdict {
	slot := &l.slots[maphash.Comparable(l.seed, networkOf(client))%uint64(len(l.slots))]
	second := uint64(now.Unix()) << 32
	for {
		was := slot.Load()
		next := was + 1
		if was&^(1<<32-1) != second {
			next = second + 1
		}
		if !slot.CompareAndSwap(was, next) {
			continue
		}
		switch n := next & (1<<32 - 1); {
		case n <= rate:
			return send
		case n%2 == 1:
			return shorten
		}
		return drop
	}
}

func networkOf(a netip.Addr) netip.Prefix {
	a = a.Unmap().WithZone("")
	bits := 24
	if a.Is6() {
		bits = 56
	}
	p, _ := a.Prefix(bits) // an address that is none is a network, too
	return p
}
