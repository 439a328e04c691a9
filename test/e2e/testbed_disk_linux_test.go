package e2e

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/lbnode/lbnode/test/testenv"
)

// bedDisk is a host's disk: a small tmpfs, and a seccomp filter that passes every fsync and fdatasync of the host's
// programs to the test. Unlike strace, the filter slows no other system call and also covers a program's startup.
type bedDisk struct {
	bed *testbed
	dir string

	delay   atomic.Int64 // of each sync, in nanoseconds
	stalled atomic.Bool  // syncs wait while it is set
	failing atomic.Bool  // syncs fail with EIO

	onThread chan func() // runs functions on the thread that has the filter
}

func newBedDisk(b *testbed, dir string) *bedDisk {
	d := &bedDisk{bed: b, dir: dir, onThread: make(chan func())}
	b.check(os.Mkdir(dir, 0o755))
	if err := unix.Mount("tmpfs", dir, "tmpfs", 0, fmt.Sprintf("size=%dm,mode=700,uid=%d", cmp.Or(b.diskMiB, 24), bedUser)); err != nil {
		testenv.Missingf(b.t, "cannot mount a tmpfs here: %v", err)
	}
	b.t.Cleanup(func() { b.check(unix.Unmount(dir, unix.MNT_DETACH)) })
	go func() {
		// The filter cannot be removed, so the thread is never unlocked. It must not end either; see childAttr.
		runtime.LockOSThread()
		for f := range d.onThread {
			f()
		}
	}()
	var listener int
	if err := d.run(func() (err error) { listener, err = interceptSyncs(); return err }); err != nil {
		b.t.Skipf("needs the seccomp notifications of Linux 5.19: %v", err)
	}
	b.background.Go(func() { d.serve(listener) })
	return d
}

func (d *bedDisk) run(f func() error) error {
	result := make(chan error)
	d.onThread <- func() { result <- f() }
	return <-result
}

// start starts a program that inherits the filter.
func (d *bedDisk) start(cmd *exec.Cmd) error { return d.run(cmd.Start) }

// interceptSyncs installs the filter on the calling thread and returns its listener. See seccomp_unotify(2).
func interceptSyncs() (int, error) {
	rules := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}, // the number of the system call
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_FSYNC, Jt: 2},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: unix.SYS_FDATASYNC, Jt: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_USER_NOTIF},
	}
	program := unix.SockFprog{Len: uint16(len(rules)), Filter: &rules[0]}
	// As with a real disk, only a fatal signal interrupts the wait.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV | unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return 0, errno
	}
	return int(fd), nil
}

// serve receives the intercepted calls until the test ends.
func (d *bedDisk) serve(listener int) {
	var calls sync.WaitGroup
	defer unix.Close(listener)
	defer calls.Wait()
	for d.bed.ctx.Err() == nil {
		fds := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		unix.Poll(fds, 250)
		if fds[0].Revents&unix.POLLHUP != 0 {
			return
		}
		if fds[0].Revents&unix.POLLIN == 0 {
			continue
		}
		var call struct { // struct seccomp_notif
			id uint64
			_  [72]byte
		}
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_RECV, uintptr(unsafe.Pointer(&call))); errno == 0 {
			calls.Go(func() { d.complete(listener, call.id) })
		}
	}
}

// complete lets an intercepted call continue or fail, after the current delay.
func (d *bedDisk) complete(listener int, id uint64) {
	ctx := d.bed.ctx
	pause(ctx, time.Duration(d.delay.Load()))
	for d.stalled.Load() && ctx.Err() == nil {
		pause(ctx, 20*time.Millisecond)
	}
	response := struct { // struct seccomp_notif_resp
		id    uint64
		_     int64
		errno int32
		flags uint32
	}{id: id, flags: unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE}
	if d.failing.Load() {
		response.errno, response.flags = -int32(unix.EIO), 0
	}
	unix.Syscall(unix.SYS_IOCTL, uintptr(listener), unix.SECCOMP_IOCTL_NOTIF_SEND, uintptr(unsafe.Pointer(&response))) // fails if the caller was killed
}

// fill keeps the disk full, as a growing file does, until free is called.
func (d *bedDisk) fill() (free func()) {
	f, err := os.Create(filepath.Join(d.dir, "filler"))
	d.bed.check(err)
	block := make([]byte, 64<<10)
	grow := func() {
		for {
			if _, err := f.Write(block); err != nil {
				return
			}
		}
	}
	grow()
	stop := d.bed.every(50*time.Millisecond, grow)
	return func() {
		stop()
		f.Close()
		d.bed.check(os.Remove(f.Name()))
	}
}

// remountReadOnly works only on a host without power, because no file may be open for writing.
func (d *bedDisk) remountReadOnly() {
	eventually(d.bed.t, bedTimeout, "the disk is read-only", func() error { return unix.Mount("", d.dir, "", unix.MS_REMOUNT|unix.MS_RDONLY, "") })
}

// every calls f at an interval until stop is called or the test ends.
func (b *testbed) every(interval time.Duration, f func()) (stop func()) {
	ctx, cancel := context.WithCancel(b.ctx)
	done := make(chan struct{})
	b.background.Go(func() {
		defer close(done)
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				f()
			}
		}
	})
	return func() { cancel(); <-done }
}

// bedStderr is the pipe to which all programs of a host write. Its reader, which stands for the journal, can hang.
type bedStderr struct {
	pipe    *os.File
	blocked atomic.Bool
}

func newBedStderr(b *testbed, logPath string) *bedStderr {
	r, w, err := os.Pipe()
	b.check(err)
	log, err := os.OpenFile(logPath, os.O_APPEND|os.O_WRONLY, 0)
	b.check(err)
	s := &bedStderr{pipe: w}
	b.t.Cleanup(func() { w.Close(); r.Close() })
	b.background.Go(func() {
		defer log.Close()
		for lines := bufio.NewReader(r); ; {
			line, err := lines.ReadBytes('\n')
			if err != nil {
				return
			}
			for s.blocked.Load() && b.ctx.Err() == nil {
				pause(b.ctx, 50*time.Millisecond)
			}
			if len(line) > 1 {
				log.Write(line)
			}
		}
	})
	return s
}

// open opens the pipe anew, so that a program that makes its descriptor nonblocking does not affect the others.
func (s *bedStderr) open() (f *os.File, err error) {
	conn, err := s.pipe.SyscallConn()
	if err != nil {
		return nil, err
	}
	closed := conn.Control(func(fd uintptr) { f, err = os.OpenFile(fmt.Sprint("/proc/self/fd/", fd), os.O_WRONLY, 0) })
	return f, cmp.Or(closed, err)
}

// block stops the reader and fills the pipe with empty lines.
func (s *bedStderr) block() {
	s.blocked.Store(true)
	s.pipe.SetWriteDeadline(time.Now().Add(200 * time.Millisecond))
	s.pipe.Write(bytes.Repeat([]byte{'\n'}, 1<<20))
}
