package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/testenv"
)

// smallDisk is a file system of 48 MiB.
type smallDisk struct {
	t   *testing.T
	dir string
}

func newSmallDisk(t *testing.T) *smallDisk {
	t.Helper()
	if os.Geteuid() != 0 {
		testenv.Missing(t, "needs root to mount a small file system")
	}
	d := &smallDisk{t, t.TempDir()}
	if err := syscall.Mount("tmpfs", d.dir, "tmpfs", 0, "size=48m"); err != nil {
		testenv.Missingf(t, "cannot mount a tmpfs here: %v", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(d.dir, syscall.MNT_DETACH); err != nil {
			t.Errorf("unmount %s: %v", d.dir, err)
		}
	})
	return d
}

// fill writes as many bytes as are currently free. Writing until ENOSPC could also consume the disk space that the node
// keeps in reserve and releases when the disk is full.
func (d *smallDisk) fill() {
	d.t.Helper()
	f, err := os.OpenFile(filepath.Join(d.dir, "filler"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		d.t.Fatal(err)
	}
	defer f.Close()
	var fs syscall.Statfs_t
	if err := syscall.Statfs(d.dir, &fs); err != nil {
		d.t.Fatal(err)
	}
	if _, err := f.Write(make([]byte, int64(fs.Bavail)*fs.Bsize)); err != nil && !errors.Is(err, syscall.ENOSPC) {
		d.t.Fatal(err)
	}
}

func (d *smallDisk) clear() {
	d.t.Helper()
	if err := os.Remove(filepath.Join(d.dir, "filler")); err != nil {
		d.t.Fatal(err)
	}
}

// A full disk does not cause any proxied request to fail. A leader with a full disk hands over leadership. If all disks
// are full, changes are rejected with an error that explains the fix, and the cluster recovers once there is space.
func TestDisk_full(t *testing.T) {
	t.Parallel()
	disks := map[*node]*smallDisk{}
	c := &cluster{t: t}
	for range 3 {
		d := newSmallDisk(t)
		n := c.add("--disk-reserve", "16MiB")
		n.dir, disks[n] = filepath.Join(d.dir, n.name), d
	}
	c.start()
	c.serve(2)
	traffic := startLoad(t, "/", c.nodes...)
	traffic.more(t, 20, c.nodes...)

	full := func(n *node) bool {
		t.Helper()
		members, err := c.nodes[0].members()
		return err == nil && members[n.name].StoreFull
	}
	leader := c.leader()
	begun := time.Now()
	disks[leader].fill()
	put(t, leader, "one-full", formTime)
	wrote := time.Since(begun)
	eventually(t, formTime, "another node leads", func() error {
		if now := c.leader(); now == leader {
			return fmt.Errorf("%s still leads", now.name)
		}
		return nil
	})
	put(t, leader, "another-leads", formTime)
	t.Logf("disk of the leader full: a write took %s, another node led after %s", wrote.Round(time.Millisecond), time.Since(begun).Round(time.Millisecond))
	if !full(leader) {
		t.Errorf("GET /nodes does not say that the disk of %s is full", leader.name)
	}
	leader.reportsAbout("disk_full", leader)

	for n, d := range disks {
		if n != leader {
			d.fill()
		}
	}
	eventually(t, formTime, "writes are refused", func() error {
		a, err := leader.call(http.MethodPut, "/frontends/until-refused", `{}`)
		if err == nil && a.status != http.StatusServiceUnavailable {
			err = fmt.Errorf("PUT = %s", a)
		}
		if err == nil && a.problem(t).Code != api.CodeStoreFull {
			err = fmt.Errorf("PUT = %s", a)
		}
		return err
	})
	p := leader.must(503, http.MethodPut, "/frontends/refused", `{}`).problem(t)
	named := false // the disk-full error may name any node, because the leader can still change
	for n, d := range disks {
		named = named || strings.Contains(p.Detail, "the leader "+n.name) && strings.Contains(p.Detail, "free up space under "+d.dir)
	}
	if p.Code != api.CodeStoreFull || p.Outcome != api.OutcomeNotApplied || !named {
		t.Errorf("refusal = %+v, want the leader's directory and the way out", p)
	}
	traffic.more(t, 20, c.nodes...)
	for _, n := range c.nodes {
		n.must(200, http.MethodGet, "/frontends/another-leads", nil)
		n.must(404, http.MethodGet, "/frontends/refused", nil)
		disks[n].fill() // also consume the reserved space that the node has released
	}
	traffic.more(t, 20, c.nodes...)

	for _, d := range disks {
		d.clear()
	}
	begun = time.Now()
	put(t, leader, "again", formTime)
	t.Logf("room again: a write went through after %s", time.Since(begun).Round(time.Millisecond))
	for _, n := range c.nodes {
		eventually(t, formTime, n.name+" is as before", func() error {
			if full(n) {
				return fmt.Errorf("GET /nodes says that its disk is full")
			}
			return nil
		})
	}
	leader.awaitFindings("disk_full", 0)
	c.formed(c.nodes...)
	traffic.stop()
	traffic.wantAtMost(t, 0, time.Time{}, c.nodes...)
	c.same()
}

// rejectsChanges waits until the node rejects a change because of its disk, with an error that contains why.
func (n *node) rejectsChanges(why string) {
	n.t.Helper()
	eventually(n.t, formTime, n.name+" rejects changes", func() error {
		a, err := n.call(http.MethodPut, "/frontends/until-rejected", `{}`)
		if err != nil {
			return err
		}
		if a.status == http.StatusServiceUnavailable {
			if p := a.problem(n.t); p.Code == api.CodeNotReady && p.Outcome == api.OutcomeNotApplied && strings.Contains(p.Detail, why) {
				return nil
			}
		}
		return fmt.Errorf("PUT = %s", a)
	})
}

// reportsAbout waits until the node's GET /health has a finding with the given code about a member.
func (n *node) reportsAbout(code string, about *node) {
	n.t.Helper()
	eventually(n.t, formTime, n.name+" reports "+code, func() error {
		a, err := n.call(http.MethodGet, "/health", nil)
		if err != nil {
			return err
		}
		var health struct{ Findings []api.Finding }
		if err := json.Unmarshal(a.body, &health); err != nil {
			return err
		}
		if !slices.ContainsFunc(health.Findings, func(f api.Finding) bool { return f.Code == code && f.ID == about.name }) {
			return fmt.Errorf("GET /health = %s", a)
		}
		return nil
	})
}

func (d *smallDisk) remount(flags uintptr) {
	d.t.Helper()
	if err := syscall.Mount("", d.dir, "", syscall.MS_REMOUNT|flags, ""); err != nil {
		d.t.Fatal(err)
	}
}

// All nodes start, serve and stop on a read-only disk, and accept changes once it is writable.
func TestDisk_readOnly(t *testing.T) {
	t.Parallel()
	d, c := newSmallDisk(t), &cluster{t: t}
	for i := range 3 {
		name := fmt.Sprintf("n%d", i+1)
		n := c.add("--disk-reserve", "1MiB", "--access-log", filepath.Join(d.dir, name+".log"))
		n.dir = filepath.Join(d.dir, name)
	}
	c.start()
	backends := c.serve(2)
	for _, n := range c.nodes {
		n.term(formTime)
		write(t, filepath.Join(d.dir, n.name+".log"), "")
	}
	d.remount(syscall.MS_RDONLY)
	for _, n := range c.nodes {
		n.start()
	}
	for _, n := range c.nodes {
		n.rejectsChanges("read-only file system")
		c.nodes[0].reportsAbout("disk_failing", n)
	}
	c.nodes[2].term(formTime)
	c.nodes[2].start()
	c.reach(backends, c.nodes...)

	traffic := startLoad(t, "/", c.nodes...)
	d.remount(0)
	put(t, c.nodes[0], "writable", formTime)
	c.nodes[0].awaitFindings("disk_failing", 0)
	c.formed(c.nodes...)
	eventually(t, formTime, "the access log resumes", func() error {
		if b, err := os.ReadFile(filepath.Join(d.dir, "n1.log")); len(b) == 0 {
			return fmt.Errorf("it is empty (%v)", err)
		}
		return nil
	})
	traffic.stop()
	traffic.wantAtMost(t, 0, time.Time{}, c.nodes...)
	c.same()
}

// Nodes with a damaged log serve their saved view and do not vote.
func TestDisk_damagedLogs(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	backends := c.serve(2)
	for _, n := range c.nodes {
		n.term(formTime)
	}
	for _, n := range c.nodes[1:] {
		truncate(t, filepath.Join(n.dir, "raft", "raft.db"))
		write(t, filepath.Join(n.dir, "marks.json"), "")
		write(t, filepath.Join(n.dir, "peers.json"), "{")
	}
	for _, n := range c.nodes {
		n.start()
	}
	c.reach(backends, c.nodes...)
	for _, n := range c.nodes[1:] {
		n.rejectsChanges("lbnode rejoin")
		c.nodes[0].reportsAbout("log_damaged", n)
		n.must(200, http.MethodGet, "/snapshot", nil)
	}
	c.nodes[0].must(503, http.MethodPut, "/frontends/no-quorum", `{}`)
	for _, n := range c.nodes {
		n.must(200, http.MethodGet, "/readyz", nil)
		n.term(formTime)
	}
}
