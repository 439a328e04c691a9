package main

import (
	"io"
	"log"
	"os"
	"os/signal"
	"syscall"

	"github.com/lbnode/lbnode/stats/telemetry"
)

// queueLog returns a writer for stderr that never blocks, and keeps a closed stdout or stderr from ending the process.
// The caller must flush the queue before the process exits.
func queueLog(stderr io.Writer, format string) *telemetry.LogQueue {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // unlike signal.Ignore, this does not affect child processes
	out := telemetry.NewLogQueue(stderr, format)
	log.SetOutput(out) // some libraries use the standard logger
	return out
}
