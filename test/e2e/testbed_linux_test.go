package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/certtest"
	"github.com/lbnode/lbnode/test/testenv"
)

// A testbed is a site in network namespaces that measures what clients receive during faults.
//
// Each host runs lbnode on port 80 and, for comparison, keepalived with HAProxy on port 81, so a fault of a host or a
// network affects both. A host has two links: c0 (10.199.1.0/24) to the other hosts, and b0 (10.199.2.0/24) to the switch,
// which is also the gateway, the client and the backends. At the start, the first host leads and holds all addresses.
type testbed struct {
	t *testing.T
	testbedConfig
	ctx        context.Context // ends with the test, after the hosts have stopped
	background sync.WaitGroup
	prefix     string // of the namespaces' names
	dir        string

	hosts     []*bedHost
	join      []string
	backends  []*bedBackend // three in the pool web, and one in the pool other
	dnsAnswer atomic.Pointer[bedBackend]

	strict, claim, peer *bedAddress // claim is nil if lbnode lacks the mode
	control             *bedAddress // a server that no fault affects, so its outage is that of the machine
	measuredFrom        time.Time
	crowds, mixed       map[string]bedShare // by address; see testbed.underMixedTraffic
}

// testbedConfig holds the settings in which testbeds differ. The zero value is three hosts with default settings.
type testbedConfig struct {
	size        int  // number of hosts
	faultsBuild bool // run the binary that has injected bugs; see package fault
	descriptors int  // limit for each program
	diskMiB     int
	accessLog   bool          // both proxies write an access log to standard output
	memoryLimit string        // lbnode's GOMEMLIMIT
	trackProxy  bool          // keepalived checks that HAProxy responds
	tuned       bool          // keepalived and HAProxy have short timers and limits instead of their defaults
	quickChecks bool          // health checks run every 500 ms, and a pool without healthy backends fails
	discovery   bool          // both proxies find the backend of the pool web in DNS
	oneNetwork  bool          // the cluster uses the clients' network
	memoryMiB   int           // hard limit for each proxy
	https       bool          // lbnode and HAProxy also serve TLS with an RSA key, on ports 443 and 444
	downloads   bool          // the pool other serves long downloads, so tuned HAProxy does not limit its connections
	patience    time.Duration // replaces bedRequestLimit
}

const (
	bedGateway  = "10.199.2.254"
	bedObserver = 250 // last byte of the observer's highest address
	bedUser     = 65534
	bedTimeout  = time.Minute // for steps that take a few seconds on an idle machine
)

// newTestbed starts a testbed and waits until all addresses serve. It skips the test if the machine cannot run one.
func newTestbed(t *testing.T, cfg testbedConfig) *testbed {
	t.Helper()
	prefix := newNetnsName(t)
	for _, program := range []string{"nft", "setpriv", "prlimit", "curl", "keepalived", "haproxy"} {
		testenv.Program(t, program)
	}
	ctx, cancel := context.WithCancel(context.Background())
	b := &testbed{t: t, testbedConfig: cfg, ctx: ctx, prefix: prefix}
	if b.size == 0 {
		b.size = 3
	}
	b.install()
	t.Cleanup(func() { cancel(); b.background.Wait() })
	b.buildNetwork()
	b.startBackends()
	for i := range b.size {
		b.join = append(b.join, b.addHost(fmt.Sprint("n", i+1)).clusterAddr())
	}
	b.powerOn(b.hosts...)
	b.awaitCluster()
	b.configure()
	b.watchAddresses()
	b.gather()
	return b
}

// install puts the binary and the cluster key where the unprivileged user can read them.
func (b *testbed) install() {
	binary := filepath.Join(binDir, "lbnode")
	if b.faultsBuild {
		binary = faultsBinary()
		if _, err := os.Stat(binary); err != nil {
			b.t.Skipf("needs a build with -tags faults: %v", err)
		}
	}
	var err error
	b.dir, err = os.MkdirTemp("", "lbnode-testbed-")
	b.check(err)
	b.t.Cleanup(func() { os.RemoveAll(b.dir) })
	b.check(os.Chmod(b.dir, 0o755))
	mustRun(b.t, "install", "-m", "755", binary, b.dir)
	mustRun(b.t, "install", "-m", "600", "-o", fmt.Sprint(bedUser), keyFile(b.t), b.dir)
	if b.https {
		leaf := certtest.New(b.t, "ca").Issue(certtest.Options{From: -time.Hour, Until: time.Hour, RSA: true}, "site.test")
		writeFile(b.t, b.certificate(), leaf.Cert+leaf.Key)
		b.check(os.Chown(b.certificate(), bedUser, bedUser))
	}
}

// certificate returns the name of the file with the certificate and its key.
func (b *testbed) certificate() string { return filepath.Join(b.dir, "site.pem") }

func faultsBinary() string { return filepath.Join(binDir, "faults", "lbnode") }

func (b *testbed) check(err error) {
	b.t.Helper()
	if err != nil {
		b.t.Fatal(err)
	}
}

func (b *testbed) sw() string { return b.prefix + "-sw" }

// buildNetwork creates the switch, and the observer's port on it.
func (b *testbed) buildNetwork() {
	addNetns(b.t, b.sw())
	runIP(b.t, b.sw(), `link add brc up type bridge
		link add brb address 02:00:00:00:02:fe up type bridge
		addr add %s/24 dev brb
		link add observer address %s type veth peer name vobserver
		link set observer arp off up
		link set vobserver master brb up`, bedGateway, bedMAC(2, bedObserver))
}

// awaitCluster waits until every node sees a leader and all voters.
func (b *testbed) awaitCluster() {
	b.t.Helper()
	eventually(b.t, bedTimeout, "the cluster forms", b.formed)
}

func (b *testbed) formed() error {
	for _, h := range b.hosts {
		st, err := h.status()
		if err != nil {
			return fmt.Errorf("%s: %w", h.name, err)
		}
		if st.Leader == nil || st.Stale || st.LiveVoters != b.size {
			return fmt.Errorf("%s sees %+v", h.name, st)
		}
	}
	return nil
}

// configure gives lbnode the configuration that haproxyConfig gives HAProxy.
func (b *testbed) configure() {
	web := api.PoolInput{ID: "web"}
	if b.quickChecks {
		web.OnEmpty, web.Health = "fail", &api.HealthCheckInput{Interval: "500ms", Timeout: "500ms"}
	}
	b.put("/pools/web", web)
	b.put("/pools/empty", "{}")
	for _, s := range b.backends {
		if s.pool != "web" || !b.discovery {
			b.put("/backends/"+s.id, api.BackendInput{Address: s.addr(), Pool: s.pool})
		}
	}
	if b.discovery {
		b.put("/pools/web", fmt.Sprintf(`{"discover":{"name":"web.test","port":%d,"server":"%s:53"}}`, bedBackendPort, bedGateway))
	}
	b.put("/routes/web", `{"backend_pool":"web"}`)
	b.put("/routes/other", `{"match":{"path":"/other"},"backend_pool":"other"}`)

	b.strict, b.claim, b.peer = newBedAddress("default", 100, 80), newBedAddress("claim", 101, 80), newBedAddress("keepalived", bedPeerAddress, 81)
	b.put("/vips/default", api.VIPInput{Address: b.strict.Addr().String()})
	claim := api.VIPInput{Address: b.claim.Addr().String(), WithoutQuorum: "claim"}
	if a, err := b.hosts[0].call(http.MethodPut, "/vips/claim", claim); err == nil && a.status/100 == 4 && strings.Contains(a.String(), "without_quorum") {
		b.claim = nil
		return
	}
	b.put("/vips/claim", claim)
}

// put stores an object, and retries while the cluster is not ready for it.
func (b *testbed) put(path string, body any) {
	b.t.Helper()
	eventually(b.t, bedTimeout, "PUT "+path, func() error { return b.tryPut(path, body) })
}

// tryPut stores an object. Like lbctl, it tries the next node if one cannot accept the change.
func (b *testbed) tryPut(path string, body any) error {
	var errs []error
	for _, h := range b.hosts {
		a, err := h.call(http.MethodPut, path, body)
		if err == nil && a.status/100 == 2 {
			return nil
		}
		errs = append(errs, fmt.Errorf("%s: PUT %s = %s, %v", h.name, path, a, err))
	}
	return errors.Join(errs...)
}

// survivor returns the first host that has power.
func (b *testbed) survivor() *bedHost {
	for _, h := range b.hosts {
		if h.powered {
			return h
		}
	}
	return b.hosts[0]
}

// vips returns lbnode's addresses.
func (b *testbed) vips() []*bedAddress {
	if b.claim == nil {
		return []*bedAddress{b.strict}
	}
	return []*bedAddress{b.strict, b.claim}
}

func (b *testbed) addresses() []*bedAddress { return append(b.vips(), b.peer) }

// lead makes a host's node the leader.
func (b *testbed) lead(h *bedHost) {
	b.t.Helper()
	eventually(b.t, bedTimeout, h.name+" leads", func() error {
		if st, err := h.status(); err != nil || st.State == "leader" {
			return err
		}
		return h.lbctl("cluster", "transfer-leader", h.name)
	})
}

// gather makes the first host the leader and the holder of all addresses, and waits until they have served for 2 s.
func (b *testbed) gather() {
	b.t.Helper()
	first := b.hosts[0]
	b.lead(first)
	eventually(b.t, bedTimeout, "the first host serves all addresses", func() error {
		for _, a := range b.vips() {
			if holder := a.holder(); holder != "" && holder != first.mac(2) {
				if err := first.lbctl("move", "vip", a.name, "--to", first.name); err != nil {
					return err
				}
			}
		}
		for _, a := range b.addresses() {
			if a.holder() != first.mac(2) || !a.servedFor(2*time.Second) {
				return fmt.Errorf("the address %s does not serve from there; its holder is %q", a.name, a.holder())
			}
		}
		return nil
	})
	b.lead(first)
}

// wait lets the given number of seconds pass.
func (b *testbed) wait(seconds float64) { pause(b.ctx, time.Duration(seconds*float64(time.Second))) }
