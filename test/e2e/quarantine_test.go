package e2e

import (
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/fsm"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/released"
)

// diverge deletes a backend from the state on a stopped node's disk, without a log entry.
func (n *node) diverge(backend string) {
	n.t.Helper()
	file := fsm.ViewFile{Path: n.viewFile()}
	v, err := file.Load()
	if err != nil {
		n.t.Fatal(err)
	}
	v, res := state.Apply(v, v.Index, v.Term, state.Command{Type: state.TypeTxn, Ops: []state.Op{{Verb: state.VerbDelete, Kind: state.KindBackend, ID: backend, Force: true}}})
	if res.Refusal != nil {
		n.t.Fatal(res.Refusal)
	}
	if err := file.Save(v); err != nil {
		n.t.Fatal(err)
	}
}

// rejoinWith runs a command that lbctl status printed, with the node's usual flags, until done reports success.
func (n *node) rejoinWith(command string, done func() error) {
	n.t.Helper()
	usual := n.args()
	cmd := exec.Command(usual[0], append(strings.Fields(command)[1:], usual[1:]...)...)
	cmd.Env, cmd.SysProcAttr = []string{"LBNODE_DISK_RESERVE=1MiB", "LBNODE_DRAIN_DELAY=0s", "LBNODE_VIP=off"}, childAttr()
	var out strings.Builder
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		n.t.Fatal(err)
	}
	if err := errors.Join(poll(2*formTime, done), cmd.Process.Signal(syscall.SIGTERM), cmd.Wait()); err != nil {
		n.t.Fatalf("%s: %v\n%s", command, err, &out)
	}
}

// A leader whose state has diverged steps down and rejects requests that depend on that state, even after a restart.
// Its proxy keeps serving, and the command printed by lbctl status repairs it.
func TestQuarantine(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	backends, odd, sound := c.serve(1), c.nodes[2], c.nodes[0]
	odd.must(http.StatusCreated, "POST", "/backends", map[string]any{"id": "lost", "address": "127.0.0.1:9", "pool": "spare", "admin_state": "stopped"})
	odd.term(formTime)
	odd.diverge("lost")
	odd.start()
	c.formed(c.nodes...)
	sound.must(http.StatusOK, "POST", "/cluster/transfer-leader", api.TransferInput{To: odd.name})
	eventually(t, 4*formTime, "n3 is quarantined and another node leads", func() error {
		st, err := sound.status()
		if err != nil || st.Leader == nil || st.Leader.ID == odd.name || st.StateCheck == nil || len(st.StateCheck.Different) != 1 || !st.StateCheck.Different[0].Quarantined {
			return errors.Join(fmt.Errorf("status %+v, comparison %+v", st, st.StateCheck), err)
		}
		return nil
	})

	odd.kill()
	backups := t.TempDir()
	odd.flags = append(odd.flags, "--backup-dir", backups)
	odd.start()
	c.formed(c.nodes...)
	c.reach(backends, odd)
	for _, path := range []string{"/backends?consistency=linearizable", "/backends?consistency=leader", "/backends?min_index=1", "/snapshot"} {
		odd.must(http.StatusServiceUnavailable, "GET", path, nil)
	}
	odd.must(http.StatusServiceUnavailable, "POST", "/pools", map[string]any{"id": "refused"})
	odd.must(http.StatusNotFound, "GET", "/backends/lost", nil)
	odd.logged(formTime, "backup could not be written", "quarantined")
	if files, err := os.ReadDir(backups); err != nil || len(files) > 0 {
		t.Errorf("backups of the quarantined node: %v, %v", files, err)
	}

	lbctl := ctl{t: t, env: []string{"LBCTL_API=" + odd.api + "," + sound.api}}
	lbctl.run(0, "--consistency", "linearizable", "show", "backend", "lost") // lbctl falls back from the quarantined node to the next one
	status, _ := lbctl.run(0, "status")
	command := regexp.MustCompile("stop lbnode on n3, then run `(lbnode rejoin .*?)` on n3").FindStringSubmatch(status)
	if command == nil {
		t.Fatalf("lbctl status has no repair command:\n%s", status)
	}

	odd.term(formTime)
	odd.rejoinWith(command[1], func() error {
		st, err := sound.status()
		if err != nil || fmt.Sprint(st.Voters) != "[n1 n2 n3-r2]" {
			return errors.Join(fmt.Errorf("voters %v", st.Voters), err)
		}
		return nil
	})
	odd.name = "n3-r2"
	odd.start()
	c.formed(c.nodes...)
	odd.must(http.StatusOK, "GET", "/backends/lost?consistency=linearizable", nil)
	c.same()
	if status, _ := lbctl.run(0, "status"); strings.Contains(status, "rejoin") {
		t.Errorf("lbctl status after the repair:\n%s", status)
	}
}

// After an upgrade, one node has the state that an older release computed, while a node that joins later replays the
// log with the current code. Their state digests must be equal, or a healthy node would be quarantined.
func TestQuarantine_notAfterUpgrade(t *testing.T) {
	t.Parallel()
	for release, dir := range released.Dirs(t) {
		work := t.TempDir()
		unzipTar(t, filepath.Join(dir, "data.tar.gz"), work)
		stored, err := fsm.ViewFile{Path: filepath.Join(work, "data", "view.snap")}.Load()
		if err != nil || stored.Index == 0 {
			t.Fatalf("%s has no state: %v", release, err)
		}
		replayed := replay(t, filepath.Join(work, "data", "raft"), stored.Index)
		if state.Digest(stored) != state.Digest(replayed) {
			t.Errorf("%s (-stored +replayed):\n%s", release, cmp.Diff(snapshotLines(t, stored), snapshotLines(t, replayed)))
		}
	}
}

// replay restores the snapshot in a Raft directory, and applies the log up to an index.
func replay(t *testing.T, dir string, last uint64) *state.View {
	t.Helper()
	store, err := raftboltdb.NewBoltStore(filepath.Join(dir, "raft.db"))
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	machine := fsm.NewFSM(fsm.Config{Logger: slog.New(slog.DiscardHandler), Fatal: func(err error) { t.Fatal(err) }})
	snapshots, err := filepath.Glob(filepath.Join(dir, "snapshots", "*", "state.bin"))
	if err != nil || len(snapshots) != 1 {
		t.Fatalf("snapshots: %v, %v, want one", snapshots, err)
	}
	snapshot, err := fsm.ViewFile{Path: snapshots[0]}.Load()
	if err != nil || snapshot.Index >= last {
		t.Fatalf("no log entries follow the snapshot: %v", err)
	}
	machine.Seed(snapshot)
	for index := snapshot.Index + 1; index <= last; index++ {
		var entry raft.Log
		if err := store.GetLog(index, &entry); err != nil {
			t.Fatalf("entry %d: %v", index, err)
		}
		machine.Apply(&entry)
	}
	return machine.View()
}
