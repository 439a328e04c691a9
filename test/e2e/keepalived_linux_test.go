package e2e

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

// keepalived measures failover with keepalived (VRRP) for comparison, using the same hosts and faults as for lbnode.
// Advertisements use the cluster network, and the virtual IP is on the client network.
func (b *addressBed) keepalived() {
	if _, err := exec.LookPath("keepalived"); err != nil {
		b.t.Log("keepalived is not installed (apt-get install keepalived): not compared")
		return
	}
	var proxies []*http.Server // stand-ins for the proxies that keepalived would run alongside
	for i := range 3 {
		proxies = append(proxies, b.serveEcho(b.host(i), ":8080"))
	}
	for _, f := range []struct {
		name  string
		fault func(at int, process *os.Process)
	}{
		{"cut off from the other nodes", func(at int, _ *os.Process) { b.cut(at) }},
		{"SIGSTOP", func(_ int, p *os.Process) { _ = syscall.Kill(-p.Pid, syscall.SIGSTOP) }},
		{"kill -9, of what serves too", func(at int, p *os.Process) { _ = syscall.Kill(-p.Pid, syscall.SIGKILL); proxies[at].Close() }},
	} {
		var all []*exec.Cmd
		for i := range 3 {
			all = append(all, b.vrrp(i))
		}
		const first = 2 // the host with the highest priority
		eventually(b.t, 20*time.Second, "keepalived has put the addresses there", func() error {
			out, err := exec.Command("ip", "-n", b.host(first), "addr", "show", "dev", "b0").Output()
			if err == nil && !(strings.Contains(string(out), virtualAddr+"/") && strings.Contains(string(out), virtualAddr6+"/")) {
				return fmt.Errorf("not yet: %s", out)
			}
			return err
		})
		pause(b.t.Context(), 3*time.Second)
		b.record("keepalived", f.name, func() { f.fault(first, all[first].Process) })
		b.heal(first)
		for i, cmd := range all {
			_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
			_ = cmd.Wait()
			for _, a := range []string{virtualAddr + "/32", virtualAddr6 + "/128"} {
				_ = exec.Command("ip", "-n", b.host(i), "addr", "del", a, "dev", "b0").Run()
			}
		}
	}
}

// vrrp runs keepalived on a host in its own process group.
func (b *addressBed) vrrp(host int) *exec.Cmd {
	dir := b.t.TempDir()
	config := fmt.Sprintf("vrrp_instance web {\n  state BACKUP\n  interface c0\n  virtual_router_id 51\n  priority %d\n  advert_int 1\n  virtual_ipaddress {\n    %s/32 dev b0\n  }\n"+
		"  virtual_ipaddress_excluded {\n    %s/128 dev b0\n  }\n}\n", 100+host, virtualAddr, virtualAddr6)
	path := filepath.Join(dir, "keepalived.conf")
	if err := os.WriteFile(path, []byte(config), 0o644); err != nil {
		b.t.Fatal(err)
	}
	cmd := exec.Command("ip", "netns", "exec", b.host(host), "keepalived", "--dont-fork", "--log-console", "--vrrp", "--use-file="+path, "--pid="+dir+"/pid", "--vrrp_pid="+dir+"/vrrp")
	log, err := os.Create(filepath.Join(dir, "log"))
	if err != nil {
		b.t.Fatal(err)
	}
	defer log.Close()
	cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = log, log, &syscall.SysProcAttr{Setpgid: true}
	if err := cmd.Start(); err != nil {
		b.t.Fatal(err)
	}
	b.t.Cleanup(func() {
		if cmd.ProcessState == nil {
			_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		}
	})
	return cmd
}
