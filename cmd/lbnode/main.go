// Command lbnode runs one node of a highly available load balancer cluster. It parses the command line and calls
// package node. The subcommands check, demo, join, recover, rejoin, keygen and version are described by `lbnode --help`.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"runtime"
	"syscall"

	"github.com/lbnode/lbnode/cluster/transport"
	"github.com/lbnode/lbnode/cmd/lbnode/demo"
	"github.com/lbnode/lbnode/entry/vip/guard"
	"github.com/lbnode/lbnode/internal/buildinfo"
	"github.com/lbnode/lbnode/internal/handover"
	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/node"
	"github.com/lbnode/lbnode/node/config"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats/telemetry"
)

// Exit codes.
const (
	exitOK     = 0
	exitFailed = 1 // the node could not start, or had to stop
	exitUsage  = 2 // the arguments or settings are invalid
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	code := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	os.Exit(code)
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	command := ""
	if len(args) > 0 && len(args[0]) > 0 && args[0][0] != '-' {
		command, args = args[0], args[1:]
	} else if len(args) == 1 && args[0] == "--version" {
		command, args = "version", nil
	}
	switch command {
	case "", "run":
		return runNode(ctx, args, stdout, stderr)
	case "demo":
		if err := demo.Run(ctx, args, stdout, stderr); err != nil {
			fmt.Fprintln(stderr, "lbnode demo:", err)
			return exitFailed
		}
		return exitOK
	case "check":
		return runCheck(args, stdout, stderr)
	case "join":
		return runJoin(ctx, args, stdout, stderr)
	case "recover":
		return runRecover(args, stdout, stderr)
	case "rejoin":
		return runRejoin(ctx, args, stdout, stderr)
	case "guard":
		out := telemetry.QueueProcessLog(stderr, "text") // the guard must kill a suspended node even if it cannot say so
		defer out.Flush()
		if err := guard.Run(args, os.Stdin, out); err != nil {
			fmt.Fprintln(out, "lbnode:", err)
			return exitUsage
		}
		return exitOK
	case "keygen", "version":
		return runPrint(command, args, stdout, stderr)
	case "help":
		return runNode(ctx, []string{"-h"}, stdout, stderr)
	}
	fmt.Fprintf(stderr, "lbnode: unknown command %q; see lbnode --help\n", command)
	return exitUsage
}

// runPrint implements `lbnode keygen` and `lbnode version`. It rejects arguments, so that `lbnode keygen FILE` does not
// appear to have written a file.
func runPrint(command string, args []string, stdout, stderr io.Writer) int {
	switch {
	case command == "version" && len(args) == 1 && (args[0] == "-v" || args[0] == "--verbose"):
		fmt.Fprintf(stdout, "lbnode %s\ncommands protocol %d\n%s %s/%s\n", buildinfo.Version(), state.CommandProtocol, runtime.Version(), runtime.GOOS, runtime.GOARCH)
	case len(args) > 0:
		fmt.Fprintf(stderr, "lbnode: %s does not accept the argument %q; it prints to standard output\n", command, args[0])
		return exitUsage
	case command == "keygen":
		fmt.Fprintln(stdout, transport.NewKey())
	default:
		fmt.Fprintln(stdout, "lbnode", buildinfo.Version())
	}
	return exitOK
}

func runNode(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	command := os.Args
	if !handover.MayBeReplaced() {
		command = nil
	}
	before, err := handover.Inherited()
	if err != nil {
		fmt.Fprintln(stderr, "lbnode:", err)
		return exitUsage
	}
	files := node.Files(before)
	cfg, err := config.LoadFrom(files, args, os.Environ(), stdout)
	if errors.Is(err, flag.ErrHelp) {
		return exitOK
	}
	if err != nil {
		before.Refuse(err)
		fmt.Fprintln(stderr, "lbnode:", err)
		return exitUsage
	}
	again := func() (config.Config, error) { return config.Load(args, os.Environ(), io.Discard) }
	return serve(ctx, cfg, node.Options{Command: command, Before: before, Files: files, LoadSettings: again}, stdout, stderr)
}

// serve runs a node until ctx is done or the node fails, and returns the exit code.
func serve(ctx context.Context, cfg config.Config, opts node.Options, stdout, stderr io.Writer) int {
	out := telemetry.QueueProcessLog(stderr, cfg.LogFormat)
	defer out.Flush()
	log := telemetry.NewLogger(out, cfg.LogFormat, cfg.LogLevel)
	for _, text := range cfg.Warnings {
		log.Warn("possible mistake in the settings", "warning", text)
	}
	addSpareProcessor()
	opts.LogQueue, opts.Kubernetes = out, os.Getenv("KUBERNETES_SERVICE_HOST") != ""
	opts.Version, opts.Logger, opts.Stdout, opts.Guard = buildinfo.Version(), log, stdout, guardCommand()
	if err := runWith(ctx, cfg, opts); err != nil {
		opts.Before.Refuse(err)
		out.Flush() // make room in the queue
		fmt.Fprintln(out, "lbnode:", err)
		return exitFailed
	}
	return exitOK
}

func runWith(ctx context.Context, cfg config.Config, opts node.Options) (err error) {
	if err := node.Preflight(cfg, opts.Before); err != nil {
		return err
	}
	if err := opts.Before.Await(handover.Hello{Version: opts.Version, InheritsVIPs: cfg.VIP != config.VIPOff}); err != nil {
		return err
	}
	if opts.Given, err = givenSockets(opts.Before); err != nil {
		return err
	}
	n, err := node.New(cfg, opts)
	if err != nil {
		return err
	}
	defer onHangup(n.Reload)()
	return n.Run(ctx)
}

// givenSockets returns the listening sockets inherited from the previous process in an upgrade, or else from systemd.
func givenSockets(before *handover.Predecessor) (*listen.Sockets, error) {
	if before != nil {
		return before.Sockets, nil
	}
	return listen.FromSystemd()
}

// onHangup calls f for each SIGHUP, until stop is called.
func onHangup(f func()) (stop func()) {
	hangups, done := make(chan os.Signal, 1), make(chan struct{})
	signal.Notify(hangups, syscall.SIGHUP)
	go func() {
		defer close(done)
		for range hangups {
			f()
		}
	}()
	return func() {
		signal.Stop(hangups)
		close(hangups)
		<-done
	}
}

// guardCommand returns the command line for `lbnode guard`, the node's helper process, or nil if the path of the
// executable is unknown. It also returns nil for the first process of a container, which a child cannot kill.
func guardCommand() []string {
	self, err := os.Executable()
	if err != nil || os.Getpid() == 1 {
		return nil
	}
	return []string{self, "guard"}
}
