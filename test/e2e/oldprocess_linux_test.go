package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/handover"
)

// session is a long connection through a TCP stream to a sample backend.
type session struct {
	net.Conn
	in  *bufio.Reader
	pid int // the process that accepted the connection
}

// addStream adds a stream to a pool of the same name, whose only backend also has that name. It returns the stream's address.
func (n *node) addStream(id string) (string, *backend) {
	n.t.Helper()
	b, addr := newBackend(n.t, id), freeAddr(n.t)
	l := ctl{t: n.t, env: []string{"LBCTL_API=http://" + n.api}}
	n.must(2, http.MethodPut, "/pools/"+id, quickPool(id))
	l.run(0, "set", "pool", id, "--close-on-down", "--health-path", "/health")
	n.must(2, http.MethodPost, "/backends", api.BackendInput{ID: id, Address: b.addr, Pool: id})
	host, port, _ := net.SplitHostPort(addr)
	n.must(2, http.MethodPost, "/streams", fmt.Sprintf(`{"id":%q,"address":%q,"port":%s,"backend_pool":%[1]q}`, id, host, port))
	return addr, b
}

func (n *node) openSession(addr string) (s session) {
	n.t.Helper()
	eventually(n.t, formTime, "a session opens", func() error {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			return err
		}
		n.t.Cleanup(func() { c.Close() })
		s = session{c, bufio.NewReader(c), n.cmd.Process.Pid}
		return s.use()
	})
	return s
}

// use makes one round trip.
func (s session) use() error {
	s.SetDeadline(time.Now().Add(formTime))
	fmt.Fprint(s, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
	resp, err := http.ReadResponse(s.in, nil)
	if err == nil {
		_, err = io.Copy(io.Discard, resp.Body)
	}
	return err
}

func (s session) wantOpen(t *testing.T) {
	t.Helper()
	if err := s.use(); err != nil {
		t.Fatalf("the session of process %d has ended: %v", s.pid, err)
	}
}

func (s session) wantClosed(t *testing.T) {
	t.Helper()
	s.SetDeadline(time.Now().Add(formTime))
	if _, err := s.in.ReadByte(); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		t.Fatalf("the session of process %d is still open: %v", s.pid, err)
	}
}

func wantExit(t *testing.T, pid int) {
	t.Helper()
	eventually(t, formTime, "the old process exits", func() error {
		if !hasExited(pid) {
			return fmt.Errorf("process %d is running", pid)
		}
		return nil
	})
}

// Connections outlive the drain timeout and several upgrades, while counts and cut-offs still reach them. The processes
// in between exit.
func TestOldProcesses(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, "--drain-timeout", "0s", "--upgrade-timeout", "2m")
	n, web := c.nodes[0], c.serve(1)[0]
	sshAddr, _ := n.addStream("ssh")
	dbAddr, dbServer := n.addStream("db")
	goneAddr, goneServer := n.addStream("gone")
	ssh, db, gone, request := n.openSession(sshAddr), n.openSession(dbAddr), n.openSession(goneAddr), n.hold("/hold", web)
	n.must(2, http.MethodDelete, "/backends/gone?force=true", nil)
	n.replace(n)
	for range 2 {
		between := n.cmd.Process.Pid
		n.replace(n)
		wantExit(t, between)
	}
	n.finding("old_processes", fmt.Sprintf(`: 4 in flight in process %d \([^)]*\)$`, ssh.pid))
	web.release()
	request.finished(t)

	n.must(2, http.MethodPost, "/backends", api.BackendInput{ID: "gone", Address: goneServer.addr, Pool: "gone"})
	lbctl := ctl{t: t, env: []string{"LBCTL_API=http://" + n.api}}
	for id, s := range map[string]session{"ssh": ssh, "gone": gone} {
		var w api.WaitResult
		if n.must(http.StatusAccepted, http.MethodPost, "/backends/"+id+"/disable?wait=idle&timeout=300ms", nil).decode(t, &w); w.InFlight != 1 {
			t.Errorf("a drain of %s counts %d connections, want 1", id, w.InFlight)
		}
		s.wantOpen(t)
		lbctl.run(0, "disable", "backend", id, "--deadline", "1ms", "--on-deadline", "close", "--wait")
		s.wantClosed(t)
	}
	db.wantOpen(t)
	dbServer.set(modeFail)
	db.wantClosed(t)
	wantExit(t, ssh.pid)
	n.finding("old_processes", "")
}

// The oldest process is ended when there are too many, and a stop ends the others, even one that hangs.
func TestOldProcesses_limit(t *testing.T) {
	t.Parallel()
	n := newCluster(t, 1, "--drain-timeout", "1s", "--upgrade-timeout", "2m").nodes[0]
	addr, _ := n.addStream("ssh")
	var sessions []session
	for range handover.MaxOldProcesses + 1 {
		sessions = append(sessions, n.openSession(addr))
		sessions[0].wantOpen(t)
		n.replace(n)
	}
	sessions[0].wantClosed(t)
	n.finding("old_process_ended", fmt.Sprintf("ended process %d .*: 1 in flight", sessions[0].pid))
	for _, s := range sessions[1:] {
		s.wantOpen(t)
	}
	if err := syscall.Kill(sessions[1].pid, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	n.signal(syscall.SIGTERM)
	wantExit(t, n.cmd.Process.Pid)
	for _, s := range sessions {
		wantExit(t, s.pid)
	}
	n.wait(formTime)
	n.start()
	n.awaitFindings("old_process_ended", 0)
}

// An explicit --drain-timeout also limits an upgrade, and the access log gives the cause.
func TestOldProcesses_drainTimeout(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, "--drain-timeout", "500ms", "--access-log", "stdout")
	n, old := c.nodes[0], c.nodes[0].cmd
	request := n.hold("/hold", c.serve(1)...)
	<-n.replace(n)
	if <-request.done; request.err == nil || old.ProcessState.ExitCode() != 0 {
		t.Errorf("the request ended with %v and the old process with %d, want an error and 0", request.err, old.ProcessState.ExitCode())
	}
	n.logged(formTime, "/hold", "drain_closed")
}
