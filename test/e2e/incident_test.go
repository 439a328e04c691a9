package e2e

import (
	"archive/zip"
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A block applies on every node and outlasts the quorum, without which lbctl debug still writes an archive.
func TestIncident(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.serve(1)
	n, lbctl := c.nodes[0], ctl{t: t}
	run := func(want int, args ...string) string {
		t.Helper()
		stdout, stderr := lbctl.run(want, append([]string{"--api", n.api}, args...)...)
		return stdout + stderr
	}
	says := func(got string, words ...string) {
		t.Helper()
		if !containsAll(got, words) {
			t.Errorf("got %q, want %q in it", got, words)
		}
	}
	serves := func(want int) {
		t.Helper()
		for _, n := range c.alive() {
			eventually(t, formTime, fmt.Sprint(n.name, " responds with ", want), func() error {
				a, err := exchange(http.DefaultClient, http.MethodGet, "http://"+n.proxy+"/", nil)
				if err == nil && a.status != want {
					err = fmt.Errorf("got %s", a)
				}
				return err
			})
		}
	}
	run(0, "block", "127.0.0.0/8", "--note", "a test")
	serves(http.StatusForbidden)
	says(run(0, "show", "blocks"), "127.0.0.0/8", "a test")
	says(run(0, "show", "requests"), "blocked")
	says(run(0, "explain", "/"), "403", "a test", "lbctl unblock 127.0.0.0/8")
	says(run(1, "unblock", "127.0.0.1"), "still blocked")
	run(0, "unblock", "127.0.0.0/8")
	says(run(0, "unblock", "127.0.0.0/8"), "not blocked")
	serves(http.StatusOK)

	run(0, "block", "127.0.0.0/8")
	debug := func(name string) (output string, read func(string) string) {
		t.Helper()
		path := filepath.Join(t.TempDir(), name)
		output = run(0, "debug", path, "--cpu-seconds", "1")
		if info, err := os.Stat(path); err != nil || info.Mode().Perm() != 0o600 {
			t.Fatalf("the archive is %v, %v; want mode 0600", info, err)
		}
		z, err := zip.OpenReader(path)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = z.Close() })
		return output, func(name string) string {
			t.Helper()
			data, err := fs.ReadFile(z, "lbnode-debug/"+name)
			if err != nil {
				t.Error(err)
			}
			return string(data)
		}
	}
	output, read := debug("all.zip")
	says(output, "3 nodes")
	for _, n := range c.nodes {
		says(read("versions.txt"), "node "+n.name)
		says(read("nodes/"+n.name+"/settings.txt"), n.api)
		says(read("nodes/"+n.name+"/lbnode.log"), "INFO")
		says(read("nodes/"+n.name+"/goroutines.txt"), "followViews")
		for _, profile := range []string{"heap", "cpu"} {
			if !strings.HasPrefix(read("nodes/"+n.name+"/"+profile+".pprof"), "\x1f\x8b") {
				t.Errorf("the %s profile of %s is not compressed data", profile, n.name)
			}
		}
	}

	c.nodes[1].kill()
	c.nodes[2].kill()
	output, read = debug("alone.zip")
	says(output, "1 node", c.nodes[1].name, c.nodes[2].name)
	says(read("missing.txt"), c.nodes[1].name, c.nodes[2].name)
	says(read("config.json"), `"backends"`)
	says(read("status.json"), `"findings"`)
	serves(http.StatusForbidden)
}
