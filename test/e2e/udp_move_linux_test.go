package e2e

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
)

// newLANWithUDPStream starts a cluster with a UDP stream on the virtual IP "web". Its backends respond with their ID and
// the source address that they see.
func newLANWithUDPStream(t *testing.T, drainTimeout string) *lan {
	l := newLANWithVIP(t, 3, "--access-log", "stdout", "--drain-timeout", drainTimeout)
	first := l.nodes[0]
	first.must(2, http.MethodPut, "/pools/game", `{"id":"game","health":{"type":"none"}}`)
	for _, id := range []string{"a", "b"} {
		conn := listenUDPIn(t, l.sw(), "10.199.2.254:0")
		first.must(2, http.MethodPost, "/backends", api.BackendInput{ID: id, Address: serveSourceOn(t, id, conn), Pool: "game"})
	}
	first.must(2, http.MethodPost, "/streams", `{"id":"game","protocol":"udp","port":7777,"backend_pool":"game","timeouts":{"idle":"10m"}}`)
	for _, n := range l.nodes {
		eventually(t, formTime, n.name+" listens", func() error {
			out, err := commandIn(t.Context(), n.netns, "cat", "/proc/net/udp", "/proc/net/udp6").Output()
			if !strings.Contains(string(out), fmt.Sprintf(":%04X ", 7777)) {
				return errors.Join(err, errors.New("the port is not open"))
			}
			return nil
		})
	}
	return l
}

// udpSession is a client of the stream of newLANWithUDPStream. Its socket is connected, so it receives only
// responses from the virtual IP.
type udpSession struct {
	t      *testing.T
	conn   net.Conn
	source string // the backend's first response
}

// connectUDP starts a session, and checks that the given node serves it.
func (l *lan) connectUDP(via *node) (s udpSession) {
	l.t.Helper()
	eventually(l.t, formTime, via.name+" serves a new session", func() error {
		conn, err := dialFrom(l.sw())(l.t.Context(), "udp", virtualAddr+":7777")
		if err != nil {
			return err
		}
		l.t.Cleanup(func() { conn.Close() })
		s = udpSession{t: l.t, conn: conn}
		if s.source, err = askSource(conn); err == nil && !strings.Contains(s.source, " 10.199.2."+via.name[1:]+":") {
			err = fmt.Errorf("backend and source address = %q", s.source)
		}
		return err
	})
	return s
}

// wantKept checks that the session still has its backend and source address.
func (s udpSession) wantKept() {
	s.t.Helper()
	if got, err := askSource(s.conn); err != nil || got != s.source {
		s.t.Fatalf("backend and source address = %q, %v; want %q", got, err, s.source)
	}
}

// A UDP session stays on the previous holder of a virtual IP, while the new holder serves new clients.
func TestUDP_plannedMove(t *testing.T) {
	for name, move := range map[string]func(l *lan, holder *node){
		"move": func(l *lan, holder *node) { holder.moveVIP(l.except(holder)[0]) },
		"upgrade and move": func(l *lan, holder *node) {
			holder.replace(holder)
			holder.moveVIP(l.except(holder)[0])
		},
		"move and upgrade": func(l *lan, holder *node) {
			holder.moveVIP(l.except(holder)[0])
			l.holding(holder.name)
			holder.replace(holder)
		},
		"stop": func(_ *lan, holder *node) { holder.signal(syscall.SIGTERM) },
	} {
		t.Run(name, func(t *testing.T) {
			l := newLANWithUDPStream(t, "2m")
			holder := l.holding("")
			old := l.connectUDP(holder)
			move(l, holder)
			next := l.holding(holder.name)
			fresh := l.connectUDP(next)
			old.wantKept()
			eventually(t, formTime, "the previous holder reports its session", func() error {
				old.wantKept()
				var v api.VIP
				next.read("/vips/web", &v)
				if !slices.ContainsFunc(v.NodeStates, func(s api.VIPNode) bool { return s.Node == holder.name && s.Connections > 0 }) {
					return fmt.Errorf("the virtual IP is %+v", v)
				}
				return nil
			})
			old.wantKept()
			fresh.wantKept()
		})
	}
}

// If a virtual IP returns to its previous holder, each node keeps its sessions. That also applies to a client whose
// datagrams have started a second session on the other node during the move.
func TestUDP_plannedMoveBack(t *testing.T) {
	l := newLANWithUDPStream(t, "2m")
	first := l.holding("")
	second := l.except(first)[0]
	old := l.connectUDP(first)
	first.moveVIP(second)
	l.holds("web", second.name)
	fresh := l.connectUDP(second)

	// A datagram from the second node's own host bypasses the filter, like a datagram that arrives during the move back.
	err := inNetns(second.netns, func() error {
		dialer := net.Dialer{LocalAddr: old.conn.LocalAddr(), Control: func(_, _ string, c syscall.RawConn) (err error) {
			failed := c.Control(func(fd uintptr) { err = syscall.SetsockoptInt(int(fd), syscall.SOL_IP, syscall.IP_TRANSPARENT, 1) })
			return errors.Join(failed, err)
		}}
		conn, err := dialer.DialContext(t.Context(), "udp", virtualAddr+":7777")
		if err != nil {
			return err
		}
		defer conn.Close()
		_, err = conn.Write([]byte("?"))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	if err := old.conn.SetDeadline(time.Now().Add(formTime)); err != nil {
		t.Fatal(err)
	}
	buf := make([]byte, 100)
	if n, err := old.conn.Read(buf); err != nil || string(buf[:n]) == old.source {
		t.Fatalf("response = %q, %v; want one from a second session", buf[:n], err)
	}

	first.moveVIP(first)
	l.holds("web", first.name)
	l.connectUDP(first)
	old.wantKept()
	fresh.wantKept()
}

// At the drain timeout, the previous holder ends its UDP session, which then restarts on the new holder.
func TestUDP_plannedMoveEnds(t *testing.T) {
	l := newLANWithUDPStream(t, "3s")
	holder := l.holding("")
	old := l.connectUDP(holder)
	holder.moveVIP(l.except(holder)[0])
	holder.logged(formTime, `"reason":"address_moved"`)
	eventually(t, formTime, "the session restarts on the new holder", func() error {
		// Datagrams are lost until the new holder stops forwarding them, so do not wait long for each response.
		if err := old.conn.SetDeadline(time.Now().Add(200 * time.Millisecond)); err != nil {
			return err
		}
		if _, err := old.conn.Write([]byte("?")); err != nil {
			return err
		}
		buf := make([]byte, 100)
		n, err := old.conn.Read(buf)
		if err == nil && string(buf[:n]) == old.source {
			t.Fatal("the session has not ended")
		}
		return err
	})
}
