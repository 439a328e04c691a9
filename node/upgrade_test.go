package node

import (
	"context"
	"runtime"
	"testing"

	"github.com/lbnode/lbnode/internal/handover"
)

// While one of three nodes is down, a holder loses its address if the node that is being replaced stops voting for long.
func TestRelease_votesUntilTheEnd(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("only Linux passes on the leases")
	}
	t.Parallel()
	n, err := New(testConfig(t, "n1"), testOptions())
	if err != nil {
		t.Fatal(err)
	}
	live, stopLoops := context.WithCancel(t.Context())
	defer stopLoops()
	if err := n.start(live); err != nil {
		t.Fatal(err)
	}
	votes := func() bool {
		_, err := n.vips.Answer("n2", []byte("{}"))
		return err == nil
	}
	votedWhileClosing := false
	n.cleanup.push(func() error {
		votedWhileClosing = votes()
		return nil
	})
	next := new(handover.Successor)
	next.AdoptsProcesses = true
	n.release(next, stopLoops)
	if !votedWhileClosing {
		t.Error("the node stopped voting before it had left the cluster")
	}
	if votes() {
		t.Error("the node votes after it has passed on its grants")
	}
	if err := n.engine.Shutdown(t.Context()); err != nil {
		t.Error(err)
	}
	if err := n.close(); err != nil {
		t.Error(err)
	}
}
