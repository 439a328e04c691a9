package dns

import (
	"hash/maphash"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/clientid"
)

// maxRate is the number of UDP responses per second that one client network gets. The limit prevents reflection attacks
// with forged source addresses.
const maxRate = 100

// verdict is the rate limiter's decision about a response.
type verdict uint8

const (
	send     verdict = iota
	truncate         // send an empty response with the TC flag, so that real clients retry over TCP
	drop
)

// limiter counts responses per client network, which is a /24 for IPv4 and a /56 for IPv6. The table has a fixed size,
// so a flood of source addresses uses no extra memory. Networks that hash to the same slot share its limit.
type limiter struct {
	seed  maphash.Seed
	slots [1 << 14]atomic.Uint64 // Unix second in the upper 32 bits, response count in the lower 32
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
		case n <= maxRate:
			return send
		case n%2 == 1:
			return truncate
		}
		return drop
	}
}

func networkOf(a netip.Addr) netip.Prefix {
	a = a.Unmap().WithZone("")
	if clientid.Translated(a) {
		return clientid.Network(a)
	}
	bits := 24
	if a.Is6() {
		bits = 56
	}
	p, _ := a.Prefix(bits) // an invalid address yields the zero prefix, which is a usable key
	return p
}
