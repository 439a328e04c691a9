package e2e

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// bedHost is a machine of a [testbed].
type bedHost struct {
	*node // the API client and the log of all programs; the process belongs to the service lbnode

	bed    *testbed
	number int // from 1
	octet  int // last byte of both addresses
	home   string
	disk   *bedDisk
	stderr *bedStderr

	lbnode, haproxy, keepalived *bedService

	priority  int             // in VRRP
	powered   bool            // set by powerOn and powerOff
	booted    bool            // the links exist
	unplugged map[string]bool // by network: "c" or "b"
}

// addHost adds a host without power.
func (b *testbed) addHost(name string) *bedHost {
	number := len(b.hosts) + 1
	h := &bedHost{
		node: newNode(b.t, name), bed: b, number: number, octet: number, home: filepath.Join(b.dir, name),
		priority: 160 - 10*number, unplugged: map[string]bool{},
	}
	h.netns, h.api, h.dir = fmt.Sprint(b.prefix, "-", number), "127.0.0.1:9080", h.path("disk/data")
	h.useDialer(dialFrom(h.netns))
	h.client.Timeout = 10 * time.Second
	addNetns(b.t, h.netns)
	b.check(os.Mkdir(h.home, 0o755))
	h.disk, h.stderr = newBedDisk(b, h.path("disk")), newBedStderr(b, h.logPath)

	descriptors := []string{"prlimit", fmt.Sprint("--nofile=", cmp.Or(b.descriptors, 4096))}
	h.lbnode = h.packagedService(descriptors, filepath.Join(b.dir, "lbnode"), "--config", h.path("lbnode.yaml"))
	// The restart policies are those of Debian's units.
	h.haproxy = &bedService{host: h, program: "haproxy", restartAfter: 100 * time.Millisecond, args: append(descriptors, "haproxy", "-W", "-db", "-f", h.path("haproxy.cfg"))}
	h.keepalived = &bedService{host: h, program: "keepalived", args: []string{
		"keepalived", "--dont-fork", "--log-console", "--no-syslog", "--vrrp", "--use-file", h.path("keepalived.conf"),
		"--pid", h.path("keepalived.pid"), "--vrrp_pid", h.path("vrrp.pid"),
	}}
	if b.memoryMiB > 0 {
		h.lbnode.limitMemory(b.memoryMiB)
		h.haproxy.limitMemory(b.memoryMiB)
	}
	b.t.Cleanup(h.halt)
	b.hosts = append(b.hosts, h)
	return h
}

func (h *bedHost) path(name string) string { return filepath.Join(h.home, name) }
func (h *bedHost) mac(network int) string  { return bedMAC(network, h.number) }

func (h *bedHost) clusterAddr() string {
	if h.bed.oneNetwork {
		return fmt.Sprintf("10.199.2.%d:7946", h.octet)
	}
	return fmt.Sprintf("10.199.1.%d:7946", h.octet)
}

func bedMAC(network, host int) string { return fmt.Sprintf("02:00:00:00:%02x:%02x", network, host) }

// services returns the host's services in the order in which a clean shutdown stops them.
func (h *bedHost) services() []*bedService { return []*bedService{h.keepalived, h.lbnode, h.haproxy} }

// halt kills all programs.
func (h *bedHost) halt() {
	for _, s := range h.services() {
		s.kill()
	}
	h.client.CloseIdleConnections()
}

// powerOff cuts the power. The links go down first, so that the dying programs send nothing.
func (b *testbed) powerOff(hosts ...*bedHost) {
	for _, h := range hosts {
		h.note("power off")
		h.powered = false
	}
	b.wire()
	for _, h := range hosts {
		h.halt()
	}
}

// powerOn boots hosts. Their links are new, so no address, filter or neighbor is left from before.
func (b *testbed) powerOn(hosts ...*bedHost) {
	for _, h := range hosts {
		h.note("power on")
		for i, network := range []string{"c", "b"} {
			if h.booted {
				runIP(b.t, h.netns, "link del %s0", network)
			}
			runIP(b.t, b.sw(), "link add v%[1]s%[2]d master br%[1]s type veth peer name %[1]s0 address %[3]s netns %[4]s", network, h.number, h.mac(i+1), h.netns)
			runIP(b.t, h.netns, "addr add 10.199.%d.%d/24 dev %s0\nlink set %[3]s0 up", i+1, h.octet, network)
		}
		runIP(b.t, h.netns, "route add default via %s", bedGateway)
		h.powered, h.booted = true, true
		h.writeSettings()
	}
	b.wire()
	for _, h := range hosts {
		h.startServices()
	}
}

func (h *bedHost) startServices() {
	for _, stale := range []string{"keepalived.pid", "vrrp.pid"} {
		h.bed.check(os.RemoveAll(h.path(stale)))
	}
	for _, s := range h.services() {
		s.start()
	}
}

// wire sets all ports of the switch to match the hosts' power and cables.
func (b *testbed) wire() {
	var commands []string
	for _, h := range b.hosts {
		for _, network := range []string{"b", "c"} {
			state := "down"
			if h.powered && !h.unplugged[network] {
				state = "up"
			}
			if h.booted {
				commands = append(commands, fmt.Sprintf("link set v%s%d %s", network, h.number, state))
			}
		}
	}
	runIP(b.t, b.sw(), "%s", strings.Join(commands, "\n"))
}

// lbctl runs lbctl on the host.
func (h *bedHost) lbctl(args ...string) error {
	ctx, cancel := context.WithTimeout(h.bed.ctx, 20*time.Second)
	defer cancel()
	out, err := ctl{netns: h.netns}.command(ctx, h.home, args...).CombinedOutput()
	h.note(fmt.Sprintf("lbctl %s: %s", strings.Join(args, " "), out))
	if err != nil {
		return fmt.Errorf("lbctl %s: %w: %s", strings.Join(args, " "), err, out)
	}
	return nil
}

func (h *bedHost) writeSettings() {
	for name, text := range map[string]string{"lbnode.yaml": h.lbnodeConfig(), "haproxy.cfg": h.bed.haproxyConfig(), "keepalived.conf": h.keepalivedConfig()} {
		h.bed.check(os.WriteFile(h.path(name), []byte(text), 0o644))
	}
}

// editSettings replaces text in one of the host's settings files.
func (h *bedHost) editSettings(name, from, to string) {
	text, err := os.ReadFile(h.path(name))
	h.bed.check(err)
	if !strings.Contains(string(text), from) {
		h.t.Fatalf("%s does not contain %q", name, from)
	}
	h.bed.check(os.WriteFile(h.path(name), []byte(strings.ReplaceAll(string(text), from, to)), 0o644))
}

func (h *bedHost) lbnodeConfig() string {
	b := h.bed
	text := fmt.Sprintf(`name: %s
data-dir: %s
cluster-key-file: %s/cluster.key
cluster-addr: %s
join: %s
bootstrap-expect: %d
proxy-addr: 0.0.0.0:80
disk-reserve: 4MiB
`, h.name, h.dir, b.dir, h.clusterAddr(), strings.Join(b.join, ","), b.size)
	if b.accessLog {
		text += "access-log: stdout\n"
	}
	if b.https {
		text += fmt.Sprintf("proxy-tls-addr: 0.0.0.0:443\ntls-cert-file: %s\ntls-key-file: %[1]s\n", b.certificate())
	}
	return text
}

func (b *testbed) haproxyConfig() string {
	log, interval := "", "2s"
	if b.accessLog {
		log = "log stdout format raw daemon\n  option httplog"
	}
	if b.quickChecks {
		interval = "500ms"
	}
	servers := map[string]string{}
	for _, s := range b.backends {
		servers[s.pool] += fmt.Sprintf("  server %s %s\n", s.id, s.addr())
	}
	if b.discovery {
		servers["web"] = fmt.Sprintf("  server found web.test:%d resolvers site init-addr none\n", bedBackendPort)
	}
	tuning := "balance roundrobin"
	if b.tuned {
		tuning = "balance leastconn\n  timeout http-request 5s\n  timeout queue 1s\n  default-server maxconn 100"
	}
	if b.downloads {
		servers["other"] = "  default-server maxconn 0\n" + servers["other"]
	}
	var secure string
	if b.https {
		secure = fmt.Sprintf("frontend secure\n  bind :444 ssl crt %s\n  default_backend web\n", b.certificate())
	}
	return fmt.Sprintf(`defaults
  mode http
  %s
  option httpchk
  option redispatch
  timeout connect 5s
  timeout client 50s
  timeout server 50s
  default-server check inter %s
resolvers site
  nameserver gateway %s:53
frontend site
  bind :81
  %s
  monitor-uri /alive
  use_backend other if { path_beg /other }
  default_backend web
backend empty
backend web
%sbackend other
%s%s`, tuning, interval, bedGateway, log, servers["web"], servers["other"], secure)
}

func (h *bedHost) keepalivedConfig() string {
	timer := "advert_int 1"
	fall := 2
	if h.bed.tuned {
		timer = "version 3\n  advert_int 0.1"
		fall = 1
	}
	var script, track string
	if h.bed.trackProxy {
		script = fmt.Sprintf(`global_defs {
  script_user root
}
vrrp_script proxy {
  script "/usr/bin/curl -fsm 0.9 -o /dev/null http://127.0.0.1:81/alive"
  interval 1
  fall %d
}
`, fall)
		track = "track_script {\n    proxy\n  }"
	}
	return fmt.Sprintf(`%svrrp_instance web {
  state BACKUP
  interface b0
  virtual_router_id 51
  priority %d
  %s
  virtual_ipaddress {
    10.199.2.%d/32
  }
  %s
}
`, script, h.priority, timer, bedPeerAddress, track)
}
