//go:build !linux

package engine

import "time"

func currentThreadID() int { return 0 }

func threadUsage(int) (cpu time.Duration, runnable bool) { return 0, false }
