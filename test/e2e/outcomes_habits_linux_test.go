package e2e

import (
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
)

// TestOutcomes_clientsThatLeave checks that clients that leave without a response cause a finding only if they wanted one.
func TestOutcomes_clientsThatLeave(t *testing.T) {
	if testing.Short() {
		t.Skip("takes 20 s")
	}
	t.Parallel()
	n := newCluster(t, 1).nodes[0]
	// The backend responds after the time in the query, or not at all.
	backend := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if wait, err := time.ParseDuration(r.URL.RawQuery); err == nil {
			select {
			case <-time.After(wait):
			case <-r.Context().Done():
			}
		} else {
			<-r.Context().Done()
		}
	}))
	t.Cleanup(backend.Close)
	stream := freeAddr(t)
	_, port, _ := net.SplitHostPort(stream)
	for _, id := range []string{"declared", "learned", "deadline", "probed"} {
		n.must(2, http.MethodPost, "/pools", `{"id":"`+id+`","health":{"type":"none"}}`)
		n.must(2, http.MethodPost, "/backends", api.BackendInput{ID: id, Pool: id, Address: backend.Listener.Addr().String()})
	}
	n.must(2, http.MethodPost, "/routes", `{"id":"declared","backend_pool":"declared","match":{"host":"declared.test"},"timeouts":{"first_byte":"10m"}}`)
	n.must(2, http.MethodPost, "/routes", `{"id":"learned","backend_pool":"learned","match":{"host":"learned.test"}}`)
	n.must(2, http.MethodPost, "/routes", `{"id":"deadline","backend_pool":"deadline","match":{"host":"deadline.test"}}`)
	n.must(2, http.MethodPost, "/streams", `{"id":"probed","backend_pool":"probed","address":"127.0.0.1","port":`+port+`}`)
	n.must(http.StatusOK, http.MethodGet, "/backends/probed/wait?wait=applied", nil)

	// visit sends a request from its own address, and leaves at the first byte of the response or after the timeout.
	visit := func(client int, addr, request string, timeout time.Duration) (response string) {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 1, 0, byte(client))}}
		c, err := dialer.Dial("tcp", addr)
		if err != nil {
			t.Error(err)
			return ""
		}
		defer c.Close()
		_, _ = fmt.Fprint(c, request)
		_ = c.SetReadDeadline(time.Now().Add(timeout))
		buf := make([]byte, 4096)
		size, _ := c.Read(buf)
		return string(buf[:size])
	}
	get := func(id, query string) string {
		return "GET /?" + query + " HTTP/1.1\r\nHost: " + id + ".test\r\n\r\n"
	}
	var clients sync.WaitGroup
	for client := 32; client < 35; client++ {
		clients.Go(func() {
			if response := visit(client, n.proxy, get("learned", "6s"), time.Minute); !strings.HasPrefix(response, "HTTP/1.1 200") {
				t.Errorf("a long poll got %q", response)
			}
		})
	}
	clients.Wait()
	for client := 2; client < 32; client++ {
		clients.Go(func() { visit(client, n.proxy, get("declared", ""), clientPatience) })
		clients.Go(func() { visit(client, n.proxy, get("learned", "1h"), clientPatience) })
		clients.Go(func() { visit(client, n.proxy, get("deadline", ""), 300*time.Millisecond) })
		clients.Go(func() { visit(client, stream, "", 0) })
		time.Sleep(100 * time.Millisecond)
	}
	clients.Wait()
	time.Sleep(6 * time.Second) // the counts are up to 5 s old

	var health api.ServiceHealth
	n.read("/health", &health)
	findings := slices.DeleteFunc(health.Findings, func(f api.Finding) bool { return f.Level == api.LevelNote })
	if len(findings) != 1 || findings[0].ID != "deadline" || findings[0].Code != "unanswered" {
		t.Errorf("findings = %+v, want only one about the clients with a short deadline", findings)
	}
}

// A node that has just started knows no endpoint. It must still report a backend that responds to nothing.
func TestOutcomes_hungFromTheStart(t *testing.T) {
	t.Parallel()
	n := newCluster(t, 1).nodes[0]
	n.must(2, http.MethodPut, "/pools/hung", api.PoolInput{Health: &api.HealthCheckInput{Type: "none"}})
	n.must(2, http.MethodPost, "/backends", api.BackendInput{ID: "hung", Address: silentServer(t), Pool: "hung"})
	n.must(2, http.MethodPut, "/routes/hung", api.RouteInput{BackendPool: "hung"})
	n.must(http.StatusOK, http.MethodGet, "/backends/hung/wait?wait=applied", nil)
	for i := range 8 {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, byte(10+i))}}
		c, err := dialer.Dial("tcp", n.proxy)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		fmt.Fprintf(c, "GET /users/%c HTTP/1.1\r\nHost: a\r\n\r\n", 'a'+i)
	}
	n.awaitFindings("unanswered", 1)
}
