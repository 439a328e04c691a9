package cluster

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/testenv"
)

// crashConfig returns the configuration of a node that constantly takes and receives snapshots.
func crashConfig(t *testing.T, id, dir string) Config {
	cfg := testConfig(t, id)
	cfg.DataDir = dir
	cfg.SnapshotThreshold, cfg.TrailingLogs, cfg.Timing.SnapshotInterval = 8, 4, 10*time.Millisecond
	return cfg
}

// TestCrashingProcess is the child process of TestSnapshot_killed. It runs a member until it is killed.
func TestCrashingProcess(t *testing.T) {
	dir, leader := os.Getenv("CRASH_DIR"), os.Getenv("CRASH_JOIN")
	if dir == "" {
		t.Skip("is run by TestSnapshot_killed")
	}
	cfg := crashConfig(t, "b", dir)
	cfg.Join, cfg.NonVoter = []string{leader}, true
	b := start(t, cfg)
	b.waitJoined()
	fmt.Println("joined")
	t.Fatal(<-b.Failed())
}

// TestSnapshot_killed repeatedly kills a member while it writes, receives or restores snapshots. The member must always
// restart from its disk and reach the same state.
func TestSnapshot_killed(t *testing.T) {
	t.Parallel()
	a := start(t, crashConfig(t, "a", filepath.Join(t.TempDir(), "a")))
	a.waitJoined()
	dir := filepath.Join(t.TempDir(), "b")
	writes := 0
	for life := range 8 {
		cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestCrashingProcess$")
		cmd.Env = append(os.Environ(), "CRASH_DIR="+dir, "CRASH_JOIN="+a.Advertise())
		out, err := cmd.StdoutPipe()
		must(t, err)
		must(t, cmd.Start())
		said := make([]byte, len("joined"))
		if _, err := io.ReadFull(out, said); err != nil || string(said) != "joined" {
			rest, _ := io.ReadAll(out)
			_ = cmd.Wait()
			t.Fatalf("life %d began with %q, %v\n%s", life, said, err, rest)
		}
		for range 20 + 7*life { // vary the point at which the process is killed
			a.propose(fmt.Sprint("write ", writes))
			writes++
		}
		must(t, cmd.Process.Kill())
		_ = cmd.Wait()
		for range 20 { // enough writes that the member needs a snapshot to catch up
			a.propose(fmt.Sprint("write ", writes))
			writes++
		}
	}
	cfg := crashConfig(t, "b", dir)
	cfg.NonVoter, cfg.Join = true, []string{a.Advertise()}
	b := start(t, cfg)
	b.waitJoined()
	a.propose("last")
	sameState(t, []*member{a, b})
	eventually(t, "there is a snapshot", func() bool { return lastSnapshot(b.raft.Load()) > 0 })
}

// TestDelay delays every message by 100 ms in each direction. That latency must not cause elections.
func TestDelay(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	wires := newFaultNet()
	wires.lag = 100 * time.Millisecond
	all := wires.three(t)
	eventually(t, "twelve writes by one leader", func() bool { // retry, because a busy machine can still cause an election
		term := leaderOf(t, all).raft.Load().CurrentTerm()
		for i := range 12 {
			all[i%3].propose(fmt.Sprint(i))
		}
		return leaderOf(t, all).raft.Load().CurrentTerm() == term
	})
	sameState(t, all)
}
