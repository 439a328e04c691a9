package timeline

import (
	"cmp"
	"slices"
	"sync"

	"github.com/lbnode/lbnode/stats"
)

// MaxCopied limits how many objects in each scope a [Digest] holds, and how many of them [Peers] keeps per node.
const MaxCopied = 100

// maxPeers limits the number of nodes whose history Peers keeps.
const maxPeers = 32

// Digest holds one node's newest samples: its total, and its busiest pools, routes and backends.
type Digest struct {
	Node    string                            `json:"node"`
	Kinds   map[string]int                    `json:"kinds"` // the Sample index of each error kind, which varies by version
	Samples map[stats.Scope]map[string]Packed `json:"samples"`
}

// Digest returns the samples of the newest step. Samples is empty if the node was idle. The caller sets Node.
func (r *Recorder) Digest() Digest {
	type candidate struct {
		id       string
		sample   Packed
		requests uint64
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	byScope := map[stats.Scope][]candidate{}
	for k, s := range r.series {
		if t := s.short.last(r.step, 1); len(t) > 0 {
			_, p, _ := t.first(r.step)
			sum := t.sum()
			byScope[k.Scope] = append(byScope[k.Scope], candidate{k.ID, p, sum.Requests()})
		}
	}
	out := Digest{Kinds: r.kindIndex, Samples: map[stats.Scope]map[string]Packed{}}
	for scope, all := range byScope {
		slices.SortFunc(all, func(a, b candidate) int { return cmp.Or(cmp.Compare(b.requests, a.requests), cmp.Compare(a.id, b.id)) })
		out.Samples[scope] = map[string]Packed{}
		for _, c := range all[:min(len(all), MaxCopied)] {
			out.Samples[scope][c.id] = slices.Clone(c.sample)
		}
	}
	return out
}

// Peers keeps a copy of the other nodes' history, so that charts still include a node's traffic after the node has died
// or restarted. The zero value is ready to use, and all methods are safe for concurrent use.
type Peers struct {
	mu     sync.Mutex // guards copies and the recorders in it
	copies map[string]*Recorder
}

// Add stores another node's digest under the given sampling step of the local history. A second digest from that node
// for the same step is ignored.
func (p *Peers) Add(step int64, d Digest) {
	p.mu.Lock()
	defer p.mu.Unlock()
	r := p.copies[d.Node]
	if r == nil {
		if len(p.copies) == maxPeers {
			return
		}
		if p.copies == nil {
			p.copies = map[string]*Recorder{}
		}
		r = New(Source{}, step-1)
		p.copies[d.Node] = r
	}
	if !r.begin(step) {
		return
	}
	r.kindIndex = d.Kinds
	for scope, samples := range d.Samples {
		for id, sample := range samples {
			k := stats.Key{Scope: scope, ID: id}
			if s := r.series[k]; s == nil || !s.charted {
				if r.charted[scope] >= MaxCopied {
					continue
				}
				r.seriesFor(k).charted = true
				r.charted[scope]++
			}
			s := r.seriesFor(k)
			s.short = s.short.push(step, sample)
		}
	}
	r.age()
}

// Expire discards the samples that have expired as of the given sampling step, and forgets the nodes that have no
// samples left. A digest for that step can still be added afterward.
func (p *Peers) Expire(step int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for node, r := range p.copies {
		if r.begin(step - 1) {
			r.age()
		}
		if len(r.series) == 0 {
			delete(p.copies, node)
		}
	}
}

// Complete fills gaps in reports, the nodes' responses to a chart query, from the stored copies. It adds the older
// samples that a restarted node has lost, and whole reports for nodes that did not respond. step is the newest step of
// the local history.
func (p *Peers) Complete(step int64, q Query, reports map[string]Report) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for node, r := range p.copies {
		live, copied := reports[node], r.chart(q, max(step, r.step)).Steps
		older := copied[min(len(live.Steps), len(copied)):]
		if !slices.ContainsFunc(older, func(p Packed) bool { return len(p) > 0 }) {
			continue
		}
		errors := r.errorsOf(older)
		for kind, n := range live.Errors {
			errors[kind] += n
		}
		reports[node] = Report{Steps: slices.Concat(live.Steps, older), Errors: errors}
	}
}
