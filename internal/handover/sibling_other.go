//go:build unix && !linux

package handover

import "syscall"

// startSibling starts a child, because only Linux can start a sibling.
func startSibling(cfg Config, attr syscall.ProcAttr) (*process, error) { return startChild(cfg, attr) }
