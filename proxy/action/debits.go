package action

import (
	"sync"
	"sync/atomic"
	"time"
	"weak"
)

// maxDebits limits the number of rate limit buckets in one usage report to the other nodes. The usage of any additional
// buckets is counted only on this node.
const maxDebits = 4096

// Debit reports how many requests a node has admitted from one bucket of a cluster-wide rate limit.
type Debit struct {
	Limit string `json:"l"`           // the id of the Limit
	Key   []byte `json:"k,omitempty"` // identifies the client; empty for a per-route limit
	N     int    `json:"n"`           // number of requests
}

// Debits tracks a node's rate limits and the usage that it has yet to report to the other nodes. A node admits requests
// from its local buckets without asking other nodes, and deducts their usage when it is reported. If the cluster
// briefly admits too many requests, it therefore admits fewer afterward.
type Debits struct {
	news chan struct{} // signals that there is usage to report; capacity 1

	lockoutsUntil atomic.Int64 // no limit has a Lockout from this time on

	mu     sync.Mutex // guards the fields below
	limits map[string]weak.Pointer[Limit]
	swept  int // len(limits) after the last removal of garbage-collected entries
	due    map[debtor]int
}

type debtor struct{ limit, key string }

// NewDebits returns an empty Debits.
func NewDebits() *Debits {
	return &Debits{news: make(chan struct{}, 1), limits: map[string]weak.Pointer[Limit]{}, due: map[debtor]int{}}
}

// limit returns the Limit with the given id, or nil if none is in use.
func (d *Debits) limit(id string) *Limit {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.limits[id].Value()
}

func (d *Debits) register(l *Limit) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.limits) > 2*d.swept+16 {
		for id, p := range d.limits {
			if p.Value() == nil {
				delete(d.limits, id)
			}
		}
		d.swept = len(d.limits)
	}
	l.registry = d
	d.limits[l.id] = weak.Make(l)
}

// owe records n requests that must be reported to the other nodes.
func (d *Debits) owe(l *Limit, key string, n int) {
	who := debtor{l.id, key}
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.due) == 0 {
		select {
		case d.news <- struct{}{}:
		default:
		}
	}
	if _, there := d.due[who]; there || len(d.due) < maxDebits {
		d.due[who] += n
	}
}

// News returns a channel that is signaled when Take has something to return. It supports only one receiver.
func (d *Debits) News() <-chan struct{} { return d.news }

// Take returns and clears the usage that has not been reported to the other nodes yet.
func (d *Debits) Take() []Debit {
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.due) == 0 {
		return nil
	}
	out := make([]Debit, 0, len(d.due))
	for who, n := range d.due {
		out = append(out, Debit{who.limit, []byte(who.key), n})
	}
	clear(d.due)
	return out
}

// Charge deducts the requests that another node has admitted. It ignores limits that are unknown or not cluster-wide on
// this node.
func (d *Debits) Charge(list []Debit, now time.Duration) {
	for _, debit := range list {
		if l := d.limit(debit.Limit); l != nil && l.shared != nil && debit.N > 0 {
			l.charge(string(debit.Key), int64(min(debit.N, maxCharge)), int64(now))
		}
	}
}
