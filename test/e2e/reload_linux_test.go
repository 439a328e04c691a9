package e2e

import (
	"crypto/tls"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/certtest"
	"github.com/lbnode/lbnode/test/testenv"
)

// settings holds the keys and values of a settings file.
type settings map[string]string

// fileNode is a node that takes all its settings from a file.
type fileNode struct {
	*node
	files string // directory for the settings file and the files that it refers to
	base  settings
	lbctl ctl
}

func startFileNode(t *testing.T, more settings) *fileNode {
	t.Helper()
	n := &fileNode{node: newNode(t, "n1"), files: t.TempDir()}
	n.base = settings{"name": n.name, "data-dir": n.dir, "api-addr": n.api, "proxy-addr": n.proxy, "cluster-addr": n.cluster}
	maps.Copy(n.base, more)
	n.lbctl = n.ctl(t)
	n.binary = n.write("start", fmt.Sprintf("#!/bin/sh\nexec %s --config %s\n", filepath.Join(binDir, "lbnode"), n.edit(nil)), 0o700)
	n.startAlone()
	return n
}

func (n *fileNode) write(name, text string, mode os.FileMode) (path string) {
	n.t.Helper()
	path = filepath.Join(n.files, name)
	if err := os.WriteFile(path, []byte(text), mode); err != nil {
		n.t.Fatal(err)
	}
	return path
}

// edit writes the settings file with the given changes to the base settings.
func (n *fileNode) edit(changes settings) (path string) {
	all := maps.Clone(n.base)
	maps.Copy(all, changes)
	var text strings.Builder
	for key, value := range all {
		fmt.Fprintf(&text, "%s: %q\n", key, value)
	}
	return n.write("config.yaml", text.String(), 0o600)
}

// reload runs lbctl node reload, which must start a new process, and returns lbctl's standard error.
func (n *fileNode) reload(code int) string {
	n.t.Helper()
	before := len(successorPID.FindAllString(n.log(), -1))
	_, stderr := n.lbctl.run(code, "node", "reload")
	n.adoptSuccessor(before)
	return stderr
}

// adoptSuccessor adopts the process that takes over after the given number of handovers.
func (n *node) adoptSuccessor(before int) {
	n.t.Helper()
	eventually(n.t, formTime, "a new process takes over", func() error {
		found := successorPID.FindAllStringSubmatch(n.log(), -1)
		if len(found) == before {
			return errors.New("the log names none")
		}
		pid, err := strconv.Atoi(found[before][1])
		n.adopt(pid)
		return err
	})
}

// finding waits until n reports the finding with the given code, and checks that its text matches a pattern. If the
// pattern is empty, it waits until the finding is gone.
func (n *node) finding(code, pattern string) {
	n.t.Helper()
	eventually(n.t, formTime, fmt.Sprintf("the finding %s matches %q", code, pattern), func() error {
		var h api.ServiceHealth
		n.must(http.StatusOK, http.MethodGet, "/health", nil).decode(n.t, &h)
		i := slices.IndexFunc(h.Findings, func(f api.Finding) bool { return f.Code == code })
		if i < 0 && pattern == "" || i >= 0 && pattern != "" && regexp.MustCompile(pattern).MatchString(h.Findings[i].Text) {
			return nil
		}
		return fmt.Errorf("the findings are %+v", h.Findings)
	})
}

// occupy listens on addr until the test ends.
func occupy(t *testing.T, addr string) net.Listener {
	t.Helper()
	ln, err := net.Listen("tcp", addr)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { ln.Close() })
	return ln
}

// A reload with a wrong setting fails with the reason, and the running process carries on.
func TestReload_wrongSettings(t *testing.T) {
	t.Parallel()
	n := startFileNode(t, settings{"cluster-key-file": keyFile(t)})
	n.alone().serve(1)
	ca := certtest.New(t, "sites")
	cert, key := ca.Leaf("a.example.org").Files(t, t.TempDir())
	_, otherKey := ca.Leaf("b.example.org").Files(t, t.TempDir())
	n.lbctl.run(0, "add", "certificate", "site", "--cert-file", cert, "--key-file", key)
	taken, junk, missing := occupy(t, "127.0.0.1:0").Addr().String(), n.write("junk", "junk\n", 0o600), filepath.Join(n.files, "no", "file")
	l, started := startLoad(t, "/", n.node), n.started(n.node)
	for _, tt := range []struct {
		changes settings
		want    string
	}{
		{settings{"acces-log": "stdout"}, `unknown key "acces-log"`},
		{settings{"access-log": missing}, "--access-log"},
		{settings{"access-log": "/proc/access.log"}, "--access-log"},
		{settings{"cluster-addr": "192.0.2.99:7946"}, "no interface on this host"},
		{settings{"cluster-addr": taken}, "--cluster-addr " + taken},
		{settings{"proxy-addr": taken}, "--proxy-addr " + taken},
		{settings{"proxy-addr": "192.0.2.99:8080"}, "no interface on this host"},
		{settings{"proxy-tls-addr": taken}, "--proxy-tls-addr " + taken},
		{settings{"api-addr": taken}, "--api-addr " + taken},
		{settings{"api-addr": "192.0.2.99:9080"}, "without tokens"},
		{settings{"bbb-addr": taken}, "--bbb-addr " + taken},
		{settings{"dns-addr": taken}, "--dns-addr " + taken},
		{settings{"data-dir": n.dir + "x"}, "this node's data is in " + n.dir},
		{settings{"name": "n2"}, "cannot be renamed"},
		{settings{"cluster-key-file": missing}, "--cluster-key-file"},
		{settings{"cluster-key-file": n.files}, "is a directory"},
		{settings{"cluster-key-file": junk}, "--cluster-key-file"},
		{settings{"cluster-key-file": keyFile(t)}, "encrypts certificate/site"},
		{settings{"cluster-key-file": ""}, "encrypts certificate/site"},
		{settings{"tls-cert-file": cert, "tls-key-file": otherKey}, "--tls-cert-file"},
		{settings{"api-tls-cert-file": cert, "api-tls-key-file": missing}, "--api-tls-key-file"},
		{settings{"api-tls-cert-file": cert, "api-tls-key-file": key, "api-client-ca-file": junk}, "--api-client-ca-file"},
		{settings{"api-token-file": junk}, "--api-token-file"},
		{settings{"vip-hook": missing}, "--vip-hook"},
		{settings{"recordings-dir": junk}, "--recordings-dir"},
	} {
		n.edit(tt.changes)
		if _, stderr := n.lbctl.run(4, "node", "reload"); !strings.Contains(stderr, tt.want) {
			t.Errorf("a reload with %v printed %q, want %q", tt.changes, stderr, tt.want)
		}
		if n.started(n.node) != started {
			t.Fatalf("a reload with %v replaced the process", tt.changes)
		}
	}
	l.more(t, 10, n.node)
	l.stop()
	l.wantAtMost(t, 0, time.Time{}, n.node)
}

// blockedClusterAddr returns a cluster address whose conflict cannot be seen while n has its port open.
func (n *fileNode) blockedClusterAddr() string {
	return occupy(n.t, "127.0.0.2:"+portText(n.cluster)).Addr().String()
}

// If a mistake shows only after the old process has released its resources, the node goes back to the settings and file
// contents that it had.
func TestReload_lateFailure(t *testing.T) {
	t.Parallel()
	ca, dir := certtest.New(t, "sites"), t.TempDir()
	cert, key := ca.Leaf("a.example.org").Files(t, dir)
	https, clusterKey := freeAddr(t), keyFile(t)
	n := startFileNode(t, settings{"proxy-tls-addr": https, "tls-cert-file": cert, "tls-key-file": key, "cluster-key-file": clusterKey})
	n.alone().serve(1)
	l := startLoad(t, "/", n.node)
	moved := dir + "-moved"
	if err := errors.Join(os.Rename(dir, moved), os.Rename(clusterKey, moved+"/cluster.key")); err != nil {
		t.Fatal(err)
	}
	n.base["tls-cert-file"], n.base["tls-key-file"], n.base["cluster-key-file"] = moved+cert[len(dir):], moved+key[len(dir):], moved+"/cluster.key"
	n.edit(settings{"cluster-addr": n.blockedClusterAddr()})
	for range 2 { // the second time, the running process is itself a fallback
		if stderr := n.reload(1); !strings.Contains(stderr, "address already in use") {
			t.Errorf("lbctl printed %q, want the reason", stderr)
		}
		n.finding("reload_failed", "address already in use")
		wantHandshake(t, https, ca, "a.example.org")
	}
	n.edit(nil)
	n.reload(0)
	n.finding("reload_failed", "")
	l.more(t, 10, n.node)
	l.stop()
	l.wantAtMost(t, 0, time.Time{}, n.node)
}

// A member keeps the key that its peers use, and lbctl also learns of a late failure through another node.
func TestReload_member(t *testing.T) {
	t.Parallel()
	key := keyFile(t)
	n := startFileNode(t, settings{"cluster-key-file": key})
	peer := newNode(t, "n2", "--cluster-key-file", key, "--join", n.cluster)
	peer.start()
	c := &cluster{t, []*node{n.node, peer}}
	c.formed(c.nodes...)
	remote := peer.ctl(t)
	n.edit(settings{"cluster-key-file": keyFile(t)})
	if _, stderr := remote.run(4, "node", "reload", "n1"); !strings.Contains(stderr, "which the other nodes use") {
		t.Errorf("a reload with another key printed %q", stderr)
	}
	n.edit(settings{"cluster-addr": n.blockedClusterAddr()})
	if _, stderr := remote.run(1, "node", "reload", "n1"); !strings.Contains(stderr, "address already in use") {
		t.Errorf("a reload that failed late printed %q", stderr)
	}
	n.adoptSuccessor(0)
	c.formed(c.nodes...)
}

// If the previous settings no longer work either, the old process keeps serving until the file has been corrected.
func TestReload_fallbackFails(t *testing.T) {
	t.Parallel()
	logs := t.TempDir()
	n := startFileNode(t, settings{"access-log": logs + "/access.log"})
	n.alone().serve(1)
	l := startLoad(t, "/", n.node)
	if err := os.RemoveAll(logs); err != nil {
		t.Fatal(err)
	}
	n.base["access-log"] = "off"
	n.edit(settings{"cluster-addr": n.blockedClusterAddr()})
	n.must(http.StatusAccepted, http.MethodPost, "/nodes/n1/upgrade", nil)
	n.logged(formTime, "no process can take over")
	l.more(t, 10, n.node)
	n.edit(nil)
	n.adoptSuccessor(0)
	eventually(t, formTime, "the node is ready", n.ready)
	l.stop()
	l.wantAtMost(t, 0, time.Time{}, n.node)
}

// A node does not release its data directory while the disk is stalled.
func TestReload_stalledDisk(t *testing.T) {
	t.Parallel()
	testenv.Program(t, "strace")
	if !canInject() {
		testenv.Missing(t, "needs root")
	}
	n := startFileNode(t, nil)
	release := n.inject("fsync:delay_enter=60000000")
	if _, stderr := n.lbctl.run(4, "node", "reload"); !strings.Contains(stderr, "when the disk has recovered") {
		t.Errorf("lbctl printed %q, want the stalled disk", stderr)
	}
	release()
	n.reload(0)
}

func TestReload_hangupReportsChanges(t *testing.T) {
	t.Parallel()
	n := startFileNode(t, nil)
	for pattern, changes := range map[string]settings{"settings file: max-streams$": {"max-streams": "50"}, "invalid settings file": {"max-streams": "many"}} {
		n.edit(changes)
		n.signal(syscall.SIGHUP)
		n.finding("settings_not_applied", pattern)
	}
	n.logged(formTime, "SIGHUP does not apply", "lbctl node reload n1")
	n.edit(nil)
	n.signal(syscall.SIGHUP)
	n.finding("settings_not_applied", "")
}

func wantHandshake(t *testing.T, addr string, ca *certtest.Authority, name string) {
	t.Helper()
	eventually(t, formTime, addr+" serves "+name, func() error {
		c, err := tls.Dial("tcp", addr, &tls.Config{RootCAs: ca.Pool(), ServerName: name, MinVersion: tls.VersionTLS12})
		if err != nil {
			return err
		}
		return c.Close()
	})
}

// A node without a cluster key gets one and a second node joins, as lbctl status advises. Both serve the certificate that
// was stored before, and the public default key no longer decrypts it.
func TestFirstKey(t *testing.T) {
	t.Parallel()
	for _, by := range []string{"reload", "restart"} {
		t.Run(by, func(t *testing.T) {
			t.Parallel()
			https, ca := freeAddr(t), certtest.New(t, "sites")
			n := startFileNode(t, settings{"proxy-tls-addr": https})
			cert, key := ca.Leaf("a.example.org").Files(t, t.TempDir())
			n.lbctl.run(0, "add", "certificate", "site", "--cert-file", cert, "--key-file", key)
			var h api.ServiceHealth
			n.must(http.StatusOK, http.MethodGet, "/health", nil).decode(t, &h)
			clusterKey := keyFile(t)
			fill := strings.NewReplacer("THIS_HOST_IP", "127.0.0.2", "NEW_HOST_IP", "127.0.0.3", "cluster.key", clusterKey)
			changes := settings{}
			for _, m := range regexp.MustCompile(`--([a-z-]+) (\S+)`).FindAllStringSubmatch(fill.Replace(h.Join.Text), -1) {
				changes[m[1]] = m[2]
			}
			if n.edit(changes); by == "reload" {
				n.reload(0)
			} else {
				n.term(formTime)
				n.start()
			}
			wantHandshake(t, https, ca, "a.example.org")
			n.logged(formTime, "re-encrypted a secret", "id=site")

			second, secondHTTPS := newNode(t, "n2", strings.Fields(fill.Replace(h.Join.Command))[1:]...), freeAddr(t)
			second.binary = n.write("second", fmt.Sprintf("#!/bin/sh\nexec %s --name n2 --data-dir %s --api-addr %s --proxy-addr %s --proxy-tls-addr %s %s\n",
				filepath.Join(binDir, "lbnode"), second.dir, second.api, second.proxy, secondHTTPS, strings.Join(second.flags, " ")), 0o700)
			second.start()
			eventually(t, formTime, "the second node is ready", second.ready)
			wantHandshake(t, secondHTTPS, ca, "a.example.org")
			second.must(2, http.MethodPut, "/pools/web", quickPool("web"))
		})
	}
}
