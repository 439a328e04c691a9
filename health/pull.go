package health

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"
)

// A pull asks a node for its own part of the table. Integers are unsigned varints; what follows them is ignored.
//
//	request  incarnation  seq  details
//	answer   length  message  n  (backend  in-flight) × n
//
// The message has the versions above seq. With details = 1 it also has a sample of the older ones, and the backends with requests follow.
const (
	maxPulled  = 4096 // new versions in one answer: under 1 MiB
	sampleSize = 32   // older ones, for their latencies and texts
	maxBusy    = 1 << 15
	// detailRate bounds the bytes a second that a node fetches only for people to read.
	detailRate = 8 << 10
	// countAge is for how long a count of all requests in flight is used again, for each backend that it had to look at.
	countAge = 100 * time.Microsecond
)

// pulls fetches what messages have not brought, until Close.
func (h *Health) pulls() {
	tick := time.NewTicker(h.cfg.Timing.Heartbeat)
	defer tick.Stop()
	var running sync.Map // by node: one that does not answer must not hold up the others
	for {
		select {
		case <-h.ctx.Done():
			return
		case <-tick.C:
		}
		if h.large() && !h.cfg.Voter() {
			continue
		}
		for _, node := range h.table.lacking(h.pullable(), time.Now(), h.cfg.Timing.Fresh/2) {
			if _, busy := running.LoadOrStore(node, true); !busy {
				h.wg.Go(func() {
					defer running.Delete(node)
					h.pull(node, changesOnly)
				})
			}
		}
	}
}

// pullDetails asks the voters in turn for what only people read, until Close.
func (h *Health) pullDetails() {
	pause := time.NewTimer(h.cfg.Timing.Heartbeat)
	defer pause.Stop()
	for turn := int(h.cfg.Jitter() * maxNodes); ; turn++ {
		select {
		case <-h.ctx.Done():
			return
		case <-pause.C:
		}
		size, voters := 0, h.cfg.Electorate.Voters()
		if nodes := slices.DeleteFunc(h.pullable(), func(id string) bool { return !slices.Contains(voters, id) }); len(nodes) > 0 {
			size = h.pull(nodes[turn%len(nodes)], withDetails)
		}
		pause.Reset(max(h.cfg.Timing.Heartbeat, time.Duration(size)*time.Second/detailRate))
	}
}

// pullable lists the other live members that answer pulls.
func (h *Health) pullable() []string {
	legacy := h.cfg.Peers.Legacy()
	return slices.DeleteFunc(slices.Clone(h.cfg.Electorate.Live()), func(id string) bool { return id == h.cfg.NodeID || slices.Contains(legacy, id) })
}

// scope is whether what only people read is wanted too.
type scope byte

const (
	changesOnly scope = iota
	withDetails
)

// pull fetches from a node until nothing is missing, and returns the size of its counts of requests.
func (h *Health) pull(node string, sc scope) (size int) {
	for {
		inc, seq, _ := h.table.position(node)
		ctx, cancel := context.WithTimeout(h.ctx, h.cfg.Timing.Fresh)
		answer, err := h.cfg.Peers.Pull(ctx, node, append(binary.AppendUvarint(binary.AppendUvarint(nil, inc), seq), byte(sc)))
		cancel()
		r := &reader{b: answer}
		if err == nil {
			err = h.table.Merge(r.bytes(int(r.uint(maxMessage))))
		}
		if err != nil {
			h.log.Debug("observations not fetched", "node", node, "error", err)
			return size
		}
		if sc == withDetails {
			size, sc = len(r.b), changesOnly
			h.table.setBusy(node, r.busy())
		}
		if nowInc, now, whole := h.table.position(node); whole || nowInc == inc && now == seq {
			return size
		}
	}
}

// busy reads counts of requests by backend; nil if they make no sense.
func (r *reader) busy() map[string]int64 {
	out := map[string]int64{}
	for range r.uint(maxBusy) {
		id := r.text(maxBackendID)
		out[id] = int64(r.uint(maxCount))
	}
	if r.err != nil {
		return nil
	}
	return out
}

// ServePull answers another node's [Peers.Pull]. A request that cannot be read gives an error that wraps [ErrMessage].
func (h *Health) ServePull(request []byte) ([]byte, error) {
	r := &reader{b: request}
	inc, seq, sc := r.uint(maxUint), r.uint(maxUint), scope(r.byte())
	if r.err != nil {
		return nil, r.err
	}
	msg := h.table.above(inc, seq, sc)
	answer := append(binary.AppendUvarint(nil, uint64(len(msg))), msg...)
	if sc == changesOnly {
		return append(answer, 0), nil
	}
	return append(answer, h.busy()...), nil
}

// busyList is the last count of this node's requests, encoded.
type busyList struct {
	mu      sync.Mutex
	encoded []byte
	until   time.Time
}

// busy encodes on which backends this node has requests.
func (h *Health) busy() []byte {
	c := &h.counted
	c.mu.Lock()
	defer c.mu.Unlock()
	if time.Now().Before(c.until) {
		return c.encoded
	}
	var (
		list []byte
		n    uint64
	)
	age := h.cfg.Timing.Heartbeat
	if v := h.view.Load(); v != nil {
		for b := range v.Backends() {
			age += countAge
			if count := h.cfg.InFlight(b.ID); count > 0 && n < maxBusy {
				list = binary.AppendUvarint(appendString(list, b.ID), uint64(count))
				n++
			}
		}
	}
	c.encoded, c.until = append(binary.AppendUvarint(nil, n), list...), time.Now().Add(age)
	return c.encoded
}
