package e2e

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
)

// clockVar is the environment variable that names a file with the process's wall clock offset in nanoseconds.
const clockVar = "LBNODE_E2E_CLOCK"

// shiftSource is added to package time. It memory-maps the offset file, so that a change affects the next clock
// reading.
const shiftSource = `package time

import (
	"sync/atomic"
	"syscall"
	"unsafe"
)

var wallShift = func() *int64 {
	name, _ := syscall.Getenv("` + clockVar + `")
	fd, err := syscall.Open(name, syscall.O_RDONLY, 0)
	if err != nil {
		panic("open " + name + ": " + err.Error())
	}
	b, err := syscall.Mmap(fd, 0, 8, syscall.PROT_READ, syscall.MAP_SHARED)
	if err != nil {
		panic("map " + name + ": " + err.Error())
	}
	return (*int64)(unsafe.Pointer(&b[0]))
}()

func shifted(sec int64, nsec int32) (int64, int32) {
	off := atomic.LoadInt64(wallShift)
	sec, off = sec+off/1e9, int64(nsec)+off%1e9
	switch {
	case off < 0:
		return sec - 1, int32(off + 1e9)
	case off >= 1e9:
		return sec + 1, int32(off - 1e9)
	}
	return sec, int32(off)
}
`

// buildWithClock builds an lbnode whose wall clock a test can set. The monotonic clock is unaffected, as on a real
// machine.
func buildWithClock(t *testing.T) string {
	t.Helper()
	root, err := exec.CommandContext(t.Context(), "go", "env", "GOROOT").Output()
	if err != nil {
		t.Fatal(err)
	}
	pkg, dir := filepath.Join(strings.TrimSpace(string(root)), "src", "time"), t.TempDir()
	source, err := os.ReadFile(filepath.Join(pkg, "time.go"))
	if err != nil {
		t.Fatal(err)
	}
	const now = "func Now() Time {\n\tsec, nsec, mono := runtimeNow()\n"
	patched := strings.Replace(string(source), now, now+"\tsec, nsec = shifted(sec, nsec)\n", 1)
	if patched == string(source) {
		t.Skip("time.Now of this Go is another one than this test knows")
	}
	replace := map[string]string{}
	for name, text := range map[string]string{"time.go": patched, "shift_e2e.go": shiftSource} {
		replace[filepath.Join(pkg, name)] = filepath.Join(dir, name)
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	overlay, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "overlay.json"), overlay, 0o644); err != nil {
		t.Fatal(err)
	}
	bin := filepath.Join(dir, "lbnode-clock")
	build := exec.CommandContext(t.Context(), "go", "build", "-trimpath", "-overlay", filepath.Join(dir, "overlay.json"), "-o", bin, "./cmd/lbnode")
	build.Dir, build.Env = "../..", append(os.Environ(), "CGO_ENABLED=0")
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("build with another clock: %v\n%s", err, out)
	}
	return bin
}

// setClock sets the offset of the node's wall clock from the real time.
func (n *node) setClock(off time.Duration) {
	n.t.Helper()
	f, err := os.OpenFile(n.dir+".clock", os.O_CREATE|os.O_WRONLY, 0o644)
	if err != nil {
		n.t.Fatal(err)
	}
	defer f.Close()
	// Write in place, because truncating the file would invalidate the process's mapping.
	if _, err := f.WriteAt(binary.NativeEndian.AppendUint64(nil, uint64(off)), 0); err != nil {
		n.t.Fatal(err)
	}
}

// newClockCluster starts three nodes whose clocks can be set.
func newClockCluster(t *testing.T) *cluster {
	t.Helper()
	binary := buildWithClock(t)
	c := &cluster{t: t}
	for range 3 {
		n := c.add()
		n.binary, n.env = binary, []string{clockVar + "=" + n.dir + ".clock"}
		n.setClock(0)
	}
	c.start()
	return c
}

// The wall clocks of the leader and a follower jump forward and backward by an hour and by a day, under traffic and
// writes.
func TestSoak_clockJumps(t *testing.T) {
	soakOnly(t)
	c := newClockCluster(t)
	c.serve(2)
	leader := c.leader()
	follower := c.except(leader)[0]
	leader.must(200, http.MethodPatch, "/settings", `{"fence_after":"5s"}`)
	c.everywhereFenced()
	// Creating the first token turns on authentication for every later call. The token is valid for two days.
	end := time.Now().Add(48 * time.Hour)
	var token api.TokenSecret
	leader.must(201, http.MethodPost, "/tokens", api.TokenInput{ID: "lasts", Role: "admin", ExpiresAt: &end}).decode(t, &token)
	for _, n := range c.nodes {
		n.client.Transport = withToken{n.client.Transport.(*http.Transport), token.Text} //nolint:forcetypeassert // set by newNode
	}
	c.everywhere("/tokens/lasts")
	follower.must(200, http.MethodPost, "/apply?confirm_within=2h", `{"pools":[{"id":"pending"}]}`)

	term := leader.raftTerm()
	traffic := startLoad(t, "/", c.nodes...)
	var written []string
	var worst time.Duration
	waiting, begun := 1, time.Now()
	for _, jumping := range []*node{follower, leader} {
		for _, off := range []time.Duration{time.Hour, -time.Hour, -24 * time.Hour, 24 * time.Hour, 0} {
			jumping.note("clock is off by " + off.String())
			jumping.setClock(off)
			if a := jumping.must(200, http.MethodGet, "/livez", nil); !showsClock(a, off) {
				t.Fatalf("%s says it is %s, want the right time and %s", jumping.name, a.header.Get("Date"), off)
			}
			for _, n := range c.nodes {
				id := fmt.Sprintf("clock-%d", len(written))
				written = append(written, id)
				worst = max(worst, put(t, n, id, formTime))
			}
			traffic.more(t, 250, c.nodes...)
			for _, n := range c.nodes {
				if now := n.raftTerm(); now != term {
					t.Errorf("%s off by %s: %s is in term %d, was in %d", jumping.name, off, n.name, now, term)
				}
			}
			// Only the leader's clock decides when a confirmation deadline has passed.
			if jumping == leader && off == 24*time.Hour {
				waiting = 0
			}
			eventually(t, formTime, fmt.Sprintf("%d changes wait for a confirmation", waiting), func() error {
				var pending []api.Pending
				if follower.read("/apply/pending?consistency=linearizable", &pending); len(pending) != waiting {
					return fmt.Errorf("%s is off by %s and %d wait", jumping.name, off, len(pending))
				}
				return nil
			})
		}
	}
	traffic.stop()
	traffic.wantAtMost(t, 0, time.Time{}, c.nodes...)

	var history []api.Change
	leader.read("/history?limit=1000&consistency=linearizable", &history)
	times := map[string]int{}
	for _, ch := range history {
		times[ch.Summary[strings.LastIndexByte(ch.Summary, ' ')+1:]]++
	}
	for _, id := range written {
		if times[id] != 1 {
			t.Errorf("the history has %s %d times, want once", id, times[id])
		}
	}
	c.same()
	t.Logf("ten jumps of a clock in %s: no election, no request failed, writes took %s at most", time.Since(begun).Round(time.Second), worst)
}

// The access log, the retained requests and the Date header follow the host's clock when it is set.
func TestSoak_logsFollowTheClock(t *testing.T) {
	soakOnly(t)
	log := filepath.Join(t.TempDir(), "access.log")
	n := newNode(t, "n1", "--access-log", log)
	n.binary = buildWithClock(t)
	n.env = []string{clockVar + "=" + n.dir + ".clock"}
	n.setClock(0)
	n.startAlone()
	for i, off := range []time.Duration{time.Hour, -2 * time.Hour} {
		n.setClock(off)
		path := fmt.Sprintf("/missing-%d", i)
		current := func(r api.Request) bool { return r.Path == path && (time.Until(r.Time)-off).Abs() < time.Minute }
		eventually(t, formTime, "the times are off by "+off.String(), func() error {
			if a, err := n.get(path); err != nil || !showsClock(a, off) {
				return fmt.Errorf("the Date header is %q (error %v)", a.header.Get("Date"), err)
			}
			var recent api.Requests
			n.read("/requests", &recent)
			if !slices.ContainsFunc(recent.Requests, current) {
				return errors.New("no retained request has that time")
			}
			text, err := os.ReadFile(log)
			for line := range bytes.Lines(text) {
				var r api.Request
				if json.Unmarshal(line, &r) == nil && current(r) {
					return nil
				}
			}
			return errors.Join(errors.New("no line of the access log has that time"), err)
		})
	}
}

// The three clocks drift for a minute: one runs at double speed, one at half speed, and one backward.
func TestSoak_clocksDrift(t *testing.T) {
	soakOnly(t)
	c := newClockCluster(t)
	c.serve(2)
	c.nodes[0].must(200, http.MethodPatch, "/settings", `{"fence_after":"5s"}`)
	c.everywhereFenced()
	_, seed := soakLength(t)
	clients := startSoak(t, c, seed)
	traffic := startLoad(t, "/", c.nodes...)
	term := c.leader().raftTerm()
	rates := []float64{1, -0.5, -2} // drift in seconds per second
	var worst time.Duration
	begun := time.Now()
	for i := 0; time.Since(begun) < time.Minute; i++ {
		for at, n := range c.nodes {
			n.setClock(time.Duration(rates[at] * float64(time.Since(begun))))
		}
		if i%10 == 0 {
			worst = max(worst, put(t, c.nodes[i/10%3], fmt.Sprintf("drift-%d", i), formTime))
		}
		if i%100 == 99 {
			clients.epoch.Add(1)
		}
		traffic.more(t, 1, c.nodes...)
	}
	for at, n := range c.nodes {
		if off := time.Duration(rates[at] * float64(time.Minute)); !showsClock(n.must(200, http.MethodGet, "/livez", nil), off) {
			t.Errorf("%s does not show a clock that is off by %s", n.name, off)
		}
		if now := n.raftTerm(); now != term {
			t.Errorf("%s is in term %d, was in %d: drifting clocks made an election", n.name, now, term)
		}
	}
	traffic.stop()
	traffic.wantAtMost(t, 0, time.Time{}, c.nodes...)
	clients.finish()
	c.same()
	t.Logf("a minute of drifting clocks: no election, no request failed, writes took %s at most", worst)
}

// showsClock reports whether the response's Date header comes from a clock with the offset off.
func showsClock(a answer, off time.Duration) bool {
	at, err := http.ParseTime(a.header.Get("Date"))
	return err == nil && (time.Until(at)-off).Abs() < 10*time.Second
}
