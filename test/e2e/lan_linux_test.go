package e2e

import (
	"fmt"
	"net/http"
	"strconv"
	"testing"

	"github.com/lbnode/lbnode/api"
)

// lan is a cluster whose nodes run on hosts in network namespaces. See scripts/netlab.
type lan struct {
	*cluster
	prefix string // of the namespaces' names
	key    string // the file with the cluster key
}

// newLAN creates the hosts, without nodes, or skips the test if that is not possible.
func newLAN(t *testing.T, hosts int) *lan {
	t.Helper()
	l := &lan{cluster: &cluster{t: t}, prefix: newNetnsName(t), key: keyFile(t)}
	t.Cleanup(func() { l.netlab("down") })
	l.netlab("up", strconv.Itoa(hosts))
	return l
}

// newLANWithVIP starts a node on each host, and waits until one of them holds the virtual IP "web".
func newLANWithVIP(t *testing.T, hosts int, flags ...string) *lan {
	t.Helper()
	l := newLAN(t, hosts)
	for range hosts {
		l.add(flags...).proxy = "0.0.0.0:8080"
	}
	l.start()
	l.addVIP()
	return l
}

func (l *lan) netlab(command string, args ...string) {
	l.t.Helper()
	mustRun(l.t, append([]string{"../../scripts/netlab", command, l.prefix}, args...)...)
}

func (l *lan) sw() string        { return l.prefix + "-sw" }
func (l *lan) host(i int) string { return fmt.Sprintf("%s-%d", l.prefix, i+1) }

// cut disconnects a host from the other nodes by silently dropping packets in both directions.
func (l *lan) cut(i int) { l.netlab("cut", strconv.Itoa(i+1)) }

// apart moves a host to a second partition, whose hosts can reach only each other.
func (l *lan) apart(i int) { l.netlab("apart", strconv.Itoa(i+1)) }

func (l *lan) heal(i int) { l.netlab("heal", strconv.Itoa(i+1)) }

// add returns the node of the next host, which has not been started.
func (l *lan) add(flags ...string) *node {
	l.t.Helper()
	n := l.cluster.add(append([]string{"--cluster-key-file", l.key}, flags...)...)
	l.place(n, len(l.nodes)-1)
	return n
}

// place puts a node on host i, with the default ports. Its API listens on that host's loopback interface.
func (l *lan) place(n *node, i int) {
	n.netns = l.host(i)
	n.api, n.proxy, n.cluster = "127.0.0.1:9080", fmt.Sprintf("10.199.2.%d:8080", i+1), fmt.Sprintf("10.199.1.%d:7946", i+1)
	n.useDialer(dialFrom(n.netns))
}

// addVIP adds the virtual IP "web", and waits until a node holds it.
func (l *lan) addVIP() {
	l.t.Helper()
	l.nodes[0].must(201, http.MethodPost, "/vips", fmt.Sprintf(`{"id":"web","address":%q}`, virtualAddr))
	l.needsPrivileges()
}

// backend starts a sample backend on the switch.
func (l *lan) backend(id, addr string) *backend {
	l.t.Helper()
	return startBackend(l.t, id, addr, listenerIn(l.sw()))
}

// form starts a cluster on the hosts, with two backends on the client network.
func (l *lan) form(hosts int) (*cluster, []*backend) {
	t := l.t
	t.Helper()
	c := l.cluster
	for range hosts {
		l.add()
	}
	c.start()

	a := c.nodes[0]
	a.must(2, http.MethodPut, "/pools/web", quickPool("web"))
	var backends []*backend
	for i := range 2 {
		b := l.backend(fmt.Sprintf("b%d", i+1), fmt.Sprintf("10.199.2.254:%d", 9001+i))
		backends = append(backends, b)
		a.must(201, http.MethodPost, "/backends", api.BackendInput{ID: b.id, Address: b.addr, Pool: "web"})
	}
	a.must(201, http.MethodPost, "/routes", api.RouteInput{ID: "all", BackendPool: "web"})
	for _, n := range c.nodes { // send proxy requests from the network that the backends are on
		n.plain.Transport.(*http.Transport).DialContext = dialFrom(l.sw())
	}
	c.reach(backends, c.nodes...)
	for _, b := range backends {
		c.health(formTime, b.id, api.Healthy)
	}
	return c, backends
}
