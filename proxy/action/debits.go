package action

import (
	"sync"
	"time"
	"weak"
)

// maxDebits bounds how many buckets a node tells others of at a time. What is beyond it counts on this node alone.
const maxDebits = 4096

// Debit is what a node has let through of one bucket of a rate limit that the cluster shares.
type Debit struct {
	Limit string `json:"l"`           // see Limit.id
	Key   []byte `json:"k,omitempty"` // of the client
	N     int    `json:"n"`           // requests
}

// Debits knows the rate limits of a node, and what the other nodes have to hear of them. A node lets requests through by its own buckets and never
// asks another; what others have let through is taken off its buckets when it hears of that. So what was too much is paid back.
type Debits struct {
	news chan struct{} // cap 1

	mu     sync.Mutex // guards the rest
	limits map[string]weak.Pointer[Limit]
	swept  int // entries of limits after the last look for those that nobody has any more
	due    map[debtor]int
}

type debtor struct{ limit, key string }

// NewDebits knows nothing yet.
func NewDebits() *Debits {
	return &Debits{news: make(chan struct{}, 1), limits: map[string]weak.Pointer[Limit]{}, due: map[debtor]int{}}
}

// limit is the one of an id that is in use; nil = none.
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
	d.limits[l.id] = weak.Make(l)
}

// owe notes what the others have to hear.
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

// News has a value when there is something to take again. It is for one receiver.
func (d *Debits) News() <-chan struct{} { return d.news }

// Take gives what the other nodes have not been told yet.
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

// Charge takes off what another node has let through. Limits that this node does not have, or not for the cluster, are left alone.
func (d *Debits) Charge(list []Debit, now time.Duration) {
	for _, debit := range list {
		if l := d.limit(debit.Limit); l != nil && l.shared != nil && debit.N > 0 {
			l.charge(string(debit.Key), int64(min(debit.N, maxCharge)), int64(now))
		}
	}
}
