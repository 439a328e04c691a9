package e2e

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/testenv"
)

// machine is a test host that runs its own operating system with systemd.
type machine struct {
	t    *testing.T
	root string
	pid  string // PID of the machine's init process
}

// boot starts Debian from a tar archive in a network namespace and waits until it is up.
func boot(t *testing.T, name, netns string) *machine {
	t.Helper()
	m := &machine{t: t, root: filepath.Join(t.TempDir(), name)}
	if err := os.Mkdir(m.root, 0o755); err != nil {
		t.Fatal(err)
	}
	if out, err := exec.CommandContext(t.Context(), "tar", "-C", m.root, "-xf", *debianFlag).CombinedOutput(); err != nil {
		t.Fatalf("unpack %s: %v\n%s", *debianFlag, err, out)
	}
	if err := os.WriteFile(filepath.Join(m.root, "etc/hostname"), []byte(name+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	var console bytes.Buffer
	cmd := exec.Command("systemd-nspawn", "--quiet", "--boot", "--directory", m.root, "--machine", fmt.Sprintf("%s-%d", name, os.Getpid()),
		"--network-namespace-path", "/run/netns/"+netns, "--register=no", "--keep-unit", "--capability=CAP_NET_ADMIN,CAP_NET_RAW,CAP_BPF", "--system-call-filter=bpf", "--kill-signal", "SIGRTMIN+3")
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = &console, &console, childAttr()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	exited := make(chan struct{})
	go func() { _ = cmd.Wait(); close(exited) }()
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGTERM)
		select {
		case <-exited:
		case <-time.After(time.Minute):
			_ = cmd.Process.Kill()
			<-exited
		}
	})
	err := poll(2*time.Minute, func() error {
		children, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", cmd.Process.Pid))
		if m.pid = strings.TrimSpace(string(children)); err != nil || m.pid == "" {
			return fmt.Errorf("no first process: %w", err)
		}
		out, err := m.try("systemctl is-system-running")
		if state := strings.TrimSpace(out); state != "running" && state != "degraded" {
			return fmt.Errorf("the system is %q: %w", state, err)
		}
		return nil
	})
	if err != nil {
		t.Fatalf("%s: %v\n%s", name, err, console.String())
	}
	return m
}

// try runs shell commands as root.
func (m *machine) try(commands string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
	defer cancel()
	cmd := exec.CommandContext(ctx, "nsenter", "--target", m.pid, "--all", "--wd", "bash", "-euc", "cd /root\n"+commands)
	cmd.Env = []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "DEBIAN_FRONTEND=noninteractive"}
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (m *machine) run(commands string) string {
	m.t.Helper()
	out, err := m.try(commands)
	if err != nil {
		m.t.Fatalf("%s\n%v\n%s", commands, err, out)
	}
	return out
}

// exitCode is like try, but returns the exit code.
func (m *machine) exitCode(commands string) (exit int, output string) {
	m.t.Helper()
	output, err := m.try("set -o pipefail\n" + commands)
	if failed, ok := errors.AsType[*exec.ExitError](err); ok {
		return failed.ExitCode(), output
	}
	if err != nil {
		m.t.Fatal(err)
	}
	return 0, output
}

// killNode ends the node with SIGKILL, and keeps systemd from restarting it.
func (m *machine) killNode() {
	m.t.Helper()
	m.run("systemctl mask --runtime lbnode; systemctl kill -s KILL lbnode; systemctl stop lbnode")
}

// site is three hosts freshly installed according to docs/guides/install.md.
type site struct {
	*lan
	hosts []*machine
	deb   string
}

// newSite boots three machines and installs the package on them.
func newSite(t *testing.T) *site {
	t.Helper()
	if *debianFlag == "" {
		t.Skip("needs -e2e.debian, a Debian with systemd")
	}
	testenv.Program(t, "systemd-nspawn")
	s := &site{deb: built(t, "lbnode_*_ARCH.deb"), lan: newLAN(t, 3)}
	for i := range 3 {
		m := boot(t, fmt.Sprintf("host%d", i+1), s.host(i))
		m.put(s.deb, filepath.Base(s.deb))
		m.run(manualBlock(t, "guides/install.md", "apt install ./"))
		s.hosts = append(s.hosts, m)
	}
	return s
}

// install runs the manual's commands on three machines and waits until the cluster has formed.
func install(t *testing.T) *site {
	t.Helper()
	s := newSite(t)
	for i, m := range s.hosts {
		config := strings.ReplaceAll(manualBlock(t, "guides/install.md", "bootstrap-expect"), "10.77.0.", "10.199.1.")
		own := strings.Replace(config, "cluster-addr: 10.199.1.1", "cluster-addr: 10.199.1."+strconv.Itoa(i+1), 1)
		m.run("cat >/etc/lbnode/config.yaml <<'END'\n" + own + "END")
		if i > 0 {
			m.run("cat >/etc/lbnode/cluster.key <<'END'\n" + s.hosts[0].run("cat /etc/lbnode/cluster.key") + "END")
		}
		m.run("systemctl enable --now lbnode")
	}
	for _, m := range s.hosts {
		s.says(m, "lbctl cluster status", "Healthy: all 3 voters alive")
	}
	return s
}

// put copies a file into root's home directory.
func (m *machine) put(file, name string) {
	m.t.Helper()
	b, err := os.ReadFile(file)
	if err == nil {
		err = os.WriteFile(filepath.Join(m.root, "root", name), b, 0o644)
	}
	if err != nil {
		m.t.Fatal(err)
	}
}

// says repeats shell commands until their output contains want.
func (s *site) says(m *machine, commands, want string) {
	s.t.Helper()
	err := poll(formTime, func() error {
		if out, err := m.try(commands); err != nil || !strings.Contains(out, want) {
			return fmt.Errorf("%v, want %q in\n%s", err, want, out)
		}
		return nil
	})
	if err != nil {
		log, _ := m.try("journalctl -u lbnode -n 30 --no-pager")
		s.t.Fatalf("%s\n%v\n%s", commands, err, log)
	}
}

// The commands in docs/guides/install.md turn three fresh machines into a cluster with a virtual address.
func TestInstall(t *testing.T) {
	s := install(t) // not parallel, because a process can have only one test network
	s.hosts[0].run("rm -r /etc/systemd/system/lbnode.service.d\n" + manualBlock(t, "guides/virtual-ips.md", "vip.conf"))
	s.says(s.hosts[0], "lbctl cluster status", "Healthy: all 3 voters alive")
	s.hosts[1].run("lbctl add backend 10.199.1.9:8080 --pool web; lbctl add route --path / --pool web")
	s.hosts[2].run("lbctl add vip 10.199.1.100")
	s.says(s.hosts[0], "lbctl show vips", "host")
	s.says(s.hosts[0], "exec 3<>/dev/tcp/10.199.1.100/80; printf 'GET / HTTP/1.0\\r\\n\\r\\n' >&3; head -n1 <&3", "HTTP/1.")

	for _, m := range s.hosts {
		m.run("apt-get purge -y lbnode")
		if out, err := m.try("ls /var/lib/lbnode /etc/lbnode"); err == nil {
			t.Errorf("purged, and there is still\n%s", out)
		}
	}
}

// Five commands turn one node into three with a virtual address, which then survives the loss of its holder.
func TestInstall_invitations(t *testing.T) {
	s := newSite(t) // not parallel, because a process can have only one test network
	first := s.hosts[0]
	s.serveApp("10.199.2.254:8081")
	first.run("systemctl enable --now lbnode")
	first.run("lbctl add backend 10.199.2.254:8081 --pool web; lbctl add route --path / --pool web")

	for _, m := range s.hosts[1:] {
		out := first.run("lbctl node invite --address 10.199.1.1") // the host has two networks
		line := regexp.MustCompile(`(?m)^lbnode join .*$`).FindString(out)
		if line == "" {
			t.Fatalf("the invitation has no command:\n%s", out)
		}
		t.Log(m.run(line))
	}
	t.Log(first.run("lbctl add vip 10.199.2.100 --id web"))

	client := &http.Client{Transport: &http.Transport{DialContext: dialFrom(s.sw()), DisableKeepAlives: true}, Timeout: time.Second}
	serves := func() error {
		a, err := exchange(client, http.MethodGet, "http://10.199.2.100/", nil)
		if err == nil && string(a.body) != "app1" {
			err = fmt.Errorf("got %s", a)
		}
		return err
	}
	for _, m := range s.hosts {
		s.says(m, "systemctl is-enabled lbnode && lbctl cluster status", "Healthy: all 3 voters alive")
	}
	eventually(t, formTime, "the virtual address leads to the backend", serves)

	holder := regexp.MustCompile(`Holder: +host(\d)`).FindStringSubmatch(first.run("lbctl show vip web"))
	if holder == nil {
		t.Fatal("lbctl show vip names no holder")
	}
	lost := holder[1][0] - '1'
	s.hosts[lost].killNode()
	eventually(t, formTime, "another host serves the virtual address", serves)
	s.says(s.hosts[(lost+1)%3], "lbctl events", "10.199.2.100 moved from host"+holder[1])
}
