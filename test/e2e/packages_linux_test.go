package e2e

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/testenv"
)

var debianFlag = flag.String("e2e.debian", "", "tar of a clean Debian, for the test of packages; without it mmdebstrap makes one")

// jail is a chroot with a loopback-only network namespace.
type jail struct {
	t           *testing.T
	root, netns string
	env         []string // the node's environment
}

func newJail(t *testing.T) *jail {
	t.Helper()
	j := &jail{t: t, root: t.TempDir(), netns: newNetnsName(t)}
	addNetns(t, j.netns)
	// Allow unprivileged users to bind low ports, in place of the CAP_NET_BIND_SERVICE that the systemd unit grants.
	setSysctl(t, j.netns, "ip_unprivileged_port_start", "0")
	return j
}

// command returns a command that runs inside the jail as user.
func (j *jail) command(user string, args ...string) *exec.Cmd {
	enter := `mkdir -p "$0/proc" && mount -t proc proc "$0/proc" && user=$1 && shift && exec timeout 10m chroot --userspec="$user" "$0" "$@"`
	cmd := commandIn(j.t.Context(), j.netns, append([]string{"unshare", "-m", "sh", "-c", enter, j.root, user}, args...)...)
	cmd.Env = []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "DEBIAN_FRONTEND=noninteractive", "LBNODE_VIP=off", "LBNODE_DISK_RESERVE=1MiB", "LBNODE_DRAIN_DELAY=0s"}
	return cmd
}

func (j *jail) try(args ...string) (string, error) {
	out, err := j.command("0:0", args...).CombinedOutput()
	return string(out), err
}

// run runs a command inside the jail as root.
func (j *jail) run(args ...string) string {
	j.t.Helper()
	out, err := j.try(args...)
	if err != nil {
		j.t.Fatalf("%v: %v\n%s", args, err, out)
	}
	return out
}

// serve starts a node inside the jail and waits until lbctl reports it healthy. The node runs until stop is called.
func (j *jail) serve(user string, args ...string) (stop func()) {
	j.t.Helper()
	var log bytes.Buffer
	cmd := j.command(user, args...)
	cmd.Env = append(cmd.Env, j.env...)
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = &log, &log, childAttr()
	if err := cmd.Start(); err != nil {
		j.t.Fatal(err)
	}
	exited := make(chan error, 1)
	go func() { exited <- cmd.Wait() }()
	err := poll(formTime, func() error {
		select {
		case err := <-exited:
			exited <- err
			return fmt.Errorf("the node has ended: %w", err)
		default:
		}
		out, err := j.try("/usr/bin/lbctl", "status")
		if err == nil && !strings.Contains(out, ": 1 of 1 voter alive") {
			err = errors.New(out)
		}
		return err
	})
	stop = func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		select {
		case err := <-exited:
			if err != nil {
				j.t.Errorf("the node ended with %v\n%s", err, log.String())
			}
		case <-time.After(formTime):
			_ = cmd.Process.Kill()
			<-exited
			j.t.Errorf("the node did not stop\n%s", log.String())
		}
	}
	if err != nil {
		stop()
		j.t.Fatalf("%v: %v\n%s", args, err, log.String())
	}
	return stop
}

// has checks that the files exist, or that they are absent if want is false.
func (j *jail) has(want bool, files ...string) {
	j.t.Helper()
	for _, f := range files {
		if _, err := os.Lstat(filepath.Join(j.root, f)); (err == nil) != want {
			j.t.Errorf("%s: %v, want it there: %t", f, err, want)
		}
	}
}

// built returns the path of an artifact built by `make packages`.
func built(t *testing.T, pattern string) string {
	t.Helper()
	found, err := filepath.Glob(filepath.Join("../../dist", strings.ReplaceAll(pattern, "ARCH", runtime.GOARCH)))
	if err != nil || len(found) != 1 {
		testenv.Missingf(t, "needs the packages: make packages (there are %q)", found)
	}
	return found[0]
}

// debian installs a clean Debian in the jail, using the host's release.
func (j *jail) debian() {
	j.t.Helper()
	if *debianFlag != "" {
		mustRun(j.t, "tar", "-C", j.root, "-xf", *debianFlag)
		return
	}
	if _, err := exec.LookPath("mmdebstrap"); err != nil {
		testenv.Missing(j.t, "needs mmdebstrap, or -e2e.debian")
	}
	mustRun(j.t, "unshare", "--mount", "sh", "-euc", `. /etc/os-release
		for sources in /etc/apt/sources.list.d/debian.sources /etc/apt/sources.list; do [ ! -s $sources ] || break; done
		mmdebstrap --quiet --mode=root --variant=minbase "$VERSION_CODENAME" "$0" $sources`, j.root)
}

// newer repackages deb with a higher version number.
func (j *jail) newer(deb string) string {
	j.t.Helper()
	dir := j.t.TempDir()
	mustRun(j.t, "sh", "-euc", `dpkg-deb -R "$0" "$1/x" && sed -i 's/^Version: .*/&+later/' "$1/x/DEBIAN/control" && dpkg-deb -Znone -b "$1/x" "$1/later.deb"`, deb, dir)
	return filepath.Join(dir, "later.deb")
}

func (j *jail) install(deb string) string {
	j.t.Helper()
	mustRun(j.t, "cp", deb, filepath.Join(j.root, "package.deb"))
	return j.run("dpkg", "--install", "/package.deb")
}

// The packages can be installed, upgraded and removed, and the service starts with the command in its unit file.
func TestPackages(t *testing.T) {
	t.Parallel()
	node, agent := built(t, "lbnode_*_ARCH.deb"), built(t, "lbagent_*_ARCH.deb")
	j := newJail(t)
	j.debian()

	j.install(node)
	j.has(true, "usr/bin/lbctl", "etc/lbnode/config.yaml", "usr/share/man/man8/lbnode.8.gz", "usr/share/bash-completion/completions/lbctl", "etc/needrestart/conf.d/lbnode.conf")
	j.has(false, "etc/systemd/system/multi-user.target.wants/lbnode.service") // installing the package must not enable the unconfigured service
	if got := j.run("stat", "-c", "%U:%G %a", "/etc/lbnode/cluster.key"); got != "root:lbnode 640\n" {
		t.Errorf("the key is of %s", got)
	}
	key := j.run("cat", "/etc/lbnode/cluster.key")

	unit := j.run("sed", "-n", "s/^ExecStart=//p", "/usr/lib/systemd/system/lbnode.service")
	j.run("install", "-d", "-m", "0700", "-o", "lbnode", "-g", "lbnode", "/var/lib/lbnode") // create the data directory as systemd's StateDirectory= would
	stop := j.serve("lbnode:lbnode", strings.Fields(unit)...)
	j.run("lbctl", "add", "backend", "127.0.0.1:9", "--id", "kept")
	stop()

	j.run("sh", "-c", "echo 'name: mine' >>/etc/lbnode/config.yaml")
	j.install(j.newer(node))
	if got := j.run("tail", "-n1", "/etc/lbnode/config.yaml") + j.run("cat", "/etc/lbnode/cluster.key"); got != "name: mine\n"+key {
		t.Errorf("the upgrade left %q", got)
	}
	j.run("dpkg", "--remove", "lbnode")
	j.has(false, "usr/bin/lbnode", "usr/lib/systemd/system/lbnode.service")
	j.has(true, "etc/lbnode/config.yaml", "etc/lbnode/cluster.key", "var/lib/lbnode/identity.json")
	j.run("dpkg", "--purge", "lbnode")
	j.has(false, "etc/lbnode", "var/lib/lbnode")

	j.install(agent)
	if got := j.run("lbagent", "version"); !strings.HasPrefix(got, "lbagent ") {
		t.Errorf("lbagent version = %q", got)
	}
	j.install(j.newer(agent))
	j.run("dpkg", "--purge", "lbagent")
	j.has(false, "etc/lbagent", "usr/bin/lbagent")
}

// The image contains everything that the node needs, runs it as a dedicated user, and honors the operator's settings.
func TestPackages_image(t *testing.T) {
	t.Parallel()
	file := built(t, "lbnode_*_image_ARCH.tar")
	j := newJail(t)
	blobs := map[string][]byte{}
	f, err := os.Open(file)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for in := tar.NewReader(f); ; {
		h, err := in.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		if blobs[h.Name], err = io.ReadAll(in); err != nil {
			t.Fatal(err)
		}
	}
	var manifest []struct {
		Config string
		Layers []string
	}
	if err := json.Unmarshal(blobs["manifest.json"], &manifest); err != nil || len(manifest) != 1 || len(manifest[0].Layers) != 1 {
		t.Fatalf("manifest.json: %v\n%s", err, blobs["manifest.json"])
	}
	var config struct {
		Config struct {
			User                 string
			Entrypoint, Cmd, Env []string
		}
	}
	if err := json.Unmarshal(blobs[manifest[0].Config], &config); err != nil {
		t.Fatal(err)
	}
	layer, err := gzip.NewReader(bytes.NewReader(blobs[manifest[0].Layers[0]]))
	if err != nil {
		t.Fatal(err)
	}
	unpack := exec.CommandContext(t.Context(), "tar", "-C", j.root, "-xp")
	unpack.Stdin = layer
	if out, err := unpack.CombinedOutput(); err != nil {
		t.Fatalf("unpack the image: %v\n%s", err, out)
	}
	image := config.Config
	env := slices.DeleteFunc(image.Env, func(v string) bool { return strings.HasPrefix(v, "PATH=") }) // chroot would not be found with the image's PATH
	for _, tt := range []struct {
		env, args []string
		want      string
	}{
		{args: image.Cmd, want: "*:8080 "},
		{args: image.Cmd, env: []string{"LBNODE_PROXY_ADDR=0.0.0.0:80"}, want: "*:80 "},
		{args: []string{"--log-format", "json"}, want: "*:8080 "},
	} {
		j.env = slices.Concat(env, tt.env)
		stop := j.serve(image.User, slices.Concat(image.Entrypoint, tt.args)...)
		if got := strings.ReplaceAll(mustRun(j.t, "ip", "netns", "exec", j.netns, "ss", "-Hltn"), "0.0.0.0", "*"); !strings.Contains(got, tt.want) {
			t.Errorf("with %q and %q the node listens on\n%swant %s", tt.env, tt.args, got, tt.want)
		}
		stop()
	}
}
