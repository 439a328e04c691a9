package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"
)

// child is a process that the benchmark started and must stop.
type child struct {
	name  string
	cmd   *exec.Cmd
	log   string        // path of the file that receives the process's output
	ended chan struct{} // closed when the process has exited
	proc  procFS
}

// spawn starts argv on the given cores, with its output in a log below dir.
func spawn(dir, name string, cpus []int, argv ...string) (*child, error) {
	c := &child{name: name, log: filepath.Join(dir, name+".log"), ended: make(chan struct{}), proc: procFS{"/proc"}}
	out, err := os.Create(c.log)
	if err != nil {
		return nil, err
	}
	defer out.Close() // the child process has its own file descriptor
	c.cmd = exec.Command(argv[0], argv[1:]...)
	c.cmd.Stdout, c.cmd.Stderr = out, out
	if err := startPinned(c.cmd, cpus); err != nil {
		return nil, fmt.Errorf("start %s: %w", name, err)
	}
	go func() {
		_ = c.cmd.Wait() // ignore the exit status; failures show up in the child's log
		close(c.ended)
	}()
	return c, nil
}

// pids returns the ids of the process and its descendants.
func (c *child) pids() []int { return c.proc.family(c.cmd.Process.Pid) }

func (c *child) running() bool {
	select {
	case <-c.ended:
		return false
	default:
		return true
	}
}

// stop sends SIGTERM to the child, kills it and its descendants after three seconds, and waits for it to exit.
func (c *child) stop() {
	if !c.running() {
		return
	}
	family := c.pids()
	_ = c.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-c.ended:
		return
	case <-time.After(3 * time.Second):
	}
	for _, pid := range family[1:] {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
	_ = c.cmd.Process.Kill()
	<-c.ended
}

// logTail returns the end of the child's log, for error messages.
func (c *child) logTail() string {
	b, _ := os.ReadFile(c.log)
	s := strings.TrimSpace(string(b))
	if len(s) > 600 {
		s = "… " + s[len(s)-600:]
	}
	if s == "" {
		return "(it printed nothing)"
	}
	return s
}

// The benchmark listens below the ephemeral ports, which the kernel may give to an outgoing connection at any time, and
// below the ports of package testenv.
const firstPort, portCount = 11000, 4000

// portsTried counts the ports that freePorts has tried, so that it does not return a port twice in quick succession.
var portsTried atomic.Int64

// freePorts returns n distinct ports on 127.0.0.1 that are free for both TCP and UDP.
func freePorts(n int) ([]int, error) {
	var ports []int
	for range portCount {
		port := firstPort + (os.Getpid()*97+int(portsTried.Add(1)))%portCount // spread concurrent runs over the range
		l, err := net.Listen("tcp", local(port))
		if err != nil {
			continue
		}
		l.Close()
		u, err := net.ListenPacket("udp", local(port))
		if err != nil {
			continue
		}
		u.Close()
		if ports = append(ports, port); len(ports) == n {
			return ports, nil
		}
	}
	return nil, errors.New("no free ports on 127.0.0.1")
}

// sleep waits for d. It returns an error if ctx is done first.
func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-time.After(d):
		return nil
	}
}

// poll calls f until it returns nil. If ctx ends or limit passes first, poll returns the last error.
func poll(ctx context.Context, limit time.Duration, f func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for {
		err := f(ctx)
		if err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("after %s: %w", limit, err)
		case <-time.After(50 * time.Millisecond):
		}
	}
}
