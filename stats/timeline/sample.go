package timeline

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/lbnode/lbnode/stats"
)

// The places of a Sample. Nodes of different versions exchange them, so they never move.
const (
	Unanswered  = 0 // requests without a status; those with one follow, by its hundreds
	Failed      = 6 // 5xx, or no response although the client waited; maintenance pages are not failures
	BytesIn     = 7
	BytesOut    = 8
	Running     = 9  // requests in flight, summed over the steps
	Connections = 10 // of clients, likewise
	Queued      = 11 // requests in a pool's queue, likewise
	MilliRate   = 12 // in Report.Minute: thousandths of a request per second, in the last two steps

	EarlierRequests = 13 // in Report.Minute: requests in the four minutes before the last one
	EarlierFailed   = 14 // likewise, failed requests

	firstKind   = 16 // by stats.Kind, which other nodes may number differently: reports have names
	firstStatus = 64 // by stats.ErrorStatuses
	firstBucket = 96
	bucketWidth = 16 // buckets of stats in one of these: four for each power of two
)

// Sample is what was counted in some time.
type Sample [256]uint64

// Packed is a Sample without its zeros: a byte for each place, and a varint for its number.
type Packed []byte

func (s *Sample) pack(to Packed) Packed {
	for i, n := range s {
		if n > 0 {
			to = binary.AppendUvarint(append(to, byte(i)), n)
		}
	}
	return to
}

// Add adds a packed sample, as far as it is whole.
func (s *Sample) Add(p Packed) {
	for len(p) > 1 {
		n, size := binary.Uvarint(p[1:])
		if size <= 0 {
			return
		}
		s[p[0]] += n
		p = p[1+size:]
	}
}

// Requests counts those that ended.
func (s *Sample) Requests() (n uint64) {
	for _, c := range s[:Failed] {
		n += c
	}
	return n
}

// Statuses counts the single 4xx and 5xx that have occurred.
func (s *Sample) Statuses() map[int]uint64 {
	out := map[int]uint64{}
	for i, status := range stats.ErrorStatuses() {
		if n := s[firstStatus+i]; n > 0 {
			out[status] = n
		}
	}
	return out
}

// Quantile is the latency that the share q of the requests stayed within; 0 = none was measured. It is interpolated in a bucket
// that is at most a quarter of its lower end wide.
func (s *Sample) Quantile(q float64) time.Duration {
	var all uint64
	for _, n := range s[firstBucket:] {
		all += n
	}
	rank := max(uint64(math.Ceil(q*float64(all))), 1)
	for i, n := range s[firstBucket:] {
		if rank <= n {
			index := uint64(i)*bucketWidth + (2*rank-1)*bucketWidth/(2*n)
			return stats.HistSnapshot{Buckets: []stats.Bucket{{Index: uint16(index), Count: 1}}}.Quantile(1)
		}
		rank -= n
	}
	return 0
}

// track is samples in the order of time. Each has the low 16 bits of its step's number, and its length.
type track []byte

func (t track) push(step int64, p Packed) track {
	t = binary.LittleEndian.AppendUint16(t, uint16(step))
	return append(binary.AppendUvarint(t, uint64(len(p))), p...)
}

// first returns the oldest sample and how many steps it lies before now.
func (t track) first(now int64) (age int, p Packed, rest track) {
	n, size := binary.Uvarint(t[2:])
	body := t[2+size:]
	return int(uint16(now) - binary.LittleEndian.Uint16(t)), Packed(body[:n]), body[n:]
}

// last is the part with the last so many steps.
func (t track) last(now int64, steps int) track {
	for len(t) > 0 {
		age, _, rest := t.first(now)
		if age < steps {
			return t
		}
		t = rest
	}
	return nil
}

func (t track) sum() (s Sample) {
	for len(t) > 0 {
		var p Packed
		_, p, t = t.first(0)
		s.Add(p)
	}
	return s
}
