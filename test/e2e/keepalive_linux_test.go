package e2e

import (
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
)

// An upgrade keeps an idle client connection open. The next response on that connection asks the client to reconnect.
func TestHandover_idleConnection(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, "--drain-timeout", "10m")
	n, b := c.nodes[0], c.serve(1)[0]
	conn, err := dialVIP(n)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.close()
	if stays, err := conn.exchange(true); !stays || err != nil {
		t.Fatalf("before the upgrade: keep-alive %t, error %v", stays, err)
	}
	ended := n.replace(n)
	select {
	case <-ended:
		t.Fatal("the old process exited although a client was connected")
	case <-time.After(time.Second): // an ordinary shutdown would have closed the connection by now
	}
	if stays, err := conn.exchange(true); stays || err != nil {
		t.Errorf("after the upgrade: keep-alive %t, error %v; want a response that closes the connection", stays, err)
	}
	conn.close()
	<-ended

	// An idle connection does not hold up a backend's drain.
	idle, err := dialVIP(n)
	if err != nil {
		t.Fatal(err)
	}
	defer idle.close()
	if _, err := idle.exchange(true); err != nil {
		t.Fatal(err)
	}
	ended = n.replace(n)
	n.must(http.StatusOK, http.MethodPost, "/backends/"+b.id+"/disable?wait=idle&timeout=20s", nil)
	<-ended
}

// After a planned move of a virtual IP, the node that held it asks its keep-alive clients to reconnect.
func TestVIP_moveClosesKeepAlives(t *testing.T) {
	l := newLANWithVIP(t, 2, "--drain-delay", "200ms")
	c := l.cluster
	holder := c.holding("")
	next := c.except(holder)[0]

	client := &http.Client{Transport: &http.Transport{DialContext: dialFrom(l.sw())}, Timeout: formTime}
	defer client.CloseIdleConnections()
	servedBy := func(n *node) error {
		resp, err := client.Post("http://"+virtualAddr+":8080/", "text/plain", nil)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		if _, err := io.Copy(io.Discard, resp.Body); err != nil {
			t.Fatal(err)
		}
		if got := resp.Header.Get(api.HeaderNode); got != n.name {
			return fmt.Errorf("%s responded", got)
		}
		return nil
	}
	if err := servedBy(holder); err != nil {
		t.Fatal(err)
	}
	holder.moveVIP(next)
	eventually(t, formTime, "the client reconnects to "+next.name, func() error { return servedBy(next) })
}
