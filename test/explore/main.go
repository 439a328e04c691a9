//go:build linux

// Explore is the random test of the whole product. It runs plans of operations and faults against real binaries, with
// many kinds of clients throughout, and judges what the clients and the backends saw. See DESIGN.md.
//
//	go run ./test/explore -bin bin -previous bin/releases/0.5.0 -for 10m
//	go run ./test/explore -bin bin -seeds 7,20-29
//	go run ./test/explore -bin bin bin/explore/seed-7.plan
//
// It needs root, ip, nft and nsenter. Each plan runs in its own network, mount and process namespaces.
package main

import (
	"context"
	"embed"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"os/signal"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/lbnode/lbnode/test/explore/plan"
)

//go:embed testdata/*.plan
var savedPlans embed.FS

// fixedSeeds lists the seeds for the -fixed flag.
const fixedSeeds = "1-8"

type options struct {
	bin, previous, out string
	seeds              string
	length             time.Duration
	fixed, stories     bool
	parallel           int
	shrink             time.Duration
	print              bool
	first              bool
	keep               bool
	manyLoops          bool
}

func main() {
	if dir := os.Getenv(labVariable); dir != "" {
		os.Exit(runLab(dir))
	}
	var o options
	flag.StringVar(&o.bin, "bin", "bin", "directory of the lbnode and lbctl to test")
	flag.StringVar(&o.previous, "previous", "", "directory of the release that some plans start on (default: -bin)")
	flag.StringVar(&o.out, "out", "bin/explore", "directory for failing plans and their logs")
	flag.StringVar(&o.seeds, "seeds", "", "seeds to run, such as 7,20-29")
	flag.DurationVar(&o.length, "for", 0, "start plans with new seeds for this long")
	flag.BoolVar(&o.fixed, "fixed", false, "run the saved plans, the stories and the fixed seeds")
	flag.BoolVar(&o.stories, "stories", false, "run the stories of plan/stories.go")
	flag.IntVar(&o.parallel, "parallel", 3*runtime.NumCPU(), "most plans that run at once; they start only while the machine has idle CPU time")
	flag.DurationVar(&o.shrink, "shrink", 5*time.Minute, "time limit for shrinking the failing plans of seeds")
	flag.BoolVar(&o.print, "print", false, "print the plans instead of running them")
	flag.BoolVar(&o.first, "first", false, "stop at the first fault that is not known")
	flag.BoolVar(&o.keep, "keep", false, "also save the plans and logs that show no fault")
	flag.BoolVar(&o.manyLoops, plan.OptionManyLoops, false, "run every node with 16 event loops")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := explore(ctx, o, flag.Args())
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "explore:", err)
		os.Exit(1)
	}
}

// A job is a plan with a name for its files.
type job struct {
	name      string
	plan      plan.Plan
	generated bool
}

func explore(ctx context.Context, o options, files []string) error {
	jobs, err := listJobs(o, files)
	if err != nil {
		return err
	}
	if o.print {
		for _, j := range jobs {
			fmt.Printf("# %s\n%s", j.name, j.plan)
		}
		return nil
	}
	if len(jobs) == 0 && o.length == 0 {
		return errors.New("nothing to run; give -for, -seeds, -stories, -fixed or the files of plans")
	}
	d, err := newDriver(o)
	if err != nil {
		return err
	}
	return errors.Join(d.explore(ctx, withNewSeeds(jobs, o.length)), os.RemoveAll(d.work))
}

func listJobs(o options, files []string) (jobs []job, err error) {
	read := os.ReadFile
	if o.fixed {
		o.seeds = fixedSeeds
		read = savedPlans.ReadFile
		if files, err = fs.Glob(savedPlans, "testdata/*.plan"); err != nil {
			return nil, err
		}
	}
	seeds, err := parseSeeds(o.seeds)
	if err != nil {
		return nil, err
	}
	for _, seed := range seeds { // these take longest, so they start first
		jobs = append(jobs, seedJob(seed))
	}
	if o.fixed || o.stories {
		for i, p := range plan.Stories() {
			jobs = append(jobs, job{name: fmt.Sprint("stories-", i+1), plan: p})
		}
	}
	for _, file := range files {
		text, err := read(file)
		if err != nil {
			return nil, err
		}
		p, err := plan.Parse(string(text))
		if err != nil {
			return nil, fmt.Errorf("%s: %w", file, err)
		}
		jobs = append(jobs, job{name: strings.TrimSuffix(filepath.Base(file), ".plan"), plan: p})
	}
	return jobs, nil
}

func seedJob(seed uint64) job {
	return job{name: fmt.Sprint("seed-", seed), plan: plan.Generate(seed), generated: true}
}

func parseSeeds(text string) (seeds []uint64, err error) {
	for part := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' }) {
		from, to, isRange := strings.Cut(part, "-")
		if !isRange {
			to = from
		}
		first, firstErr := strconv.ParseUint(from, 10, 64)
		last, lastErr := strconv.ParseUint(to, 10, 64)
		if firstErr != nil || lastErr != nil || last < first {
			return nil, fmt.Errorf("-seeds: %q is neither a number nor a range such as 20-29", part)
		}
		for seed := first; seed <= last; seed++ {
			seeds = append(seeds, seed)
		}
	}
	return seeds, nil
}

// withNewSeeds yields the jobs, and then plans with new seeds until some time has passed.
func withNewSeeds(jobs []job, length time.Duration) iter.Seq[job] {
	return func(yield func(job) bool) {
		began := time.Now()
		for _, j := range jobs {
			if !yield(j) {
				return
			}
		}
		for seed := uint64(began.Unix()) * 10; time.Since(began) < length; seed++ {
			if !yield(seedJob(seed)) {
				return
			}
		}
	}
}
