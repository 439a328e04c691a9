package e2e

import (
	"fmt"
	"net/http"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"
)

// forceOut starts three nodes, kills one follower, and removes the other follower from the cluster. The removal must be
// rejected unless it is forced. Forcing it leaves two voters, one of them dead, so the cluster has no leader.
func forceOut(t *testing.T) (c *cluster, left, dead, out *node) {
	t.Helper()
	c = newCluster(t, 3)
	c.serve(1)
	left = c.leader()
	rest := c.except(left)
	dead, out = rest[0], rest[1]
	dead.kill()
	eventually(t, formTime, dead.name+" is missed", func() error {
		st, err := left.status()
		if err == nil && st.LiveVoters != 2 {
			err = fmt.Errorf("%d live voters", st.LiveVoters)
		}
		return err
	})
	traffic := startLoad(t, "/", left, out)
	l := out.ctl(t)
	if _, why := l.run(4, "node", "remove", out.name); !containsAll(why, []string{"needs 2 of 2 voters", "unreachable: " + dead.name, "remove them first"}) {
		t.Errorf("the refusal says\n%swant who is missing, and what to do", why)
	}
	put(t, out, "refused", formTime)
	if _, why := l.run(7, "node", "remove", out.name, "--force"); !containsAll(why, []string{"when a missing voter returns", "lbnode recover"}) {
		t.Errorf("forced, it says\n%swant when it is done", why)
	}
	refusesWrites(t, left)
	refusesWrites(t, out)
	traffic.more(t, 50, left, out)
	traffic.stop()
	traffic.wantAtMost(t, 0, time.Time{}, left, out)
	return c, left, dead, out
}

// When the dead node returns, the restored majority commits the removal and the removed node exits.
func TestRemove_forcedAndBack(t *testing.T) {
	t.Parallel()
	c, left, dead, out := forceOut(t)
	dead.start()
	// Only one node has the removal in its Raft log. If another node wins the election, the removal is lost and must be
	// repeated.
	eventually(t, formTime, out.name+" is no member", func() error {
		a, err := dead.call(http.MethodDelete, "/nodes/"+out.name, nil)
		if err == nil && a.status >= 300 && a.status != http.StatusNotFound {
			err = fmt.Errorf("DELETE = %s", a)
		}
		return err
	})
	out.wait(formTime)
	c.nodes = []*node{left, dead}
	c.formed(c.nodes...)
	put(t, dead, "by-two", formTime)
	c.same()
}

// If the dead node never returns, the remaining node can be recovered and new nodes can join it.
func TestRemove_forcedAndRecovered(t *testing.T) {
	t.Parallel()
	c, left, _, out := forceOut(t)
	left.term(formTime)
	cmd := exec.CommandContext(t.Context(), filepath.Join(binDir, "lbnode"), "recover", "--data-dir", left.dir, "--i-have-lost-quorum")
	cmd.Env = []string{"LBNODE_DISK_RESERVE=1MiB", "LBNODE_CLUSTER_ADDR=" + left.cluster}
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("lbnode recover: %v\n%s", err, output)
	}
	left.start()
	c.nodes = []*node{left}
	c.formed(left)
	n := newNode(t, "n4", "--join", left.cluster)
	c.nodes = append(c.nodes, n)
	n.start()
	c.formed(c.nodes...)
	put(t, n, "recovered", formTime)
	if st, err := left.status(); err != nil || slices.Contains(st.Voters, out.name) {
		t.Errorf("GET /cluster = %+v, %v, want nothing of %s", st, err, out.name)
	}
	c.same()
}
