package vip

import (
	"cmp"
	"fmt"
	"hash/fnv"
	"slices"
	"time"

	"github.com/lbnode/lbnode/state"
)

// How the leader judges nodes and moves addresses.
const (
	interval = 150 * time.Millisecond           // between two beats
	silence  = 3*interval + 20*time.Millisecond // without a beat, after which a node counts as gone

	slowInterval = 3 * time.Second // between two beats from one bystander to another
	meshSize     = 16              // up to so many members there are no bystanders

	steadyAfter = 5 * time.Second  // able without a gap, before a node is preferred again
	lossWindow  = 10 * time.Minute // in which losses count
	maxLosses   = 3                // in it, after which a node is held down
	holdDown    = 10 * time.Second // doubles with each further loss
	maxHoldDown = 10 * time.Minute //
	balanceWait = time.Minute      // for which two nodes have differed, before an address moves for it
)

// Table is what a node knows of all, itself included, from their beats.
type Table struct {
	Nodes map[string]*Seen
	// Awake is since when this process has run without a pause: one that stood still has not heard the others either.
	Awake time.Duration
	// Named is when this node learned who should hold each vip now. What that one said earlier does not count against it.
	Named map[string]time.Duration
	// Uneven is since when the addresses have been spread unevenly; 0 = they are not.
	Uneven time.Duration
}

// Seen is a node as its last beat shows it.
type Seen struct {
	At    time.Duration // when that came
	Since time.Duration // beats have come without a gap, saying that it is ready
	Beat  Beat
	Lost  []time.Duration // when it last lost addresses by a failure
}

// heardUntil is from when on a node's silence counts.
func (s *Seen) heardUntil() time.Duration {
	if s.Beat.Slow {
		return s.At + slowInterval
	}
	return s.At
}

// silent says that a node counts as gone.
func (t *Table) silent(now time.Duration, id string) bool {
	at := t.Awake
	if s := t.Nodes[id]; s != nil {
		at = max(at, s.heardUntil())
	}
	return now-at > silence
}

// unable says why a node cannot hold an address now, or "".
func (t *Table) unable(now time.Duration, id string, v *state.VIP) string {
	s := t.Nodes[id]
	switch {
	case !v.Allows(id):
		return "it is not among the vip's nodes"
	case t.silent(now, id):
		return "it is silent"
	case s == nil:
		return "it has not been heard yet"
	case !s.Beat.Ready:
		return cmp.Or(s.Beat.Why, "it is not ready")
	}
	return s.Beat.cannot(v.ID)
}

// cannot says why the node itself cannot hold an address, or "".
func (b Beat) cannot(vip string) string {
	why, looked := b.Unable[vip]
	switch {
	case b.Gate != "":
		return b.Gate
	case !looked:
		return "it does not know the address yet"
	}
	return why
}

// rank orders nodes by how well they have done: 0 is steady, 1 has come back just now, 2 loses addresses again and again.
func (s *Seen) rank(now time.Duration) int {
	lost := 0
	last := time.Duration(0)
	for _, at := range s.Lost {
		if now-at < lossWindow {
			lost, last = lost+1, max(last, at)
		}
	}
	down := min(holdDown<<max(min(lost-maxLosses, 10), 0), maxHoldDown)
	switch {
	case lost >= maxLosses && now-last < down:
		return 2
	case now-s.Since < steadyAfter:
		return 1
	}
	return 0
}

// Assign says which addresses should have other holders, given what the leader has heard. Planned moves name the last holder, which
// serves on what it has. It notes in the table since when the addresses are spread unevenly.
func Assign(now time.Duration, v *state.View, t *Table) []state.VIPChange {
	var out []state.VIPChange
	a := assigner{now: now, table: t, load: map[string]int{}}
	for vip := range v.VIPs() {
		a.load[vip.Holder]++
	}
	for vip := range v.VIPs() {
		if vip.Mode == state.VIPAnycast {
			continue // every node decides for itself
		}
		if ch, ok := a.judge(vip); ok {
			a.load[vip.Holder]--
			a.load[ch.Holder]++
			out = append(out, ch)
		}
	}
	if len(out) == 0 {
		out = a.balance(v)
	}
	return out
}

type assigner struct {
	now   time.Duration
	table *Table
	load  map[string]int // addresses by holder
}

// judge looks at one address.
func (a *assigner) judge(v *state.VIP) (state.VIPChange, bool) {
	ch := state.VIPChange{ID: v.ID, Was: v.Epoch}
	why := ""
	gone := a.table.silent(a.now, v.Holder)
	if v.Holder != "" {
		if a.table.Nodes[v.Holder] == nil && !gone {
			return ch, false // this node has only begun to listen
		}
		if s := a.table.Nodes[v.Holder]; !gone && s.At < a.table.Named[v.ID] {
			return ch, false
		}
		if why = a.table.unable(a.now, v.Holder, v); why == "" {
			return ch, false
		}
		why = v.Holder + ": " + why
	}
	broken := !gone && v.Holder != "" && a.table.Nodes[v.Holder].Beat.cannot(v.ID) != ""
	to := a.best(v)
	if v.Unused() && a.asked(v) {
		return ch, false // or whoever is the first to know would get all new addresses
	}
	switch {
	case to != "":
		ch.Holder, ch.Why = to, cmp.Or(why, "nobody held it")
		if v.Holder != "" && !gone && !broken {
			ch.Last = v.Holder
		}
		return ch, true
	case v.Holder != "" && (broken || !v.Allows(v.Holder)):
		ch.Why = why
		return ch, true
	}
	return ch, false // nobody could do better
}

// asked says that a node which could hold an address still finds out whether it may.
func (a *assigner) asked(v *state.VIP) bool {
	for id := range a.table.Nodes {
		if a.table.unable(a.now, id, v) == stillAsks {
			return true
		}
	}
	return false
}

// best is who should hold an address, or "". Of equals it is the first one of the vip's nodes; without those, who has
// the fewest addresses, and then whoever the hash of both names says.
func (a *assigner) best(v *state.VIP) string {
	best, least := "", []int(nil)
	for id, s := range a.table.Nodes {
		if id == v.Holder || a.table.unable(a.now, id, v) != "" {
			continue
		}
		order := []int{s.rank(a.now), slices.Index(v.Nodes, id), a.load[id], int(mix(v.ID, id))}
		if best == "" || slices.Compare(order, least) < 0 {
			best, least = id, order
		}
	}
	return best
}

func mix(a, b string) uint32 {
	h := fnv.New32a()
	_, _ = h.Write([]byte(a + "\x00" + b))
	return h.Sum32() >> 1
}

// balance moves one address if two nodes have differed by two or more for long. Nobody moves while somebody serves on the
// connections of an address that it had, since only one last holder can.
func (a *assigner) balance(v *state.View) []state.VIPChange {
	for _, s := range a.table.Nodes {
		if len(s.Beat.Lingers) > 0 {
			return nil
		}
	}
	for vip := range v.VIPs() {
		if vip.Holder == "" || vip.Placed || len(vip.Nodes) > 0 { // whose order the operator has chosen
			continue
		}
		to := a.best(vip)
		if to == "" || a.load[vip.Holder]-a.load[to] < 2 || a.table.Nodes[to].rank(a.now) > 0 {
			continue
		}
		if a.table.Uneven == 0 {
			a.table.Uneven = a.now
		}
		if a.now-a.table.Uneven < balanceWait {
			return nil
		}
		a.table.Uneven = 0
		return []state.VIPChange{{ID: vip.ID, Was: vip.Epoch, Holder: to, Last: vip.Holder, Why: fmt.Sprintf("balance: %s had %d addresses, %s %d", vip.Holder, a.load[vip.Holder], to, a.load[to])}}
	}
	a.table.Uneven = 0
	return nil
}

// nodeChanges says what the state should know of nodes and does not: who is usable, and who is a member.
func nodeChanges(now time.Duration, v *state.View, t *Table, members []string) []state.NodeChange {
	if !v.NeedsNodes() {
		return nil
	}
	var out []state.NodeChange
	others := slices.ContainsFunc(v.Nodes(), func(n state.Node) bool { return n.Usable })
	for _, id := range members {
		if t.Nodes[id] == nil && !t.silent(now, id) {
			continue // this node has only begun to listen
		}
		old, _ := v.Node(id)
		ch := state.NodeChange{ID: id, Was: old.Index, Addresses: old.Addresses, HTTP: old.HTTP, HTTPS: old.HTTPS, DNS: old.DNS}
		s := t.Nodes[id]
		if s != nil {
			e := s.Beat.Entry
			ch.Addresses, ch.HTTP, ch.HTTPS, ch.DNS = e.Addresses, e.HTTP, e.HTTPS, e.DNS
		}
		switch {
		case t.silent(now, id):
			ch.Why = "it is silent"
		case !s.Beat.Ready:
			ch.Why = cmp.Or(s.Beat.Why, "it is not ready")
		case old.Index != 0 && !old.Usable && others && s.rank(now) > 0: // one that comes and goes makes no entry each time
			continue
		default:
			ch.Usable = true
		}
		moved := !slices.Equal(old.Addresses, ch.Addresses) || old.HTTP != ch.HTTP || old.HTTPS != ch.HTTPS || old.DNS != ch.DNS
		if old.Index == 0 || old.Usable != ch.Usable || moved { // another reason alone is not worth an entry
			out = append(out, ch)
		}
	}
	for _, n := range v.Nodes() {
		if !slices.Contains(members, n.ID) {
			out = append(out, state.NodeChange{ID: n.ID, Was: n.Index, Gone: true})
		}
	}
	return out
}
