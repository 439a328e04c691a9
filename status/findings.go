// Package status finds the problems in a cluster and its traffic that need an operator's attention.
//
// The caller collects [Facts], including a [Report] from each node, and [Diagnose] turns them into findings. Each finding
// has a [Code], a problem and a suggested fix. The package does no I/O. GET /health, lbctl status, lbctl top, the
// dashboard and the notifications all use its result, so they always agree.
//
// Package monitor collects the reports and watches the findings, events records their starts and ends, and notify sends
// those to the operators.
package status

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/naming"
)

// Facts is one node's view of the cluster, and the input to [Diagnose].
type Facts struct {
	Now           time.Time
	Cluster       api.Cluster
	Nodes         []api.Node
	FormerAddr    string // the previous cluster address of this node, if it has moved and reaches no majority
	AddNodes      string // how to add nodes, such as "with --join"
	Pools         []Pool
	Certificates  []api.Certificate
	VIPs          []api.VIP
	AnsweredVIPs  []string // the IDs of the virtual IPs for which a host answers whose heartbeats do not arrive
	LoneVIPs      []string // the IDs of the virtual IPs that list several nodes, of which only one is a member
	Listeners     []api.Listener
	Streams       []api.Stream
	Routes        map[string]Traffic          // by route ID
	StreamTraffic map[string]Traffic          // by stream ID
	Backups       map[string]api.BackupStatus // by node ID
	KeyFailures   map[string][]KeyFailure     // by node ID
	Conditions    map[string][]Condition      // by node ID
	Pending       []api.Pending
	Rollouts      []api.Rollout     // the unfinished rollouts
	Labels        map[string]string // the names to show for backends with generated IDs, by backend ID
	Impaired      map[string]string // why a node is cut off from backends or clients, by node ID

	ClientCertificates []string // the IDs of the certificates that pools present to backends

	Sources []SourceProblem

	Settings  map[string]map[string]string   // see Report.Settings, by node ID
	Releases  map[string]map[string]Releases // see Report.Releases, by node ID
	Missing   []string                       // the nodes whose traffic is unknown
	Unchecked []api.MissingNode              // the nodes whose other reports are unknown
	Late      []string                       // see Reports.Late
	Join      *api.Join

	Maintenance []Finding // a note for each object that is in maintenance
	Violations  []Finding // stored port conflicts and cycles of fallback pools
	Paths       []Finding // the paths whose guards are in doubt or bypassed

	Names naming.Names

	routesByHost routesByHost
	directories  []servedDirectory
}

// findings applies all rules. The most severe findings come first.
func (f Facts) findings() []Finding {
	all := slices.Concat(
		f.conditions(),
		f.cluster(),
		f.stateCheck(),
		f.nodes(),
		f.lateNodes(),
		f.settings(),
		f.files(),
		f.pools(),
		f.issuerKeys(),
		f.errors(),
		f.backups(),
		f.vips(),
		f.listeners(),
		f.streams(),
		f.Violations,
		f.Paths,
		f.sources(),
		f.rollouts(),
		f.certificates(),
		f.unservedCertificates(),
		f.pending(),
		f.Maintenance,
	)
	slices.SortStableFunc(all, func(a, b Finding) int { return cmp.Compare(order(a), order(b)) })
	for i, o := range all {
		all[i].Requests = cmp.Or(o.Requests, requestsQuery(o.Finding))
	}
	return all
}

// order returns a finding's place in the list. Lower values come first.
func order(o Finding) int {
	if CodeNamed(o.Code).First {
		return -1
	}
	return Rank(o.Level)
}

func (f Facts) cluster() (out []Finding) {
	c := f.Cluster
	add := func(code *Code, fix, format string, args ...any) {
		out = append(out, code.Finding("", "", fmt.Sprintf(format, args...), fix))
	}
	late := f.lateVoters()
	dead := len(c.Voters) - c.LiveVoters - late
	switch {
	case c.ID == "":
		add(NoCluster, "check the node's log for the reason, and that --join names a member with the same cluster key", "node %s has not joined a cluster yet", c.Node)
		return out
	case f.FormerAddr != "":
		add(NoLeader, "if the other nodes also have new addresses, list those in this node's setting join, and restart it; otherwise restart voters until a majority is alive",
			"the cluster has no leader and cannot accept changes: node %s has moved from %s, and reaches %d of %s", c.Node, f.FormerAddr, c.LiveVoters, count(len(c.Voters), "voter"))
	case c.Leader == nil, !c.Healthy:
		fix := "restart voters until a majority is alive"
		if c.LiveVoters > len(c.Voters)/2 {
			fix = "check that the other nodes can reach the cluster port of " + c.Node + " at its --advertise-addr, and that a majority of the voters have working disks"
		} else if c.LiveVoters+late > len(c.Voters)/2 {
			fix = "add bandwidth or CPU time, because the voters are running but their replies arrive too late"
		}
		add(NoLeader, fix+"; until then, the nodes keep their current configuration",
			"the cluster has no leader and cannot accept changes: %d of %s alive", c.LiveVoters, count(len(c.Voters), "voter"))
	case dead > 0:
		add(VotersDown, f.deadVotersFix(),
			"%d of %s down; %s", dead, count(len(c.Voters), "voter"), tolerance(c.FailureTolerance))
	case len(c.Voters) == 1:
		add(SingleVoter, "add two more nodes "+f.AddNodes, "the cluster has only one voter; if it fails, the configuration cannot be changed")
	case len(c.Voters) == 2:
		add(TwoVoters, "add a third node "+f.AddNodes, "the cluster has only two voters; if either fails, the configuration cannot be changed")
	}
	if c.Stale && c.Leader != nil { // without a leader, no_leader has said it
		add(Stale, "", "node %s has not caught up with the leader yet", c.Node)
	}
	return out
}

// tolerance describes how many more voters can fail.
func tolerance(n int) string {
	if n == 0 {
		return "another failure would lose the quorum"
	}
	return "the cluster can tolerate " + count(n, "more failure")
}

// deadVotersFix returns the advice for a cluster with dead voters. The text includes their IDs if the member list
// identifies them.
func (f Facts) deadVotersFix() string {
	var ids []string
	for _, n := range f.Nodes {
		gone := n.Status == "dead" || n.Status == "left"
		if n.Voter && gone && !slices.Contains(f.Late, n.ID) {
			ids = append(ids, n.ID)
		}
	}
	switch len(ids) {
	case 0:
		return "run `lbctl show nodes` to see which voters are down, then restart or remove them"
	case 1:
		return restartOrRemove(ids[0])
	}
	return "restart " + strings.Join(ids, ", ") + ", or remove each with `lbctl node remove NODE`"
}

func restartOrRemove(id string) string {
	return fmt.Sprintf("restart %s, or run `lbctl node remove %s`", id, id)
}

func (f Facts) nodes() (out []Finding) {
	add := func(n api.Node, code *Code, fix, text string) {
		out = append(out, code.Finding("node", n.ID, "node "+n.ID+" "+text, fix))
	}
	versions := map[string][]string{}
	for _, n := range f.Nodes {
		switch {
		case n.Status == "left":
			continue
		case n.Status == "dead" && slices.Contains(f.Late, n.ID):
			continue
		case n.Status == "dead" && !n.Voter: // the voters_down finding covers dead voters
			add(n, NodeDown, restartOrRemove(n.ID), "is down")
			continue
		case n.Status == "dead":
			continue
		}
		if n.StoreFull {
			add(n, DiskFull, "free up space in its data directory", "has a full disk and would reject changes as the leader")
		}
		if why := f.Impaired[n.ID]; why != "" {
			add(n, NodeImpaired, "correct that cause; if the node cannot reach other hosts, check its network links, routes and firewall", "is impaired: "+why)
			out[len(out)-1].Level = f.impairedLevel(n.ID)
		}
		if n.Draining {
			add(n, NodeDrained, "to return it to service, run `lbctl node undrain "+n.ID+"`", "is drained")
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
		out = append(out, VersionsDiffer.Finding("", "", "the nodes run different versions: "+strings.Join(parts, "; "), "upgrade the remaining nodes"))
	}
	return out
}

// impairedLevel returns the severity to report for a node that is cut off from backends or clients. It is critical if
// the node still holds a virtual IP. It is also critical if the local node is cut off and sees a pool without usable
// backends, so that the cause is listed before the symptom.
func (f Facts) impairedLevel(id string) string {
	holds := slices.ContainsFunc(f.VIPs, func(v api.VIP) bool { return v.Holder == id })
	explains := id == f.Cluster.Node && slices.ContainsFunc(f.Pools, func(p Pool) bool { return p.Usable == 0 && len(p.Failing) > 0 && p.Used() })
	if holds || explains {
		return api.LevelCritical
	}
	return api.LevelWarning
}

func (f Facts) pending() (out []Finding) {
	for _, c := range f.Pending {
		problem := fmt.Sprintf("change %d will be rolled back at %s unless it is confirmed", c.Index, c.ConfirmBy.Format("15:04:05"))
		fix := fmt.Sprintf("to keep the change, run `lbctl confirm %d`", c.Index)
		out = append(out, Unconfirmed.Finding("change", fmt.Sprint(c.Index), problem, fix))
	}
	return out
}

// count formats n with a noun. The plural adds an "s" unless many is given.
func count(n int, one string, many ...string) string {
	switch {
	case n == 1:
		return "1 " + one
	case len(many) > 0:
		return fmt.Sprintf("%d %s", n, many[0])
	}
	return fmt.Sprintf("%d %ss", n, one)
}
