package engine

import (
	"bytes"
	"os"
	"strconv"
	"syscall"
	"time"
)

// userHZ is the number of clock ticks per second in /proc.
const userHZ = 100

func currentThreadID() int { return syscall.Gettid() }

// threadUsage returns the CPU time of one of this process's threads, and whether the thread is running or waiting for
// the CPU. It returns zero values if they are unknown. See proc_pid_stat(5).
func threadUsage(id int) (cpu time.Duration, runnable bool) {
	b, err := os.ReadFile("/proc/self/task/" + strconv.Itoa(id) + "/stat")
	fields := bytes.Fields(b[bytes.LastIndexByte(b, ')')+1:])
	if err != nil || len(fields) < 13 {
		return 0, false
	}
	for _, f := range fields[11:13] { // utime and stime
		ticks, _ := strconv.ParseInt(string(f), 10, 64) // the kernel writes a number
		cpu += time.Duration(ticks) * (time.Second / userHZ)
	}
	return cpu, fields[0][0] == 'R'
}
