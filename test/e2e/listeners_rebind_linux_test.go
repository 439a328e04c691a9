package e2e

import (
	"fmt"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/lbnode/lbnode/api"
)

// A listener that changes between one address and all addresses fails no connection to the address that it keeps.
func TestListeners_rebind(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	c.serve(1)
	n, addr := c.nodes[0], freeAddr(t)
	port := portOfAddr(addr)
	n.putListener("l", addr, api.ListenerInput{}, api.PortListening)

	var stop atomic.Bool
	var served atomic.Int64
	var clients sync.WaitGroup
	defer clients.Wait()
	defer stop.Store(true)
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: formTime}
	for range 4 {
		clients.Go(func() {
			for !stop.Load() {
				resp, err := client.Get("http://" + addr)
				if err != nil {
					t.Error(err)
					return
				}
				resp.Body.Close()
				served.Add(1)
			}
		})
	}
	for i := range 30 {
		address := [...]string{"", "127.0.0.1"}[i%2]
		n.must(2, http.MethodPut, "/listeners/l", api.ListenerInput{Address: address, Port: port})
		eventually(t, formTime, "only a listener on all addresses serves another address", func() error {
			conn, err := net.Dial("tcp", net.JoinHostPort("127.0.0.2", strconv.Itoa(port)))
			if err == nil {
				conn.Close()
			}
			if (err == nil) != (address == "") {
				return fmt.Errorf("the address is %q, and the dial error is %v", address, err)
			}
			return nil
		})
	}
	if served.Load() == 0 {
		t.Error("no request was served")
	}
}
