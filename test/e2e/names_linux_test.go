package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/miekg/dns"
)

// resolve queries the node's DNS server from the client network.
func (l *lan) resolve(n *node, name string) (addresses []string, ttl time.Duration, err error) {
	conn, err := dialFrom(l.sw())(l.t.Context(), "tcp", strings.Replace(n.proxy, ":8080", ":53", 1))
	if err != nil {
		return nil, 0, err
	}
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(5 * time.Second))
	q := new(dns.Msg)
	q.SetQuestion(name+".", dns.TypeA)
	c := &dns.Conn{Conn: conn}
	if err := c.WriteMsg(q); err != nil {
		return nil, 0, err
	}
	m, err := c.ReadMsg()
	if err != nil {
		return nil, 0, err
	}
	for _, r := range m.Answer {
		if a, ok := r.(*dns.A); ok {
			addresses, ttl = append(addresses, a.A.String()), time.Duration(a.Hdr.Ttl)*time.Second
		}
	}
	slices.Sort(addresses)
	return addresses, ttl, nil
}

// named waits until the node resolves name to the addresses in want, and returns how long that took.
func (l *lan) named(n *node, name string, want ...string) time.Duration {
	l.t.Helper()
	begun := time.Now()
	eventually(l.t, 20*time.Second, fmt.Sprintf("%s says that %s is at %v", n.name, name, want), func() error {
		got, _, err := l.resolve(n, name)
		if err == nil && !slices.Equal(got, want) {
			err = fmt.Errorf("it says %v", got)
		}
		return err
	})
	return time.Since(begun)
}

// visitors are clients that resolve a name, cache the result for its TTL, and connect to each address.
type visitors struct {
	stop   context.CancelFunc
	done   sync.WaitGroup
	count  int
	failed []string
}

func (l *lan) visit(n *node, name string) *visitors {
	ctx, stop := context.WithCancel(context.Background())
	v := &visitors{stop: stop}
	v.done.Go(func() {
		var addresses []string
		var until time.Time
		for i := 0; ctx.Err() == nil; i++ {
			if time.Now().After(until) {
				got, ttl, err := l.resolve(n, name)
				if err != nil || len(got) == 0 {
					v.failed = append(v.failed, fmt.Sprintf("look-up: %v %v", got, err))
					continue
				}
				addresses, until = got, time.Now().Add(ttl+time.Second) // some resolvers cache for an extra second
			}
			address := addresses[i%len(addresses)]
			conn, err := dialFrom(l.sw())(ctx, "tcp", net.JoinHostPort(address, "8080"))
			if v.count++; err == nil {
				conn.Close()
			} else if ctx.Err() == nil {
				v.failed = append(v.failed, fmt.Sprintf("%s at %s: %v", address, time.Now().Format("15:04:05.000"), err))
			}
			pause(ctx, 10*time.Millisecond)
		}
	})
	return v
}

func (v *visitors) end() (count int, failed []string) {
	v.stop()
	v.done.Wait()
	return v.count, v.failed
}

// Names resolve to usable nodes or to virtual addresses. A node that drains or stops is removed from DNS responses
// before it stops accepting connections. A dead node, even the leader, is removed within a second.
func TestNames(t *testing.T) {
	l := newLAN(t, 3)
	c := l.cluster
	for i := range 3 {
		l.add("--dns-addr", fmt.Sprintf("10.199.2.%d:53", i+1))
	}
	c.start()
	at := []string{"10.199.2.1", "10.199.2.2", "10.199.2.3"}
	a := c.nodes[0]
	a.must(201, http.MethodPost, "/zones", `{"id":"lb.example.com","ttl":"2s"}`)
	a.must(201, http.MethodPost, "/zones", `{"id":"vip.example.com","ttl":"2s","point":"vips"}`)
	a.must(201, http.MethodPost, "/vips", fmt.Sprintf(`{"id":"web","address":%q,"nodes":["n9"]}`, virtualAddr)) // node n9 does not exist, so the virtual IP is unassigned; DNS must still return it
	for _, n := range c.nodes {
		l.named(n, "lb.example.com", at...)
		l.named(n, "vip.example.com", virtualAddr)
	}

	clients := l.visit(a, "lb.example.com")
	c.nodes[1].must(200, http.MethodPost, "/nodes/n2/drain", nil)
	l.named(a, "lb.example.com", at[0], at[2])
	c.nodes[1].term(30 * time.Second)
	c.nodes[2].term(30 * time.Second) // stop without draining first
	count, failed := clients.end()
	t.Logf("two nodes have stopped: %d connections, %d failed", count, len(failed))
	if len(failed) > 0 {
		t.Errorf("%d of %d connections failed: %s", len(failed), count, failed[0])
	}

	c.nodes[1].start()
	c.nodes[2].start()
	eventually(t, formTime, "n2 is put back to work", func() error {
		r, err := c.nodes[1].call(http.MethodPost, "/nodes/n2/undrain", nil)
		if err == nil && r.status != http.StatusOK {
			err = fmt.Errorf("%s", r)
		}
		return err
	})
	c.formed(c.nodes...)
	for _, n := range c.nodes {
		l.named(n, "lb.example.com", at...)
	}
	for _, role := range []string{"follower", "leader"} {
		dead := c.leader()
		if role == "follower" {
			dead = c.except(dead)[0]
		}
		left := slices.DeleteFunc(slices.Clone(at), func(a string) bool { return a == at[slices.Index(c.nodes, dead)] })
		dead.kill()
		for _, n := range c.except(dead) {
			t.Logf("%s leaves the dead %s out after %s", n.name, role, l.named(n, "lb.example.com", left...).Round(10*time.Millisecond))
		}
		dead.start()
		c.formed(c.nodes...)
		l.named(a, "lb.example.com", at...)
	}
}
