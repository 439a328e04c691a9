package cluster

import (
	"bytes"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/lbnode/lbnode/cluster/disk"
)

// File names in the data directory. They are part of the on-disk format.
const (
	formatFile   = "FORMAT"
	identityFile = "identity.json"
	lockFile     = "lock"
	reserveFile  = "reserve"
	raftDir      = "raft"
	boltFile     = "raft.db"
)

// usedDir returns the data directory of a stopped single-node cluster with log entries and a snapshot.
func usedDir(t *testing.T) (string, Config) {
	t.Helper()
	cfg := testConfig(t, "a")
	cfg.SnapshotThreshold, cfg.TrailingLogs, cfg.Timing.SnapshotInterval = 8, 8, 20*time.Millisecond
	m := start(t, cfg)
	m.waitJoined()
	for i := range 30 {
		m.propose(fmt.Sprintf("command number %d", i))
	}
	eventually(t, "there is a snapshot", func() bool { return lastSnapshot(m.raft.Load()) > 0 })
	must(t, m.Stop(t.Context()))
	return cfg.DataDir, cfg
}

// tree returns the contents of all files under dir, except the lock file.
func tree(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := make(map[string]string)
	must(t, filepath.WalkDir(dir, func(path string, e os.DirEntry, err error) error {
		if err != nil || e.IsDir() || e.Name() == lockFile {
			return err
		}
		b, err := os.ReadFile(path)
		files[path] = string(b)
		return err
	}))
	return files
}

func edit(t *testing.T, path string, change func([]byte) []byte) {
	t.Helper()
	b, err := os.ReadFile(path)
	must(t, err)
	must(t, os.WriteFile(path, change(b), 0o600))
}

func only(t *testing.T, pattern string) string {
	t.Helper()
	m, err := filepath.Glob(pattern)
	if err != nil || len(m) == 0 {
		t.Fatalf("Glob(%s) = %v, %v", pattern, m, err)
	}
	return m[len(m)-1]
}

func TestNew_badDirectory(t *testing.T) {
	t.Parallel()
	otherDir, _ := usedDir(t)
	for _, tc := range []struct {
		name   string
		damage func(t *testing.T, dir string, cfg *Config)
		kind   error
		says   []string
	}{
		{"cut in the middle", func(t *testing.T, dir string, _ *Config) {
			edit(t, filepath.Join(dir, "raft", "raft.db"), func(b []byte) []byte { return b[:len(bytes.TrimRight(b, "\x00"))/3] })
		}, ErrDamagedStore, []string{"raft.db", "aside", "--name"}},
		{"cut to less than the meta pages", func(t *testing.T, dir string, _ *Config) {
			edit(t, filepath.Join(dir, "raft", "raft.db"), func(b []byte) []byte { return b[:100] })
		}, ErrDamagedStore, []string{"raft.db", "meta page", "aside"}},
		{"emptied", func(t *testing.T, dir string, _ *Config) {
			edit(t, filepath.Join(dir, "raft", "raft.db"), func([]byte) []byte { return nil })
		}, ErrDamagedStore, []string{"raft.db", "missing or empty", "aside"}},
		{"log removed", func(t *testing.T, dir string, _ *Config) {
			must(t, os.Remove(filepath.Join(dir, "raft", "raft.db")))
		}, ErrDamagedStore, []string{"raft.db", "missing or empty", "aside"}},
		{"overwritten by zeros", func(t *testing.T, dir string, _ *Config) {
			edit(t, filepath.Join(dir, "raft", "raft.db"), func(b []byte) []byte { clear(b[8192:]); return b })
		}, ErrDamagedStore, []string{"raft.db", "page", "aside"}},
		{"a flipped bit in a command", func(t *testing.T, dir string, _ *Config) {
			edit(t, filepath.Join(dir, "raft", "raft.db"), func(b []byte) []byte {
				want := []byte("command number 29")
				for i := 0; ; {
					j := bytes.Index(b[i:], want)
					if j < 0 {
						return b
					}
					b[i+j+3] ^= 1 // corrupt every occurrence, since the file may also hold stale copies of the entry
					i += j + len(want)
				}
			})
		}, ErrDamagedStore, []string{"raft.db", "checksum", "aside"}},
		{"a flipped bit in the snapshot", func(t *testing.T, dir string, _ *Config) {
			edit(t, only(t, filepath.Join(dir, "raft", "snapshots", "*", "state.bin")), func(b []byte) []byte { b[len(b)/2] ^= 1; return b })
		}, ErrDamagedStore, []string{"snapshots", "CRC", "aside"}},
		{"a snapshot without its description", func(t *testing.T, dir string, _ *Config) {
			for _, f := range []string{only(t, filepath.Join(dir, "raft", "snapshots", "*", "meta.json"))} {
				must(t, os.Remove(f))
			}
		}, ErrDamagedStore, []string{"meta.json", "aside"}},
		{"snapshots removed", func(t *testing.T, dir string, _ *Config) {
			must(t, os.RemoveAll(filepath.Join(dir, "raft", "snapshots")))
		}, ErrDamagedStore, []string{"raft.db", "the log begins at entry", "aside"}},
		{"identity removed", func(t *testing.T, dir string, _ *Config) {
			must(t, os.Remove(filepath.Join(dir, identityFile)))
		}, ErrForeignStore, []string{identityFile, "restore it from a copy", "aside"}},
		{"identity garbled", func(t *testing.T, dir string, _ *Config) {
			edit(t, filepath.Join(dir, identityFile), func(b []byte) []byte { return b[:len(b)/2] })
		}, ErrDamagedStore, []string{identityFile, "restore it from a copy"}},
		{"identity of another cluster", func(t *testing.T, dir string, _ *Config) {
			b, err := os.ReadFile(filepath.Join(otherDir, identityFile))
			must(t, err)
			must(t, os.WriteFile(filepath.Join(dir, identityFile), b, 0o600))
		}, ErrForeignStore, []string{"raft.db belongs to cluster", identityFile, "the same data directory"}},
		{"identity of a new node", func(t *testing.T, dir string, _ *Config) {
			must(t, os.WriteFile(filepath.Join(dir, identityFile), []byte(`{"node_id":"a","phase":"new"}`), 0o600))
		}, ErrForeignStore, []string{"raft.db", identityFile}},
		{"another name", func(_ *testing.T, _ string, cfg *Config) { cfg.NodeID = "b" }, ErrForeignStore, []string{identityFile, `belongs to node "a", not to "b"`, "--name a", "--data-dir"}},
		{"a newer format", func(t *testing.T, dir string, _ *Config) {
			must(t, os.WriteFile(filepath.Join(dir, formatFile), []byte("lbnode-data 2\n"), 0o600))
		}, ErrForeignStore, []string{formatFile, "format 2", "newer lbnode"}},
		{"no format", func(t *testing.T, dir string, _ *Config) {
			must(t, os.Remove(filepath.Join(dir, formatFile)))
		}, ErrForeignStore, []string{formatFile, "aside"}},
		{"something else's format", func(t *testing.T, dir string, _ *Config) {
			must(t, os.WriteFile(filepath.Join(dir, formatFile), []byte("14\n"), 0o600))
		}, ErrForeignStore, []string{formatFile, "--data-dir"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			dir, cfg := usedDir(t)
			tc.damage(t, dir, &cfg)
			before := tree(t, dir)
			m, err := tryPrepare(t, cfg)
			// With a damaged log or snapshot, the node starts without Raft. All other problems prevent the start.
			if starts := tc.kind == ErrDamagedStore && !strings.HasPrefix(tc.name, "identity"); starts != (m != nil) {
				t.Fatalf("New = %v, want a node: %v", err, starts)
			}
			if m != nil {
				m.start()
				m.waitJoined()
				if _, sets := m.VoterSet(); m.raft.Load() != nil || fmt.Sprint(sets) != "[[a]]" {
					t.Errorf("Raft runs: %v, voters = %v; want no Raft and [[a]]", m.raft.Load() != nil, sets)
				}
				_, _, err = m.Propose(t.Context(), []byte("x"))
				wantError(t, err, ErrNoLeader)
				must(t, m.Stop(t.Context()))
			}
			wantError(t, err, tc.kind, tc.says...)
			if !strings.Contains(err.Error(), dir) {
				t.Errorf("error %q does not name the directory", err)
			}
			after := tree(t, dir)
			for path, b := range before {
				if after[path] != b {
					t.Errorf("%s was changed by the refusal", path)
				}
			}
			for path := range after {
				if _, ok := before[path]; !ok {
					t.Errorf("%s was made by the refusal", path)
				}
			}
		})
	}
}

func TestNew_directoryInUse(t *testing.T) {
	t.Parallel()
	m := single(t, "a")
	_, err := tryPrepare(t, m.cfg)
	wantError(t, err, ErrStoreInUse, "another process holds", m.cfg.DataDir, fmt.Sprint(os.Getpid()), "--data-dir")
	m.propose("undisturbed")
	must(t, m.Stop(t.Context()))
	if _, err := tryPrepare(t, m.cfg); err != nil {
		t.Errorf("after Stop: %v", err)
	}
}

// TestHelperProcess is the child process of TestNew_secondProcess.
func TestHelperProcess(t *testing.T) {
	dir := os.Getenv("CLUSTER_HELPER_DIR")
	if dir == "" {
		t.Skip("only as a helper of TestNew_secondProcess")
	}
	cfg := testConfig(t, "a")
	cfg.DataDir, cfg.FSM, cfg.Logger = dir, &listFSM{}, slog.New(slog.NewTextHandler(io.Discard, nil))
	_, err := New(cfg)
	fmt.Printf("RESULT %v\n", err)
}

func TestNew_secondProcess(t *testing.T) {
	t.Parallel()
	m := single(t, "a")
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^TestHelperProcess$")
	cmd.Env = append(os.Environ(), "CLUSTER_HELPER_DIR="+m.cfg.DataDir)
	out, err := cmd.CombinedOutput()
	if err != nil || !strings.Contains(string(out), "RESULT data directory in use: another process holds "+m.cfg.DataDir) {
		t.Errorf("second process: %v\n%s", err, out)
	}
	m.propose("undisturbed")
}

// faultyStore fails or hangs on demand.
type faultyStore struct {
	disk.Backend
	fault chan func() error // the next write runs this function
}

func (s *faultyStore) next() error {
	select {
	case f := <-s.fault:
		return f()
	default:
		return nil
	}
}

func (s *faultyStore) StoreLogs(logs []*raft.Log) error {
	if err := s.next(); err != nil {
		return err
	}
	return s.Backend.StoreLogs(logs)
}

// withFaults creates a node whose disk writes can be made to fail.
func withFaults(t *testing.T, cfg Config) (*member, chan func() error) {
	t.Helper()
	fault := make(chan func() error, 1)
	m := &member{t: t, cfg: cfg, fsm: &listFSM{}, log: &logBuffer{}}
	cfg.FSM, cfg.Logger = m.fsm, slog.New(slog.NewTextHandler(m.log, nil))
	n, err := newNode(cfg, func(s disk.Backend) disk.Backend { return &faultyStore{s, fault} })
	must(t, err)
	m.Node = n
	t.Cleanup(m.kill)
	return m, fault
}

func TestIdentity_hostName(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "")
	cfg.DataDir = t.TempDir()
	m := prepare(t, cfg)
	if want := m.dir.Identity().NodeID; want == "" || m.ID() != want {
		t.Errorf("ID = %q, want %q", m.ID(), want)
	}
}

// If the state machine rejects the newest snapshot, the node must not fall back to an older one, because the log may
// not reach back that far.
func TestStart_refusedSnapshot(t *testing.T) {
	t.Parallel()
	_, cfg := usedDir(t)
	m := start(t, cfg)
	m.waitJoined()
	eventually(t, "there are two snapshots", func() bool {
		m.propose("one more")
		list, err := m.store.Snapshots.List()
		must(t, err)
		return len(list) == 2
	})
	must(t, m.Stop(t.Context()))
	m = prepare(t, cfg)
	m.fsm.refuse = 1
	err := m.Start(t.Context())
	if err == nil || !strings.Contains(err.Error(), "written by a newer one") || len(m.fsm.list()) > 0 {
		t.Errorf("Start = %v with %d commands, want the reason of the refusal and none", err, len(m.fsm.list()))
	}
}
