package e2e

import (
	"os/exec"
	"path/filepath"
	"testing"
	"time"
)

// A disk takes over a thread from which other tests may have started their nodes. Those must outlive the disk.
func TestBedDisk_sparesChildrenOfItsThread(t *testing.T) {
	t.Parallel()
	child := exec.CommandContext(t.Context(), "sleep", "600")
	child.SysProcAttr = childAttr()
	t.Run("disk", func(t *testing.T) {
		b := &testbed{t: t, ctx: t.Context()}
		t.Cleanup(b.background.Wait)
		b.check(newBedDisk(b, filepath.Join(t.TempDir(), "disk")).start(child))
	})
	if child.Process == nil {
		t.Skip("needs a disk")
	}
	exited := make(chan error, 1)
	go func() { exited <- child.Wait() }()
	select {
	case err := <-exited:
		t.Errorf("the child has ended with the disk: %v", err)
	case <-time.After(500 * time.Millisecond):
	}
}
