package handover

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

func TestStart_sibling(t *testing.T) {
	fd, err := unix.PidfdOpen(os.Getpid(), 0)
	if err != nil {
		t.Skipf("needs pidfds: %v", err)
	}
	unix.Close(fd)
	own, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	s, err := Start(t.Context(), Config{Program: own, Args: []string{"new"}, Sibling: true, Briefing: []byte("hello")})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Stop() // Stop would hang if the sibling's exit went unnoticed
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", s.PID))
	if want := fmt.Sprintf("PPid:\t%d\n", os.Getppid()); err != nil || !strings.Contains(string(status), want) {
		t.Errorf("the status of the new process lacks %q: %v\n%s", want, err, status)
	}
	select {
	case <-s.Gone():
		t.Error("Gone is closed while the process runs")
	default:
	}
}
