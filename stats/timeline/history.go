package timeline

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// History feeds a [Recorder] once per [Step], and counts the outages of backends.
type History struct {
	*Recorder
	Week    Week
	Earlier Earlier
	peers   Peers
	view    func() *state.View
	start   time.Time
	now     func() time.Time // the host's clock

	troubled atomic.Int64 // the last step with a failed, retried, doubtful or slow request

	outagesMu sync.Mutex
	outages   map[string]Outages // by backend ID; has no entry for a backend without outages
}

// Outages is the number and total duration of the periods in which a backend's verdict was down.
type Outages struct {
	Count int
	Time  time.Duration
}

// NewHistory returns a history that starts now. queued returns the number of waiting requests by pool.
func NewHistory(requests *stats.Registry, view func() *state.View, queued func() map[string]uint64) *History {
	h := &History{view: view, start: time.Now(), now: time.Now, outages: map[string]Outages{}}
	h.Recorder = New(Source{Stats: requests, PoolOf: h.poolOf, Queued: queued}, int64(h.clock()/Step))
	return h
}

// clock returns the time since the Unix epoch, ignoring any changes to the system clock since the history started.
func (h *History) clock() time.Duration {
	return time.Duration(h.start.UnixNano()) + time.Since(h.start)
}

// jump returns the number of steps by which the system clock has been set forward since the history started. Step numbers
// ignore that, but the traces that processes leave for each other must follow it.
func (h *History) jump() int64 {
	return int64((time.Duration(h.now().UnixNano()) - h.clock()).Round(Step) / Step)
}

// Run records a sample at the end of every step until ctx is done. After each step with traffic, it calls share, which
// must return within one step.
func (h *History) Run(ctx context.Context, share func(Digest)) {
	before := h.view()
	for {
		select {
		case <-time.After(Step - h.clock()%Step):
		case <-ctx.Done():
			return
		}
		step := int64(h.clock() / Step)
		h.Record(step)
		h.Week.record(h.Recorder, time.Now().Add(-Step/2))
		h.peers.Expire(step)
		h.Earlier.expire(time.Now())
		if d := h.Digest(); len(d.Samples) > 0 {
			share(d)
			var s Sample
			s.Add(d.Samples[stats.Total][""])
			if s[Failed]+s[Unanswered]+s[Doubtful]+s[Overdue]+s[4]+s[5]+s[firstKind+int(stats.Retry)] > 0 || s.Quantile(1) >= time.Second {
				h.troubled.Store(step)
			}
		}
		now := h.view()
		h.countOutages(before, now)
		before = now
	}
}

// Flush records the traffic since the last step, so that all traffic can be saved. Call it only after Run has returned.
func (h *History) Flush() {
	h.Record(max(h.newest(), int64(h.clock()/Step)) + 1)
	h.Week.record(h.Recorder, time.Now())
	h.Week.flush()
	traces := h.traces(h.start.UnixNano())
	jump := h.jump()
	for i := range traces {
		traces[i].Step += jump
	}
	h.Earlier.leave(traces)
}

// Report is like [Recorder.Report], but adds the traffic of the node's earlier processes to a chart.
func (h *History) Report(q Query) Report {
	out := h.Recorder.Report(q)
	if q.Chart {
		out.Earlier = h.Earlier.chart(q, h.newest()+h.jump())
	}
	return out
}

// LastTrouble returns a number that changes with every step until all requests have gone well for five minutes.
func (h *History) LastTrouble() int64 {
	return min(h.troubled.Load()+int64(shortSteps)+1, int64(h.clock()/Step))
}

// Receive stores another node's latest traffic samples. They are assigned to the sampling interval nearest to the local
// time, so the nodes' clocks need not agree.
func (h *History) Receive(d Digest) { h.peers.Add(int64(h.clock().Round(Step)/Step), d) }

// Complete adds the past traffic of dead and restarted nodes to the responses to a chart query.
func (h *History) Complete(q Query, reports map[string]Report) {
	live := maps.Clone(reports)
	h.peers.Complete(int64(h.clock()/Step), q, reports)
	for node, r := range live {
		reports[node] = reports[node].withEarlier(r.Earlier, len(r.Steps))
	}
}

func (h *History) poolOf(backend string) string {
	if b, ok := h.view().Backend(backend); ok {
		return b.Pool
	}
	return ""
}

func (h *History) countOutages(before, now *state.View) {
	h.outagesMu.Lock()
	defer h.outagesMu.Unlock()
	for _, id := range now.Changed(before, state.KindBackend) {
		was, known := before.Backend(id)
		if is, ok := now.Backend(id); !ok {
			delete(h.outages, id)
		} else if known && was.Verdict == state.VerdictDown && is.Verdict != state.VerdictDown {
			o := h.outages[id]
			h.outages[id] = Outages{Count: o.Count + 1, Time: o.Time + max(is.StateSince.Sub(was.StateSince), 0)}
		}
	}
}

// Outages returns a backend's finished outages since the history started.
func (h *History) Outages(backend string) Outages {
	h.outagesMu.Lock()
	defer h.outagesMu.Unlock()
	return h.outages[backend]
}
