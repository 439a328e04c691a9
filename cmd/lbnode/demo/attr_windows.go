package demo

import "syscall"

// childAttr leaves a child in the demo's process group. Windows cannot send SIGTERM, so Ctrl-C must reach the children
// directly.
func childAttr() *syscall.SysProcAttr { return nil }
