// Command lbagent runs on a backend server, registers it with an lbnode cluster and reports its load. The
// implementation is in package cmd/lbagent/agent. The commands for containers are in package cmd/lbagent/docker.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/lbnode/lbnode/cmd/lbagent/agent"
	"github.com/lbnode/lbnode/internal/buildinfo"
	"github.com/lbnode/lbnode/stats/telemetry"
)

// Exit codes, the same as lbctl's.
const (
	exitOK         = 0
	exitFailed     = 1
	exitUsage      = 2
	exitIncomplete = 7 // the drain timed out
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	context.AfterFunc(ctx, stop) // a second signal kills the process immediately
	code := run(ctx, os.Args[1:], os.Environ(), os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

func run(ctx context.Context, args, environ []string, stdout, stderr io.Writer) int {
	if len(args) == 1 && (args[0] == "version" || args[0] == "--version") {
		fmt.Fprintln(stdout, "lbagent", buildinfo.Version())
		return exitOK
	}
	if len(args) > 0 && (args[0] == agent.CommandDocker || args[0] == agent.CommandStop || args[0] == agent.CommandDrain) {
		return runContainers(ctx, args, environ, stdout, stderr)
	}
	cfg, err := agent.Load(args, environ, stdout)
	if errors.Is(err, flag.ErrHelp) {
		return exitOK
	}
	if err != nil {
		fmt.Fprintln(stderr, "lbagent:", err)
		return exitUsage
	}
	queue := telemetry.QueueProcessLog(stderr, cfg.LogFormat)
	defer queue.Flush()
	stderr = queue
	log := telemetry.NewLogger(stderr, cfg.LogFormat, cfg.LogLevel)
	for _, text := range cfg.Warnings {
		log.Warn(text)
	}
	a, err := agent.New(cfg, buildinfo.Version(), log)
	if err != nil {
		fmt.Fprintln(stderr, "lbagent:", err)
		return exitUsage
	}
	if err := a.Run(ctx); err != nil {
		fmt.Fprintln(stderr, "lbagent:", err)
		if errors.Is(err, agent.ErrNotIdle) {
			return exitIncomplete
		}
		return exitFailed
	}
	return exitOK
}
