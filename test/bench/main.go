package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// Config holds the settings of a benchmark run. See parseFlags for the flags and [Config.Validate] for the limits.
type Config struct {
	Part      string // balance, flood, proxy, files, ceiling, control or far; empty means all
	Peers     []string
	Only      *regexp.Regexp // selects workloads by id
	Short     bool           // use fewer workloads, sizes and rounds
	Rounds    int
	Together  int           // proxies that the balancing comparison measures at the same time
	Time      time.Duration // duration of one measurement
	Warm      time.Duration // warm-up before each measurement
	Timeout   time.Duration // time limit for the whole run
	Doc       string        // file whose tables are replaced; empty means none
	Dir       string        // scratch directory for binaries, configurations, logs and raw samples
	Node      string        // the lbnode binary
	Before    string        // an older lbnode binary to compare with; may be empty
	ProxyCPUs []int
	LoadCPUs  []int
	Args      []string // the command line, recorded in the report

	Columns   *regexp.Regexp // selects the columns of the part flood
	Trouble   time.Duration  // how long the part flood measures each site after the calm
	FloodRate int            // requests per second that the part flood sends to all sites together
	Seed      uint64         // determines the visits of the part flood
}

// Validate returns an error for the first invalid setting.
func (c Config) Validate() error {
	switch {
	case !slices.Contains([]string{"", "balance", "flood", "proxy", filesPart, ceilingPart, "control", "far", farInside}, c.Part):
		return fmt.Errorf("-part %q must be balance, flood, proxy, files, ceiling, control or far", c.Part)
	case len(c.Peers) == 0:
		return errors.New("-peers must name at least one peer")
	case c.Rounds < 1 || c.Rounds > 100:
		return fmt.Errorf("-rounds %d must be between 1 and 100", c.Rounds)
	case c.Together < 1:
		return fmt.Errorf("-together %d must be at least 1", c.Together)
	case c.Time < 100*time.Millisecond || c.Time > time.Minute:
		return fmt.Errorf("-time %s must be between 100ms and 1m", c.Time)
	case c.Trouble < 10*time.Second || c.Trouble > 10*time.Minute:
		return fmt.Errorf("-trouble %s must be between 10s and 10m", c.Trouble)
	case c.FloodRate < 1:
		return fmt.Errorf("-flood-rate %d must be at least 1", c.FloodRate)
	case c.Warm < 0 || c.Warm > time.Minute:
		return fmt.Errorf("-warm %s must be between 0 and 1m", c.Warm)
	}
	for _, name := range c.Peers {
		if _, ok := peerNamed(name, c); !ok {
			return fmt.Errorf("unknown peer %q in -peers; the peers are %s", name, strings.Join(peerNames(c), ", "))
		}
	}
	for _, cpu := range c.ProxyCPUs {
		for _, other := range c.LoadCPUs {
			if cpu == other {
				return fmt.Errorf("core %d is in both -proxy-cpus and -load-cpus", cpu)
			}
		}
	}
	return nil
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	switch {
	case errors.Is(err, flag.ErrHelp):
	case err != nil:
		fmt.Fprintln(os.Stderr, "bench:", err)
		os.Exit(1)
	}
}

func parseFlags(args []string, stderr io.Writer) (Config, error) {
	cfg := Config{Args: args}
	fs := flag.NewFlagSet("bench", flag.ContinueOnError)
	fs.SetOutput(stderr)
	peers := fs.String("peers", strings.Join(peerNames(cfg), ","), "proxies to compare; ratios are relative to the first one that runs")
	only := fs.String("only", "", "regular expression of workload ids (-list prints them)")
	list := fs.Bool("list", false, "print the workloads and stop")
	proxyCPUs := fs.String("proxy-cpus", "0", "cores for the proxies, which get one thread per core")
	loadCPUs := fs.String("load-cpus", "1", "cores for the origin and the load generator")
	fs.StringVar(&cfg.Part, "part", "", "part to run: balance (ids balance-500, -503, -slow, -pause, -equal and -overload), flood (crowds and crawlers), proxy, files, ceiling (the limits on many cores), control (ids writes, in-force, size and growth) or far (high latency) (default all)")
	fs.BoolVar(&cfg.Short, "short", false, "quick run with fewer workloads and sizes, and 2 rounds of 0.7 s")
	fs.IntVar(&cfg.Rounds, "rounds", 0, "number of rounds (default 3, or 2 with -short)")
	fs.IntVar(&cfg.Together, "together", 4, "number of proxies that the part balance measures at the same time; use 1 on a busy machine")
	fs.DurationVar(&cfg.Time, "time", 0, "duration of one measurement, which may be split into turns (default 1s, or 700ms with -short)")
	fs.DurationVar(&cfg.Warm, "warm", 0, "warm-up before each long measurement (default 300ms)")
	fs.DurationVar(&cfg.Timeout, "timeout", 3*time.Hour, "time limit for the whole run")
	fs.StringVar(&cfg.Doc, "doc", "docs/performance.md", "file to write the tables to; if empty, they are only printed")
	fs.StringVar(&cfg.Dir, "dir", "test/bench/run", "scratch directory")
	fs.StringVar(&cfg.Node, "lbnode", "bin/lbnode", "the lbnode binary")
	fs.StringVar(&cfg.Before, "before", "", "older lbnode binary to compare with; make bench passes the last release")
	columns := fs.String("columns", "", "regular expression of the columns of the part flood, such as '^lbnode$'")
	fs.DurationVar(&cfg.Trouble, "trouble", time.Minute, "how long the part flood measures each site, after 20 s of calm; patient crawlers stay three times as long")
	fs.IntVar(&cfg.FloodRate, "flood-rate", 2500, "requests per second that the part flood sends to all sites together; lower it on a busy machine")
	fs.Uint64Var(&cfg.Seed, "seed", 1, "seed for the visits of the part flood")
	if err := fs.Parse(args); err != nil {
		return cfg, err
	}
	if fs.NArg() > 0 {
		return cfg, fmt.Errorf("unexpected argument %q", fs.Arg(0))
	}
	cfg.setDefaults()
	var err error
	if cfg.Only, err = regexp.Compile(*only); err != nil {
		return cfg, fmt.Errorf("-only: %w", err)
	}
	if cfg.Columns, err = regexp.Compile(*columns); err != nil {
		return cfg, fmt.Errorf("-columns: %w", err)
	}
	if cfg.ProxyCPUs, err = parseCPUs(*proxyCPUs); err != nil {
		return cfg, fmt.Errorf("-proxy-cpus: %w", err)
	}
	if cfg.LoadCPUs, err = parseCPUs(*loadCPUs); err != nil {
		return cfg, fmt.Errorf("-load-cpus: %w", err)
	}
	cfg.Peers = strings.FieldsFunc(*peers, func(r rune) bool { return r == ',' })
	if cfg.Before != "" && !slices.Contains(cfg.Peers, before) {
		cfg.Peers = append(cfg.Peers, before)
	}
	if *list {
		for _, w := range cfg.workloads() {
			fmt.Fprintf(stderr, "%-16s %s\n", w.ID, w.Name)
		}
		for _, r := range floodRows(cfg.Trouble) {
			fmt.Fprintf(stderr, "%-16s %s\n", "flood-"+r.id, r.name)
		}
		return cfg, flag.ErrHelp
	}
	return cfg, cfg.Validate()
}

// setDefaults fills in the defaults that depend on -short.
func (c *Config) setDefaults() {
	rounds, length, warm := 3, time.Second, 300*time.Millisecond
	if c.Short {
		rounds, length, warm = 2, 700*time.Millisecond, 300*time.Millisecond
	}
	if c.Rounds == 0 {
		c.Rounds = rounds
	}
	if c.Time == 0 {
		c.Time = length
	}
	if c.Warm == 0 {
		c.Warm = warm
	}
}

// parseCPUs parses a comma-separated list of core numbers. An empty list means no pinning.
func parseCPUs(s string) ([]int, error) {
	var cpus []int
	for f := range strings.SplitSeq(s, ",") {
		if f == "" {
			continue
		}
		n, err := strconv.Atoi(f)
		if err != nil || n < 0 || n > 1023 {
			return nil, fmt.Errorf("%q is not a core number", f)
		}
		cpus = append(cpus, n)
	}
	return cpus, nil
}

func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	cfg, err := parseFlags(args, stderr)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, cfg.Timeout, fmt.Errorf("-timeout %s expired", cfg.Timeout))
	defer cancel()
	if cfg.Part == farInside {
		return measureFarInside(ctx, cfg, stdout, stderr)
	}
	host := describeMachine() // read the load average before the benchmark raises it
	publish := func(m marks, report string) error { return m.publish(stdout, cfg.Doc, report) }
	if cfg.Part == "" || cfg.Part == "balance" {
		for _, c := range comparisons() {
			report, err := measureBalance(ctx, cfg, c, stderr)
			if err := errors.Join(err, publish(c.marks(), report)); err != nil {
				return err
			}
		}
		if cfg.Part == "balance" {
			return nil
		}
	}
	if cfg.Part == "" || cfg.Part == "flood" {
		report, err := measureFlood(ctx, cfg, stderr)
		if err = errors.Join(err, publish(floodMarks, report)); err != nil || cfg.Part == "flood" {
			return err
		}
	}
	if cfg.Part == "" || cfg.Part == "far" {
		fmt.Fprint(stdout, measureFar(ctx, cfg, stderr))
		if cfg.Part == "far" {
			return nil
		}
	}
	if cfg.Part == "" || cfg.Part == "control" { // measure the control plane before the proxy benchmark pins this process
		report, err := measureControl(ctx, cfg, host, stderr)
		if err = errors.Join(err, publish(controlMarks, report)); err != nil || cfg.Part == "control" {
			return err
		}
	}
	runsEverything := cfg.Part == "" && cfg.Only.String() == ""
	if runsEverything || cfg.Part == ceilingPart {
		if err := publishCeilings(ctx, cfg, host, stdout, stderr); err != nil || !runsEverything {
			return err
		}
	}
	if cfg.Part != filesPart {
		err := measureProxies(ctx, cfg, host, proxyMarks, stdout, stderr)
		if err != nil || !runsEverything {
			return err
		}
	}
	return measureProxies(ctx, cfg.forFiles(), host, filesMarks, stdout, stderr)
}

// measureProxies runs the selected workloads on each proxy, and writes the tables between the marks.
func measureProxies(ctx context.Context, cfg Config, host machine, m marks, stdout, stderr io.Writer) error {
	began := time.Now()
	l, err := newLab(ctx, cfg, stderr)
	if err != nil {
		return err
	}
	defer l.close()
	proc := procFS{root: "/proc"}
	from, errFrom := proc.ticks()
	res, err := l.measureAll(ctx)
	to, errTo := proc.ticks()
	if err := errors.Join(errFrom, err, errTo); err != nil {
		return err
	}
	host.Steal = to.stealSince(from)
	return m.publish(stdout, cfg.Doc, makeReport(cfg, host, l.peers, res, began))
}
