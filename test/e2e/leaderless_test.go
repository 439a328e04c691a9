package e2e

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/dnstest"
)

// A voter and a non-voter lose their leader. Meanwhile, one pool's backends swap their health, and another pool's
// backend moves in DNS.
func TestLeaderless_followsOwnChecksAndLookups(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	voter, lost := c.nodes[0], c.nodes[1]
	backends := c.serve(3)
	failing, recovering, disabled := backends[0], backends[1], backends[2]
	nonVoter := newNode(t, "n3", "--join", voter.cluster, "--non-voter")
	nonVoter.start()

	dns := dnstest.StartScript(t)
	list := func(b *backend) (id string) {
		host, port, _ := net.SplitHostPort(b.addr)
		dns.Say("_app._tcp.test. SRV", dnstest.Reply{Answer: "_app._tcp.test. 0 IN SRV 1 1 " + port + " host.test.", Extra: "host.test. 0 IN A " + host})
		return "app-" + host + "-" + port
	}
	before, after := newBackend(t, "before"), newBackend(t, "after")
	list(before)
	app := quickPool("app")
	app.Discover = &api.Discover{SRV: "_app._tcp.test", Server: dns.Addr}
	voter.must(2, http.MethodPut, "/pools/app", app)
	voter.must(2, http.MethodPut, "/routes/app", api.RouteInput{BackendPool: "app", Match: api.MatchInput{Path: "/app"}})
	recovering.set(modeFail)
	disabled.set(modeFail)
	c.health(formTime, recovering.id, "unhealthy")
	c.health(formTime, disabled.id, "unhealthy")
	voter.must(2, http.MethodPost, "/backends/"+disabled.id+"/disable", nil)

	onlyServedBy := func(path string, b *backend) {
		t.Helper()
		for _, n := range []*node{voter, nonVoter} {
			eventually(t, formTime, fmt.Sprintf("%s sends %s to %s", n.name, path, b.id), func() error {
				for range 6 {
					if a, err := n.get(path); err != nil || a.status != http.StatusOK || a.header.Get(backendHeader) != b.id {
						return fmt.Errorf("GET = %s, %v", a, err)
					}
				}
				return nil
			})
		}
	}
	onlyServedBy("/", failing)
	onlyServedBy("/app", before)
	eventually(t, formTime, "the non-voter knows of the disabled backend", func() error {
		if b, err := nonVoter.backend(disabled.id); err != nil || b.AdminState != "stopped" {
			return fmt.Errorf("%+v, %v", b, err)
		}
		return nil
	})

	lost.kill()
	began := time.Now()
	failing.set(modeFail)
	recovering.set(modeOK)
	disabled.set(modeOK)
	before.down()
	moved := list(after)
	// Responses alone do not show a verdict: a node also passes over a backend that fails requests, and tests it now and then.
	for _, n := range []*node{voter, nonVoter} {
		n.logged(formTime, "backend verdict", `scope="this node"`, "backend="+failing.id+" ", "to=down")
	}
	onlyServedBy("/", recovering)
	onlyServedBy("/app", after)
	t.Logf("both nodes followed after %s", time.Since(began).Round(time.Millisecond))
	statusShows(t, voter, "node n1 gets no changes from a leader", "node n3 gets no changes from a leader")
	voter.must(4, http.MethodGet, "/backends/"+moved+"?stale", nil)
	if saved, err := os.ReadFile(voter.viewFile()); err != nil || strings.Contains(string(saved), moved) {
		t.Errorf("view.snap contains the node's own lookup (error %v)", err)
	}

	loads := []*load{startLoadEvery(t, 5*time.Millisecond, "/", voter, nonVoter), startLoadEvery(t, 5*time.Millisecond, "/app", voter, nonVoter)}
	lost.start()
	for _, n := range []*node{voter, nonVoter} {
		n.logged(formTime, "a leader is working again")
	}
	c.health(formTime, moved, "healthy")
	c.health(formTime, recovering.id, "healthy")
	for _, l := range loads {
		l.more(t, 50, voter, nonVoter)
		l.stop()
		l.wantAtMost(t, 0, began, voter, nonVoter)
	}

	// The cluster's verdicts apply again, also on the node that does not probe.
	failing.set(modeOK)
	recovering.set(modeFail)
	onlyServedBy("/", failing)
}

// A node that was cut off has seen its backends fail. The leader has not, so no stored verdict will bring them back.
func TestLeaderless_ownVerdictEndsAfterLeaderReturns(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	leader := c.nodes[0]
	b := c.serve(1)[0]
	slowToRise := quickPool("web")
	slowToRise.Health.Rise = 15
	leader.must(2, http.MethodPut, "/pools/web", slowToRise)
	n := newNode(t, "n2", "--join", leader.cluster, "--non-voter")
	n.start()
	c.reach([]*backend{b}, n)

	leader.pause()
	n.logged(formTime, "no working leader")
	b.set(modeFail)
	n.logged(formTime, "backend verdict", `scope="this node"`, "to=down")
	b.set(modeOK)
	leader.resume()
	n.logged(formTime, "a leader is working again")
	// The node gives up its own verdicts after 30 s in any case.
	eventually(t, 25*time.Second, "the backend gets requests again", func() error {
		if a, err := n.get("/"); err != nil || a.status != http.StatusOK {
			return fmt.Errorf("GET = %s, %v", a, err)
		}
		return nil
	})
}
