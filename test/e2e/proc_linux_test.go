package e2e

import "syscall"

// childAttr makes the kernel kill a child if the test process dies without cleaning up, for example on a test timeout.
// The kernel also does so when the thread that started the child ends, so no goroutine may return while it is locked to a thread.
func childAttr() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
