// Package diagnose decides what of a cluster and of its service needs attention. It is the one rule behind GET /health,
// lbctl status, lbctl top and the head of the dashboard.
package diagnose

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
)

// Facts is what one node knows.
type Facts struct {
	Now          time.Time
	Cluster      api.Cluster
	Nodes        []api.Node
	Pools        []Pool
	Certificates []api.Certificate
	VIPs         []api.VIP
	Routes       map[string]Traffic          // by id
	Backups      map[string]api.BackupStatus // by node
	Pending      []api.Pending
}

// Pool is a pool as new requests find it.
type Pool struct {
	ID        string
	Routes    []string // that lead to it
	Backends  int
	Usable    int       // backups included
	UsableIDs []string  // of those backends
	Backups   bool      // all that are usable are backups
	Fallback  string    // the pool that takes its requests now; "" = none
	Panics    bool      // its requests go to backends that fail
	Failing   []Failing // backends that the operator wants in use

	Traffic        Traffic
	BackendTraffic map[string]Traffic // of the usable backends that had requests, by id

	Discovers    bool   // its backends come from the DNS
	Unfound      string // why that brings none; "" = it does
	UnfoundSince time.Time
}

// Failing is a backend that health keeps from requests.
type Failing struct {
	ID, Text string
	Since    time.Time
}

// Of finds what there is to say, worst first.
func Of(f Facts) api.ServiceHealth {
	out := api.ServiceHealth{Level: api.LevelOK, Node: f.Cluster.Node, Missing: []string{}, Findings: slices.Concat(
		f.cluster(), f.stateCheck(), f.nodes(), f.pools(), f.errors(), f.backups(), f.vips(), f.certificates(), f.pending())}
	slices.SortStableFunc(out.Findings, func(a, b api.Finding) int { return cmp.Compare(rank(a.Level), rank(b.Level)) })
	if out.Findings == nil {
		out.Findings = []api.Finding{}
	}
	if len(out.Findings) > 0 && out.Findings[0].Level != api.LevelNote {
		out.Level = out.Findings[0].Level
	}
	out.Text = f.text(out)
	return out
}

func rank(level string) int {
	return slices.Index([]string{api.LevelCritical, api.LevelWarning, api.LevelNote}, level)
}

// text is the whole in one line.
func (f Facts) text(h api.ServiceHealth) string {
	if h.Level == api.LevelOK {
		usable, all, routes := 0, 0, 0
		for _, p := range f.Pools {
			usable, all, routes = usable+p.Usable, all+p.Backends, routes+len(p.Routes)
		}
		voters := fmt.Sprintf("%d of %s alive", f.Cluster.LiveVoters, count(len(f.Cluster.Voters), "voter"))
		switch {
		case all == 0:
			return "No backends yet: " + voters + "; `lbctl add backend HOST:PORT` adds one"
		case routes == 0:
			return "No route to a backend: " + voters + "; `lbctl add route --pool POOL` adds one"
		}
		return fmt.Sprintf("All is well: %s, %d of %s usable", voters, usable, count(all, "backend"))
	}
	same := 0
	for _, o := range h.Findings {
		if rank(o.Level) <= rank(api.LevelWarning) {
			same++
		}
	}
	text := h.Findings[0].Text
	if same > 1 {
		text += fmt.Sprintf(" (and %d more)", same-1)
	}
	return text
}

func (f Facts) cluster() (out []api.Finding) {
	c := f.Cluster
	add := func(level, code, fix, format string, args ...any) {
		out = append(out, api.Finding{Level: level, Code: code, Fix: fix, Text: fmt.Sprintf(format, args...)})
	}
	dead := len(c.Voters) - c.LiveVoters
	switch {
	case c.ID == "":
		add(api.LevelCritical, "no_cluster", "start it with --join and the address of a member, or with --bootstrap", "node %s belongs to no cluster yet", c.Node)
		return out
	case c.Leader == nil, !c.Healthy:
		add(api.LevelCritical, "no_leader", "bring voters back until a majority is alive; traffic goes on as configured meanwhile",
			"the cluster takes no changes: %d of %s alive, and no leader", c.LiveVoters, count(len(c.Voters), "voter"))
	case dead > 0:
		add(api.LevelWarning, "voters_down", "bring them back, or remove who will not return: lbctl node remove NODE",
			"%d of %s down; %s may fail", dead, count(len(c.Voters), "voter"), more(c.FailureTolerance))
	case len(c.Voters) == 1:
		add(api.LevelNote, "single_voter", "join two more nodes", "a single node votes: when it fails, nothing can be changed")
	case len(c.Voters) == 2:
		add(api.LevelNote, "two_voters", "join a third node", "two nodes vote: when either fails, nothing can be changed")
	}
	if c.Stale {
		add(api.LevelWarning, "stale", "", "node %s answers from its disk; no leader has confirmed it yet", c.Node)
	}
	return out
}

func more(n int) string {
	if n == 0 {
		return "no more"
	}
	return fmt.Sprintf("%d more", n)
}

func (f Facts) nodes() (out []api.Finding) {
	add := func(n api.Node, level, code, fix, text string) {
		out = append(out, api.Finding{Level: level, Code: code, Kind: "node", ID: n.ID, Text: "node " + n.ID + " " + text, Fix: fix})
	}
	versions := map[string][]string{}
	for _, n := range f.Nodes {
		switch {
		case n.Status == "left":
			continue
		case n.Status == "dead" && !n.Voter: // voters are counted above
			add(n, api.LevelWarning, "node_down", "bring it back, or remove it: lbctl node remove "+n.ID, "is dead")
			continue
		case n.Status == "dead":
			continue
		}
		if n.StoreFull {
			add(n, api.LevelWarning, "disk_full", "make room in its data directory", "has a full disk: as the leader it would take no changes")
		}
		if n.Draining {
			add(n, api.LevelNote, "node_drained", "put it back when you are done: lbctl node undrain "+n.ID, "is drained")
		}
		if n.Version != "" {
			versions[n.Version] = append(versions[n.Version], n.ID)
		}
	}
	if len(versions) > 1 {
		var parts []string
		for v, ids := range versions {
			parts = append(parts, v+" on "+strings.Join(ids, ", "))
		}
		slices.Sort(parts)
		out = append(out, api.Finding{Level: api.LevelNote, Code: "versions_differ", Text: "the nodes run different versions: " + strings.Join(parts, "; "), Fix: "finish the upgrade"})
	}
	return out
}

func (f Facts) pools() (out []api.Finding) {
	for _, p := range f.Pools {
		if p.Unfound != "" {
			out = append(out, api.Finding{
				Level: api.LevelWarning, Code: "discovery_failing", Kind: "pool", ID: p.ID, Since: &p.UnfoundSince,
				Text: fmt.Sprintf("the backends of pool %s cannot be looked up, and stay as they are: %s", p.ID, p.Unfound), Fix: "lbctl show pool " + p.ID,
			})
		}
		o := api.Finding{Kind: "pool", ID: p.ID, Since: since(p.Failing)}
		verb := "fail"
		if len(p.Failing) == 1 {
			verb = "fails"
		}
		serves := fmt.Sprintf("%s to it", count(len(p.Routes), "route leads", "routes lead"))
		switch {
		case p.Usable == 0 && p.Fallback != "":
			o.Level, o.Code, o.Text = api.LevelWarning, "pool_fallen_back", fmt.Sprintf("pool %s has no usable backend: pool %s takes its requests", p.ID, p.Fallback)
		case len(p.Routes) == 0 && len(p.Failing) == 0:
			continue
		case p.Backends == 0:
			o.Level, o.Code, o.Text, o.Fix = api.LevelCritical, "pool_empty", fmt.Sprintf("pool %s has no backends, but %s", p.ID, serves), "lbctl add backend ADDRESS --pool "+p.ID
			if p.Discovers {
				o.Fix = "lbctl show pool " + p.ID
			}
		case p.Usable == 0 && p.Panics && len(p.Routes) > 0:
			o.Level, o.Code, o.Text = api.LevelCritical, "pool_failing", fmt.Sprintf("all backends of pool %s fail, and get its requests all the same (on_empty is panic)%s", p.ID, because(p.Failing))
		case p.Usable == 0 && len(p.Routes) > 0:
			o.Level, o.Code, o.Text = api.LevelCritical, "pool_unusable", fmt.Sprintf("pool %s has no usable backend%s; %s", p.ID, because(p.Failing), serves)
		case len(p.Failing) > 0:
			o.Level, o.Code, o.Text = api.LevelWarning, "backends_failing", fmt.Sprintf("%d of %s of pool %s %s%s", len(p.Failing), count(p.Backends, "backend"), p.ID, verb, because(p.Failing))
		case p.Backups:
			o.Level, o.Code, o.Text = api.LevelWarning, "pool_on_backups", fmt.Sprintf("pool %s has only backups left", p.ID)
		default:
			continue
		}
		out = append(out, o)
	}
	return out
}

// because names the first backend that fails, and why.
func because(all []Failing) string {
	if len(all) == 0 {
		return ""
	}
	text := ": " + all[0].ID
	if all[0].Text != "" {
		text += ", " + all[0].Text
	}
	return text
}

// since is when the newest of the failures began: the state is no older.
func since(all []Failing) *time.Time {
	var at time.Time
	for _, b := range all {
		if b.Since.After(at) {
			at = b.Since
		}
	}
	if at.IsZero() {
		return nil
	}
	return &at
}

func (f Facts) vips() (out []api.Finding) {
	for _, v := range f.VIPs {
		if v.Holder != "" || slices.ContainsFunc(v.NodeStates, func(n api.VIPNode) bool { return n.Holds }) { // with anycast, several do
			continue
		}
		at := v.Since
		out = append(out, api.Finding{
			Level: api.LevelCritical, Code: "vip_without_holder", Kind: "vip", ID: v.ID, Since: &at,
			Text: fmt.Sprintf("no node answers for the address %s", v.Address), Fix: "lbctl show vip " + v.ID + " says why each node does not",
		})
	}
	return out
}

const leftOfLifetime = 5 // a certificate with less than one part in so many left should have been renewed

func (f Facts) certificates() (out []api.Finding) {
	for _, c := range f.Certificates {
		if c.Status == api.CertificateFailing {
			out = append(out, api.Finding{
				Level: api.LevelWarning, Code: "certificate_refused", Kind: "certificate", ID: c.ID,
				Text: fmt.Sprintf("no issuer gives certificate %s: %s", c.ID, c.LastError), Fix: "lbctl show certificate " + c.ID,
			})
		}
		if c.NotAfter == nil || c.NotBefore == nil {
			continue
		}
		left := c.NotAfter.Sub(f.Now)
		o := api.Finding{Level: api.LevelWarning, Kind: "certificate", ID: c.ID, Fix: "replace it: lbctl set certificate " + c.ID + " --cert-file FILE --key-file FILE"}
		if len(c.Issuers) > 0 {
			o.Fix = "lbctl show certificate " + c.ID
		}
		switch {
		case left <= 0 && f.replaced(c):
			o.Code, o.Since, o.Fix = "certificate_expired", c.NotAfter, "renew it, or run `lbctl delete certificate "+c.ID+"`"
			o.Text = fmt.Sprintf("certificate %s has expired; valid certificates serve its names", c.ID)
		case left <= 0:
			o.Level, o.Code, o.Text, o.Since = api.LevelCritical, "certificate_expired", fmt.Sprintf("certificate %s has expired: clients refuse it", c.ID), c.NotAfter
		case left < c.NotAfter.Sub(*c.NotBefore)/leftOfLifetime:
			o.Code, o.Text = "certificate_expires", fmt.Sprintf("certificate %s expires in %s", c.ID, days(left))
		default:
			continue
		}
		out = append(out, o)
	}
	return out
}

// replaced reports whether valid certificates cover all the names of c, so that clients never see it.
func (f Facts) replaced(c api.Certificate) bool {
	for _, name := range c.Names {
		_, parent, _ := strings.Cut(name, ".")
		covered := slices.ContainsFunc(f.Certificates, func(o api.Certificate) bool {
			valid := o.NotBefore != nil && o.NotAfter != nil && !f.Now.Before(*o.NotBefore) && f.Now.Before(*o.NotAfter)
			return valid && (slices.Contains(o.Names, name) || slices.Contains(o.Names, "*."+parent))
		})
		if !covered {
			return false
		}
	}
	return len(c.Names) > 0
}

func days(d time.Duration) string {
	if d < 48*time.Hour {
		return count(int(d/time.Hour), "hour")
	}
	return count(int(d/(24*time.Hour)), "day")
}

func (f Facts) pending() (out []api.Finding) {
	for _, c := range f.Pending {
		out = append(out, api.Finding{
			Level: api.LevelNote, Code: "unconfirmed", Kind: "change", ID: fmt.Sprint(c.Index), Fix: fmt.Sprintf("lbctl confirm %d", c.Index),
			Text: fmt.Sprintf("change %d undoes itself at %s unless somebody confirms it", c.Index, c.ConfirmBy.Format("15:04:05")),
		})
	}
	return out
}

// count says how many; more than one has an s, or the words of many.
func count(n int, one string, many ...string) string {
	switch {
	case n == 1:
		return "1 " + one
	case len(many) > 0:
		return fmt.Sprintf("%d %s", n, many[0])
	}
	return fmt.Sprintf("%d %ss", n, one)
}
