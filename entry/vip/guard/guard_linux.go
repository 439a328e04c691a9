package guard

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strconv"
	"sync"
	"syscall"
	"time"
)

// Guard is the child of a node.
type Guard struct {
	cfg  Config
	stop chan struct{}
	done sync.WaitGroup
}

// restartAfter is how long a node waits before it replaces a guard that has ended.
const restartAfter = 5 * time.Second

// Start starts a guard of this process, and another one should that end.
func Start(cfg Config) *Guard {
	g := &Guard{cfg: cfg, stop: make(chan struct{})}
	g.done.Go(g.keep)
	return g
}

func (g *Guard) keep() {
	for {
		if err := g.run(); err != nil {
			g.cfg.Logger.Warn("nobody guards this node: should it be stopped, its clients wait until they give up", "error", err)
		}
		select {
		case <-g.stop:
			return
		case <-time.After(restartAfter):
		}
	}
}

// run starts a child and waits for its end. That the pipe to it closes, with this process or by Close, ends it.
func (g *Guard) run() error {
	r, w, err := os.Pipe()
	if err != nil {
		return err
	}
	defer w.Close()
	defer r.Close()
	args := append(g.cfg.Command[1:len(g.cfg.Command):len(g.cfg.Command)], strconv.Itoa(os.Getpid()))
	cmd := exec.Command(g.cfg.Command[0], args...)
	cmd.Stdin, cmd.Stderr = r, os.Stderr
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true} // Ctrl-Z stops a whole process group
	if err := cmd.Start(); err != nil {
		return err
	}
	r.Close()
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait() // ProcessState has what it says
	}()
	select {
	case <-ended:
		return fmt.Errorf("the guard has ended: %s", cmd.ProcessState)
	case <-g.stop:
		w.Close()
		<-ended
		return nil
	}
}

// Close ends the guard and waits for that.
func (g *Guard) Close() error {
	close(g.stop)
	g.done.Wait()
	return nil
}

// Run is `lbnode guard PID`. It returns when its parent has ended, which in is the pipe to.
func Run(args []string, in io.Reader, log io.Writer) error {
	pid, err := parent(args)
	if err != nil {
		return err
	}
	process, err := os.FindProcess(pid) // by a pidfd, so that it is never another process of the same number
	if err != nil {
		return err
	}
	defer func() { _ = process.Release() }()
	over := make(chan struct{})
	go func() {
		defer close(over)
		_, _ = io.Copy(io.Discard, in)
	}()
	begun, tick := time.Now(), time.NewTicker(lookEvery)
	defer tick.Stop()
	for w := (watch{}); ; {
		select {
		case <-over:
			return nil
		case <-tick.C:
		}
		state, err := stateOf(pid)
		if errors.Is(err, os.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		if w.see(time.Since(begun), state) {
			fmt.Fprintf(log, "lbnode guard: process %d is stopped (SIGSTOP or Ctrl-Z): killing it, so that its clients go elsewhere\n", pid)
			return process.Kill()
		}
	}
}

// stateOf reads the state of a process: R, S, D, T and so on, see proc_pid_stat(5).
func stateOf(pid int) (byte, error) {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return 0, err
	}
	// The name before it is in parentheses and may have some of its own.
	if i := bytes.LastIndexByte(b, ')'); i >= 0 && i+2 < len(b) {
		return b[i+2], nil
	}
	return 0, fmt.Errorf("/proc/%d/stat cannot be read: %q", pid, b)
}
