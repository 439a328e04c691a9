//go:build !linux

package main

import (
	"context"
	"errors"
	"os/exec"
	"time"
)

var errLinux = errors.New("the comparison needs Linux: it pins processes to cores and reads CPU time from /proc")

func startPinned(*exec.Cmd, []int) error { return errLinux }
func pinSelf([]int) error                { return errLinux }
func raiseFileLimit() (int, error)       { return 0, errLinux }
func nap(d time.Duration)                { time.Sleep(d) }

func isolated(context.Context, ...string) (*exec.Cmd, error) { return nil, errLinux }
func delayLine() (func(), error)                             { return nil, errLinux }
