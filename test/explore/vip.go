//go:build linux

package main

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// A vipWatch asks with ARP who holds each virtual IP. It uses a link of its own, so that the replies do not repair the
// clients' ARP cache.
type vipWatch struct {
	lab  *lab
	fd   int
	link *net.Interface

	mu    sync.Mutex
	moves map[string][]move // by address
}

// A move is the time at which a node was first seen to hold an address.
type move struct {
	at     time.Time
	holder string
}

const (
	askEvery = 250 * time.Millisecond
	// longestFailover allows for the longest lease, and for a restarted voter that grants none for as long again.
	longestFailover = 12 * time.Second
	arpProtocol     = unix.ETH_P_ARP>>8 | unix.ETH_P_ARP<<8&0xff00 // in network byte order
)

func (l *lab) watchVIPs() (w *vipWatch, err error) {
	w = &vipWatch{lab: l, moves: map[string][]move{}}
	if l.plan.VIPs == 0 {
		return w, nil
	}
	if w.link, err = net.InterfaceByName("watch0"); err != nil {
		return nil, err
	}
	if w.fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, arpProtocol); err != nil {
		return nil, err
	}
	if err := unix.Bind(w.fd, &unix.SockaddrLinklayer{Protocol: arpProtocol, Ifindex: w.link.Index}); err != nil {
		return nil, err
	}
	go w.run()
	held := poll(l.ctx, 30*time.Second, func() bool {
		w.mu.Lock()
		defer w.mu.Unlock()
		return len(w.moves) == l.plan.VIPs
	})
	if !held {
		return nil, errors.New("a virtual IP got no holder")
	}
	l.sleep(time.Second) // the first holders may still hand over
	return w, nil
}

func (w *vipWatch) run() {
	l := w.lab
	held := map[string]time.Time{} // when an address last had a holder
	shared := map[string]int{}     // for how many requests in a row it has had two
	for l.ctx.Err() == nil {
		for i := range l.plan.VIPs {
			l.must(w.ask(vipAddress(i)))
		}
		l.sleep(askEvery)
		replies := w.readReplies()
		for i := range l.plan.VIPs {
			address := vipAddress(i)
			holders := replies[address]
			shared[address]++
			if len(holders) < 2 {
				shared[address] = 0
			}
			if len(holders) > 0 || held[address].IsZero() || l.quorumInDoubt(last(0)) {
				held[address] = time.Now()
			}
			if len(holders) == 1 {
				w.record(address, holders[0])
			}
			w.judge(address, holders, shared[address], held[address])
		}
	}
}

func (w *vipWatch) judge(address string, holders []string, shared int, held time.Time) {
	l := w.lab
	// With keep and claim, a split network gives two holders (docs/guides/virtual-ips.md, "Without a quorum").
	maySplit := l.troubles.any(ever(), moving, address+" without quorum") && l.troubles.any(last(0), nodeFault)
	// Two replies to one request can come from just before and just after a handover.
	if shared > 1 && !maySplit {
		l.violate(violation{Rule: recovered, Kind: "two-holders"}, "%v answer for %s", holders, address)
	}
	if time.Since(held) > longestFailover {
		l.violate(violation{Rule: recovered, Kind: "no-holder", since: held}, "no node has answered for %s for %s", address, longestFailover)
	}
}

func (w *vipWatch) ask(address string) error {
	packet := []byte{0, 1, 8, 0, 6, 4, 0, 1} // Ethernet, IPv4, a request
	packet = slices.Concat(packet, w.link.HardwareAddr, []byte{10, 0, 0, 253}, make([]byte, 6), netip.MustParseAddr(address).AsSlice())
	everyone := [8]byte{255, 255, 255, 255, 255, 255}
	return unix.Sendto(w.fd, packet, 0, &unix.SockaddrLinklayer{Protocol: arpProtocol, Ifindex: w.link.Index, Halen: 6, Addr: everyone})
}

// readReplies returns the nodes that have replied, by address.
func (w *vipWatch) readReplies() map[string][]string {
	replies := map[string][]string{}
	packet := make([]byte, 128)
	for {
		n, _, err := unix.Recvfrom(w.fd, packet, 0)
		if errors.Is(err, unix.EAGAIN) {
			return replies
		}
		w.lab.must(err)
		isReply := n >= 28 && binary.BigEndian.Uint16(packet[6:]) == 2 && packet[27] == 253
		if !isReply {
			continue
		}
		address := netip.AddrFrom4([4]byte(packet[14:])).String()
		holder := w.lab.nodes[packet[13]-1].name // the last byte of its MAC address
		if !slices.Contains(replies[address], holder) {
			replies[address] = append(replies[address], holder)
		}
	}
}

func (w *vipWatch) record(address, holder string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if moves := w.moves[address]; len(moves) == 0 || moves[len(moves)-1].holder != holder {
		w.moves[address] = append(moves, move{time.Now(), holder})
		w.lab.logf("", "%s holds %s", holder, address)
		// The previous holder resets its connections at the end of drain-timeout.
		if len(moves) > 0 {
			w.lab.keepWatching(w.lab.drainTimeout() + 3*time.Second)
		}
	}
}

// during returns the holder of an address at the start of a span, followed by the later moves.
func (w *vipWatch) during(address string, s span) []move {
	w.mu.Lock()
	defer w.mu.Unlock()
	moves := w.moves[address]
	for len(moves) > 1 && moves[1].at.Before(s.from) {
		moves = moves[1:]
	}
	return slices.Clone(moves)
}

// movedOnPurpose reports whether a step has made an address move during a span. A move that lbnode decides on by itself
// is no excuse.
func (w *vipWatch) movedOnPurpose(address string, s span) bool {
	moves := w.during(address, s)
	t := &w.lab.troubles
	for i := 1; i < len(moves); i++ {
		around := span{moves[i].at.Add(-longestFailover), moves[i].at}
		if t.any(around, moving, address) || t.any(around, nodeFault|nodeStopping|nodeDrained, moves[i-1].holder) || t.any(around, stalled) || w.lab.quorumInDoubt(around) {
			return true
		}
	}
	return false
}

// movedTwice reports whether an address may have moved more than once during a span. The watch sees only one move if two
// steps cause theirs at the same moment.
func (w *vipWatch) movedTwice(address string, s span) bool {
	moves := w.during(address, s)
	if len(moves) != 2 {
		return len(moves) > 2
	}
	begunWithin := func(d time.Duration, kinds troubleKind, subjects ...string) int {
		before := span{moves[1].at.Add(-d), moves[1].at}
		found := w.lab.troubles.during(before, kinds, subjects...)
		return len(slices.DeleteFunc(found, func(t trouble) bool { return t.from.Before(before.from) }))
	}
	plannedWithin := func(d time.Duration) int {
		return begunWithin(d, moving, address) + begunWithin(d, nodeDrained|nodeStopping)
	}
	// A node that has just failed can still be given the address. It never answers, and the second move is a failover.
	for _, n := range w.lab.nodes {
		isThird := n.name != moves[0].holder && n.name != moves[1].holder
		if isThird && begunWithin(longestFailover, nodeFault, n.name) > 0 && plannedWithin(longestFailover) > 0 {
			return true
		}
	}
	return plannedWithin(4*askEvery) > 1
}

// endsConnections reports whether moves that a step has caused may have ended a connection that lasted for a span. The
// previous holder serves it for drain-timeout, or until a second move (docs/guides/virtual-ips.md, "Planned moves").
func (w *vipWatch) endsConnections(address string, s span) bool {
	moves := w.during(address, s)
	if len(moves) < 2 {
		return false
	}
	// A node that has kept its connections gives them the usual time once it is drained.
	drained := w.lab.troubles.any(span{moves[1].at, s.to}, nodeDrained, moves[0].holder)
	overdue := s.to.Sub(moves[1].at) > w.lab.drainTimeout()-2*time.Second
	if w.movedOnPurpose(address, s) {
		return overdue || w.movedTwice(address, s)
	}
	return drained && overdue
}
