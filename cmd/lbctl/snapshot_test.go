package main

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lbnode/lbnode/httpapi/apitest"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/state/backup"
)

func TestSnapshot_saveInspectRestore(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	file := filepath.Join(t.TempDir(), "b.lbbackup")
	w.must("lbctl add backend 10.0.0.1:80 --id a --weight 3")
	w.must("lbctl set frontend f -j '{\"key\":\"f\",\"secret\":\"hush-hush\"}'")
	got := w.must("lbctl snapshot save " + file)
	if !strings.Contains(got.stdout, "saved "+file+": index ") || !strings.Contains(got.stdout, "3 objects") || !strings.Contains(got.stdout, "sha256 ") {
		t.Errorf("save prints %q", got.stdout)
	}
	if st, err := os.Stat(file); err != nil || st.Mode().Perm() != 0o600 {
		t.Errorf("mode %v, %v", st.Mode(), err)
	}
	again := w.line("lbctl snapshot save " + file)
	if again.code != exitOther || !strings.Contains(again.stderr, "--force") {
		t.Errorf("a second save: exit %d %q, want a refusal that names --force", again.code, again.stderr)
	}
	w.must("lbctl snapshot save --force " + file)

	got = w.must("lbctl snapshot inspect " + file)
	for _, want := range []string{"Cluster:", "backend:", "frontend:", "public lab key", "(verified)"} {
		if !strings.Contains(got.stdout, want) {
			t.Errorf("inspect prints %q, want %q in it", got.stdout, want)
		}
	}
	if strings.Contains(got.stdout, "hush") {
		t.Error("inspect shows a secret")
	}
	if same := w.line("lbctl snapshot restore " + file); same.code != exitUnchanged || !strings.Contains(same.stdout, "no changes") {
		t.Errorf("restore of what is there: exit %d %q %q", same.code, same.stdout, same.stderr)
	}
	w.must("lbctl delete backend --force a")
	w.stdin = "n\n"
	no := w.line("lbctl snapshot restore " + file)
	if no.code != exitOther || !strings.Contains(no.stdout, "+ backend a") || !strings.Contains(no.stderr, "nothing was changed") || w.line("lbctl show backend a").code != exitNotFound {
		t.Errorf("restore without a yes: exit %d %q %q", no.code, no.stdout, no.stderr)
	}
	if dry := w.must("lbctl snapshot restore --dry " + file); !strings.Contains(dry.stdout, "plan: 1 created, 0 updated, 0 deleted; nothing was changed") {
		t.Errorf("restore --dry prints %q", dry.stdout)
	}
	w.stdin = "y\n"
	if yes := w.must("lbctl snapshot restore " + file); !strings.Contains(yes.stdout, "restored: 1 created, 0 updated, 0 deleted as change") {
		t.Errorf("restore prints %q", yes.stdout)
	}
	w.must("lbctl show backend a")
	if js := w.line("lbctl snapshot restore --yes -o json " + file); js.code != exitUnchanged || !strings.Contains(js.stdout, `"applied": false`) {
		t.Errorf("restore -o json: exit %d %q", js.code, js.stdout)
	}
	if h := w.must("lbctl history"); !strings.Contains(h.stdout, "restore of the backup of 2026-05-04T10:00:00Z") {
		t.Errorf("history: %q", h.stdout)
	}
}

// The node decides whether it can restore a backup in a format that lbctl does not know.
func TestSnapshot_futureBackup(t *testing.T) {
	t.Parallel()
	for _, version := range []string{`"version":9,"compression":"none"`, `"version":2,"protocol":99`} {
		lines := `{"format":"lbnode-backup",` + version + `,"lbnode":"9.0.0","cluster_id":"c","index":5}` + "\n" +
			`{"kind":"pool","spec":{"id":"p","colour":"red"}}` + "\n" + `{"kind":"tunnel","spec":{"id":"t"}}` + "\n" + `{"notes":[]}` + "\n"
		future := fmt.Sprintf("%s{\"end\":{\"objects\":3,\"sha256\":\"%x\"}}\n", lines, sha256.Sum256([]byte(lines)))
		var restores atomic.Int32
		node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if body, _ := io.ReadAll(r.Body); string(body) != future {
				t.Errorf("%s %s has the body %q, want the file", r.Method, r.URL, body)
			}
			restores.Add(1)
			w.Header().Set("Content-Type", "application/json")
			fmt.Fprint(w, `{"applied":true,"index":7,"objects":[{"kind":"tunnel","id":"t","effect":"created"}]}`)
		}))
		defer node.Close()
		w := newWorld(t)
		run := func(command, text string) outcome {
			t.Helper()
			file := filepath.Join(t.TempDir(), "future.lbbackup")
			if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			return w.line("lbctl snapshot " + command + " " + file)
		}
		if got := run("inspect", future); got.code != exitDone || !strings.Contains(got.stdout, "tunnel:") || !strings.Contains(got.stderr, "only its checksum") {
			t.Errorf("inspect = %+v", got)
		}
		restore := "restore --yes --api " + node.URL
		if got := run(restore, future); got.code != exitDone || !strings.Contains(got.stdout, "restored: 1 created") {
			t.Errorf("restore on a newer node = %+v", got)
		}
		if got := run("restore --yes", future); got.code != exitInvalid || !strings.Contains(got.stderr, "upgrade first") {
			t.Errorf("restore on this version = %+v", got)
		}
		if got := run(restore+" --key-file old.key", future); got.code != exitInvalid || !strings.Contains(got.stderr, "the lbctl of that version") {
			t.Errorf("restore with a key = %+v", got)
		}
		for _, damaged := range []string{lines, future[:len(future)-9], strings.Replace(future, "red", "rod", 1)} {
			for _, command := range []string{"inspect", restore} {
				if got := run(command, damaged); got.code != exitInvalid || !strings.Contains(got.stderr, "damaged") {
					t.Errorf("%s of a damaged file = %+v", command, got)
				}
			}
		}
		if n := restores.Load(); n != 2 {
			t.Errorf("the newer node got %d requests, want a plan and a restore", n)
		}
	}
}

// TestSnapshot_restoreTakesLong checks that a restore succeeds even if it exceeds the usual request timeout because of
// a large backup, a 400 kbit/s link, a slow cluster and a late confirmation.
func TestSnapshot_restoreTakesLong(t *testing.T) {
	t.Parallel()
	inBubble(t, func(t *testing.T, w *world) {
		long := map[string]string{}
		for i := range 100 {
			long[fmt.Sprintf("meta_%d", i)] = strings.Repeat("x", 8000)
		}
		for i := range 2 {
			value, err := json.Marshal(map[string]any{"bbb": map[string]any{"create_default": long}})
			if err != nil {
				t.Fatal(err)
			}
			op := state.Op{Verb: state.VerbPut, Kind: state.KindFrontend, ID: fmt.Sprintf("f%d", i), Value: value}
			if _, err := w.store.Do(t.Context(), state.Command{Type: state.TypeTxn, Ops: []state.Op{op}}); err != nil {
				t.Fatal(err)
			}
		}
		file := filepath.Join(t.TempDir(), "b.lbbackup")
		w.must("lbctl snapshot save " + file)
		w.must("lbctl delete frontend f0")
		w.srv.Listener.(*wire).rate = 50_000
		w.store.Fail(apitest.Failure{Takes: 12 * time.Second})

		a, stdout, stderr := w.app()
		r, answer := io.Pipe()
		a.stdin = r
		go func() {
			time.Sleep(time.Hour) // advances the fake clock of synctest
			fmt.Fprintln(answer, "yes")
		}()
		begun := time.Now()
		if code := a.run(t.Context(), []string{"snapshot", "restore", file}); code != 0 || !strings.Contains(stdout.String(), "restored: 1 created") {
			t.Errorf("after %s: exit %d\n%s%s", time.Since(begun), code, stdout, stderr)
		}
		if took := time.Since(begun) - time.Hour; took < 40*time.Second {
			t.Errorf("it took %s: too little to show anything", took)
		}
		w.must("lbctl delete frontend f0")
		if got := w.line("lbctl snapshot restore --yes --timeout 40s " + file); got.code != exitUnknown {
			t.Errorf("with a --timeout of its own: exit %d, want %d\n%s", got.code, exitUnknown, got.stderr)
		}
	})
}

func TestSnapshot_damagedFile(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	file := filepath.Join(t.TempDir(), "b.lbbackup")
	w.must("lbctl add backend 10.0.0.1:80 --id a")
	w.must("lbctl snapshot save " + file)
	raw, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, bytes.Replace(raw, []byte("10.0.0.1"), []byte("10.0.0.2"), 1), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, line := range []string{"lbctl snapshot inspect ", "lbctl snapshot restore --yes "} {
		if got := w.line(line + file); got.code != exitInvalid || !strings.Contains(got.stderr, "line 4") || !strings.Contains(got.stderr, "checksum") {
			t.Errorf("%s: exit %d %q, want 8 and where it is damaged", line, got.code, got.stderr)
		}
	}
}

// TestSnapshot_elsewhere restores a backup that another cluster created and encrypted with a different key.
func TestSnapshot_elsewhere(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	dir := t.TempDir()
	file, key := filepath.Join(dir, "b.lbbackup"), filepath.Join(dir, "key")
	w.must("lbctl set frontend f -j '{\"key\":\"f\",\"secret\":\"hush-hush\"}'")
	keyring, _ := (&apitest.Backups{Keys: []byte{7}}).Box()
	var raw bytes.Buffer
	if err := backup.Write(&raw, backup.Header{Node: "n1"}, w.store.View().Renamed("another"), keyring); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(file, raw.Bytes(), 0o600); err != nil {
		t.Fatal(err)
	}
	w.must("lbctl set frontend f -j '{\"secret\":\"another\"}'")
	if got := w.line("lbctl snapshot restore --yes " + file); got.code != exitConflict || !strings.Contains(got.stderr, "--other-cluster") {
		t.Errorf("another cluster's: exit %d %q", got.code, got.stderr)
	}
	if got := w.line("lbctl snapshot restore --yes --other-cluster " + file); got.code != exitInvalid || !strings.Contains(got.stderr, "--key-file") {
		t.Errorf("another key: exit %d %q", got.code, got.stderr)
	}
	if err := os.WriteFile(key, []byte("BwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwcHBwc=\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	w.must("lbctl snapshot restore --yes --other-cluster --key-file " + key + " " + file)
	if f, _ := w.store.View().Frontend("f"); f.Secret != "hush-hush" {
		t.Errorf("the secret is %q", f.Secret)
	}
}

func TestSnapshot_askEndsWithTheCommand(t *testing.T) {
	t.Parallel()
	a, _, _ := newWorld(t).app()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := a.ask(ctx, "sure?"); err == nil {
		t.Error("ask took a cancelled command for a yes")
	}
}

func TestSnapshot_keepsSettledGuards(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.stdin = `sites: {a.test: {backends: "h:1", https: false, paths: {/api: {rate_limit: {requests_per_second: 1}}, /api/a: {retries: 1}}}}`
	w.must("lbctl apply -f -")
	file := filepath.Join(t.TempDir(), "b.lbbackup")
	w.must("lbctl snapshot save " + file)
	other := newWorld(t)
	other.must("lbctl snapshot restore --other-cluster --yes " + file)
	if r, ok := other.store.View().Route("site-a.test_api.a"); !ok || strings.Join(r.Settled, " ") != "rate_limit" {
		t.Errorf("the restored path does not share its limit: %+v", r)
	}
}
