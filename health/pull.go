package health

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"time"

	"github.com/lbnode/lbnode/internal/contain"
)

// A pull asks a node for its own observations. Integers are unsigned varints, and trailing bytes are ignored.
//
//	request   incarnation seq details
//	response  length message n (backend in-flight) × n
//
// The message holds the versions above seq. If details is 1, it also holds a sample of older versions, and is followed by
// the counts of all backends that have in-flight requests.
const (
	maxPulled  = 4096 // maximum new observations per pull response; keeps it under 1 MiB
	sampleSize = 32   // number of older observations resent per response, to refresh latencies and errors
	maxBusy    = 1 << 15
	// detailRate limits the bytes per second that a node pulls for display purposes.
	detailRate = 8 << 10
	// countAge is the cache lifetime of the in-flight request counts, per backend scanned. The more backends there are,
	// the less often the counts are recomputed.
	countAge = 100 * time.Microsecond
)

// pullLoop fetches the observations that gossip failed to deliver, until Close.
func (h *Health) pullLoop() {
	tick := time.NewTicker(h.cfg.Timing.Heartbeat)
	defer tick.Stop()
	var running sync.Map // pulls in progress by node ID; a slow node must not delay the others
	for {
		select {
		case <-h.ctx.Done():
			return
		case <-tick.C:
		}
		if h.isLargeCluster() && !h.cfg.Voter() {
			continue
		}
		for _, node := range h.table.needPull(h.pullable(), time.Now(), h.cfg.Timing.Fresh/2) {
			if _, busy := running.LoadOrStore(node, true); !busy {
				h.wg.Go(func() {
					defer running.Delete(node)
					defer contain.Recover(h.log, "health observations")
					h.pull(node, changesOnly)
				})
			}
		}
	}
}

// pullDetails asks each voter in turn for its latencies, error texts and in-flight counts, until Close.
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

// pullable returns the other live members that support pulls.
func (h *Health) pullable() []string {
	legacy := h.cfg.Peers.Legacy()
	return slices.DeleteFunc(slices.Clone(h.cfg.Electorate.Live()), func(id string) bool { return id == h.cfg.NodeID || slices.Contains(legacy, id) })
}

// scope selects whether a message includes display-only details, such as latencies and exact in-flight counts.
type scope byte

const (
	changesOnly scope = iota
	withDetails
)

// pull fetches observations from a node until none are missing. It returns the size in bytes of the in-flight counts
// that it received.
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
			h.log.Debug("cannot pull health observations", "node", node, "error", err)
			return size
		}
		if sc == withDetails {
			size, sc = len(r.b), changesOnly
			h.table.setInFlight(node, r.inFlight())
		}
		if nowInc, now, whole := h.table.position(node); whole || nowInc == inc && now == seq {
			return size
		}
	}
}

// inFlight decodes in-flight counts by backend ID. It returns nil if they are malformed.
func (r *reader) inFlight() map[string]int64 {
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

// ServePull responds to another node's [Peers.Pull]. The error for a malformed request wraps [ErrMessage].
func (h *Health) ServePull(request []byte) ([]byte, error) {
	r := &reader{b: request}
	inc, seq, sc := r.uint(maxUint), r.uint(maxUint), scope(r.byte())
	if r.err != nil {
		return nil, r.err
	}
	msg := h.table.encodeAbove(inc, seq, sc)
	answer := append(binary.AppendUvarint(nil, uint64(len(msg))), msg...)
	if sc == changesOnly {
		return append(answer, 0), nil
	}
	return append(answer, h.encodeInFlight()...), nil
}

// inFlightCache caches this node's encoded in-flight counts.
type inFlightCache struct {
	mu      sync.Mutex
	encoded []byte
	until   time.Time
}

// encodeInFlight returns the encoded counts of the backends to which this node has in-flight requests.
func (h *Health) encodeInFlight() []byte {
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
