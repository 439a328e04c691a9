package enginetest

import (
	"bytes"
	"io"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

// OpenSSL uses the openssl client for what crypto/tls cannot do: a TLS 1.3 key update, which must succeed, and a TLS
// 1.2 renegotiation, which must fail with an alert.
func OpenSSL(t *testing.T, mk New) {
	tool := testenv.Program(t, "openssl")
	set := defaultSettings()
	set.Idle = testTimeout
	w := newWorldWith(t, overTLS(mk), set, "", rawBackend(t, fixed(hello)).addr)
	start := func(t *testing.T, version string) *dialogue {
		return newDialogue(t, exec.CommandContext(t.Context(), tool, "s_client", "-connect", w.addr, version))
	}
	t.Run("key_update", func(t *testing.T) {
		d := start(t, "-tls1_3")
		d.wait("Verify return code", 1)
		for i := range 4 {
			d.say(get)
			d.wait("hello", 2*i+1)
			d.say([]string{"K\n", "k\n"}[i%2]) // OpenSSL's k command updates the keys; K also asks the server to update its keys
			d.wait("KEYUPDATE", i+1)
			d.say(get)
			d.wait("hello", 2*i+2)
		}
	})
	t.Run("renegotiation", func(t *testing.T) {
		d := start(t, "-tls1_2")
		d.wait("Verify return code", 1)
		d.say(get)
		d.wait("hello", 1)
		d.say("R\n")
		d.wait("alert", 1) // the client gets an alert, not just a close
		if err := d.cmd.Wait(); err == nil {
			t.Error("openssl renegotiated")
		}
		w.dial().send(get).want(200, "hello")
	})
}

// dialogue is a running subprocess that the test interacts with through its input and output.
type dialogue struct {
	t   *testing.T
	cmd *exec.Cmd
	in  io.Writer
	mu  sync.Mutex // guards out
	out bytes.Buffer
}

func newDialogue(t *testing.T, cmd *exec.Cmd) *dialogue {
	t.Helper()
	d := &dialogue{t: t, cmd: cmd}
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	d.in, cmd.Stdout, cmd.Stderr = in, d, d
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // it may have exited already
		_ = cmd.Wait()
	})
	return d
}

// Write collects the command's output.
func (d *dialogue) Write(p []byte) (int, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.out.Write(p)
}

func (d *dialogue) say(s string) {
	d.t.Helper()
	if _, err := io.WriteString(d.in, s); err != nil {
		d.t.Fatal(err)
	}
}

// wait blocks until the command has printed the given string at least n times.
func (d *dialogue) wait(what string, n int) {
	d.t.Helper()
	eventually(d.t, "openssl says "+what, func() bool {
		d.mu.Lock()
		defer d.mu.Unlock()
		return strings.Count(d.out.String(), what) >= n
	})
}
