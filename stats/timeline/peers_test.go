package timeline

import (
	"strconv"
	"testing"

	"github.com/lbnode/lbnode/stats"
)

func TestPeers_keepPastOfDeadNode(t *testing.T) {
	t.Parallel()
	const start, death = 600, 620
	reg, remote := newRecorder(0) // the remote clock differs from the local clock
	var peers Peers
	for step := int64(start + 1); step <= death; step++ {
		reg.Route("r").Add(stats.Outcome{Status: 504, Kind: stats.Timeout})
		remote.Record(step - start)
		d := remote.Digest()
		d.Node = "n2"
		peers.Expire(step)
		peers.Add(step, d)
		peers.Add(step, d)
	}
	q := Query{Scope: stats.Route, ID: "r", Chart: true}
	complete := func(step int64, q Query, reports map[string]Report) Report {
		peers.Expire(step)
		peers.Complete(step, q, reports)
		return reports["n2"]
	}

	alive := complete(death, q, map[string]Report{"n2": remote.Report(q)})
	if n := sumOf(alive.Steps...).Requests(); n != 20 || alive.Errors["timeout"] != 20 {
		t.Errorf("live node: %d requests, errors %v; want 20 of each", n, alive.Errors)
	}
	dead := complete(death+10, q, map[string]Report{})
	if len(dead.Steps) != 30 || sumOf(dead.Steps[:10]...).Requests() != 0 || sumOf(dead.Steps[10:]...).Requests() != 20 || dead.Errors["timeout"] != 20 {
		t.Errorf("dead node: %v, want 10 empty steps and then 20 requests", dead)
	}
	reg, restarted := newRecorder(0)
	reg.Route("r").Add(stats.Outcome{Status: 504, Kind: stats.Timeout})
	restarted.Record(1)
	back := complete(death+10, q, map[string]Report{"n2": restarted.Report(q)})
	if n := sumOf(back.Steps...).Requests(); n != 21 || back.Errors["timeout"] != 21 {
		t.Errorf("restarted node: %d requests, errors %v; want 21 of each", n, back.Errors)
	}
	q.Hour = true
	if n := sumOf(complete(death+300, q, map[string]Report{}).Steps...).Requests(); n != 20 {
		t.Errorf("after 25 minutes, the hour has %d requests, want 20", n)
	}
	if peers.Expire(death + 800); len(peers.copies) > 0 {
		t.Error("the copy is still stored after an hour")
	}
}

func TestPeers_limitMemory(t *testing.T) {
	t.Parallel()
	reg, remote := newRecorder(0)
	var peers Peers
	for step := int64(1); step <= 3; step++ {
		for i := range 2 * MaxCopied {
			reg.Route(strconv.Itoa(int(step)*1000 + i)).Add(stats.Outcome{Status: 200})
		}
		reg.Route("busy").Add(stats.Outcome{Status: 200})
		reg.Route("busy").Add(stats.Outcome{Status: 200})
		remote.Record(step)
		d := remote.Digest()
		if routes := d.Samples[stats.Route]; len(routes) != MaxCopied || routes["busy"] == nil {
			t.Fatalf("the digest has %d routes, want the busiest %d", len(routes), MaxCopied)
		}
		for i := range maxPeers + 5 {
			d.Node = strconv.Itoa(i)
			peers.Add(step, d)
		}
	}
	if nodes, routes := len(peers.copies), len(peers.copies["0"].series); nodes != maxPeers || routes != MaxCopied {
		t.Errorf("stored %d nodes with %d routes, want %d with %d", nodes, routes, maxPeers, MaxCopied)
	}
}
