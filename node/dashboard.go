package node

import (
	"context"
	"encoding/json"
	"sync"
	"time"

	"github.com/lbnode/lbnode/cluster"
	"github.com/lbnode/lbnode/cluster/transport"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats/timeline"
)

const (
	timelineMethod  = "timeline"
	timelineTimeout = time.Second
)

// dashboard keeps the past that the dashboard shows, and asks the other nodes for theirs.
type dashboard struct {
	n        *Node
	start    time.Time
	recorder *timeline.Recorder

	outagesMu sync.Mutex
	outages   map[string]httpapi.Outages // only of backends that had any
}

func (n *Node) buildDashboard() *dashboard {
	d := &dashboard{n: n, start: time.Now(), outages: map[string]httpapi.Outages{}}
	d.recorder = timeline.New(timeline.Source{Stats: n.requests, PoolOf: d.poolOf, Queued: d.queued}, int64(d.clock()/timeline.Step))
	n.cluster.Handle(timelineMethod, d.serve)
	n.dashboard = d
	return d
}

// clock is the time since 1970, without the jumps that the system's clock has made since the start.
func (d *dashboard) clock() time.Duration {
	return time.Duration(d.start.UnixNano()) + time.Since(d.start)
}

func (d *dashboard) run(ctx context.Context) {
	before := d.n.fsm.View()
	for {
		select {
		case <-time.After(timeline.Step - d.clock()%timeline.Step):
		case <-ctx.Done():
			return
		}
		d.recorder.Record(int64(d.clock() / timeline.Step))
		now := d.n.fsm.View()
		d.countOutages(before, now)
		before = now
	}
}

func (d *dashboard) poolOf(backend string) string {
	if b, ok := d.n.fsm.View().Backend(backend); ok {
		return b.Pool
	}
	return ""
}

func (d *dashboard) queued() map[string]uint64 {
	out := map[string]uint64{}
	for _, p := range d.n.proxy.Set().Pools() {
		if p.Waiting > 0 {
			out[p.ID] = uint64(p.Waiting)
		}
	}
	return out
}

func (d *dashboard) countOutages(before, now *state.View) {
	d.outagesMu.Lock()
	defer d.outagesMu.Unlock()
	for _, id := range now.Changed(before, state.KindBackend) {
		was, known := before.Backend(id)
		if is, ok := now.Backend(id); !ok {
			delete(d.outages, id)
		} else if known && was.Verdict == state.VerdictDown && is.Verdict != state.VerdictDown {
			o := d.outages[id]
			d.outages[id] = httpapi.Outages{Count: o.Count + 1, Time: o.Time + max(is.StateSince.Sub(was.StateSince), 0)}
		}
	}
}

// Outages implements httpapi.Dashboard.
func (d *dashboard) Outages(backend string) httpapi.Outages {
	d.outagesMu.Lock()
	defer d.outagesMu.Unlock()
	return d.outages[backend]
}

// RouteOrder implements httpapi.Dashboard.
func (d *dashboard) RouteOrder() []string { return d.n.proxy.Table().Order() }

// Timelines implements httpapi.Dashboard.
func (d *dashboard) Timelines(ctx context.Context, q timeline.Query) (reports map[string]timeline.Report, missing []string) {
	ctx, cancel := context.WithTimeout(ctx, timelineTimeout)
	defer cancel()
	reports = map[string]timeline.Report{d.n.ID(): d.recorder.Report(q)}
	body, _ := json.Marshal(q) // texts and flags always encode
	for _, r := range d.n.cluster.Ask(ctx, timelineMethod, body, func(m cluster.Member) bool { return !m.Self && m.Status != "left" }) {
		var report timeline.Report
		if r.Err != nil || json.Unmarshal(r.Body, &report) != nil {
			missing = append(missing, r.Member.ID)
			continue
		}
		reports[r.Member.ID] = report
	}
	return reports, missing
}

func (d *dashboard) serve(_ context.Context, _ transport.Peer, body []byte) ([]byte, error) {
	var q timeline.Query
	if err := json.Unmarshal(body, &q); err != nil {
		return nil, err
	}
	return json.Marshal(d.recorder.Report(q))
}
