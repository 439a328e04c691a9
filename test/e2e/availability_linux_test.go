package e2e

import (
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"
)

var (
	scenariosFlag = flag.String("e2e.availability", "", "compare outages with keepalived's in the scenarios whose IDs match this regular expression")
	testbedsFlag  = flag.Int("e2e.testbeds", 4, "number of availability scenarios that run at the same time")
	tableFlag     = flag.String("e2e.table", "", "Markdown file in which to replace the availability table")
)

const (
	outageMargin = time.Second // by which lbnode's outage may exceed keepalived's
	shareMargin  = 10          // the percentage points by which lbnode may serve fewer of a kind of clients

	tableBegin = "<!-- begin: make availability -->\n"
	tableEnd   = "<!-- end: make availability -->\n"
)

// TestAvailability measures the outage of each scenario in [badDays] for lbnode's default mode, for without_quorum:
// claim, and for keepalived with HAProxy. A second run of each scenario, the subtest "tuned", measures those two with
// short timers. See availabilityRow.misses for the target.
func TestAvailability(t *testing.T) {
	if *scenariosFlag == "" {
		t.Skip("part of make availability")
	}
	selected, err := regexp.Compile(*scenariosFlag)
	if err != nil {
		t.Fatal(err)
	}
	days := slices.DeleteFunc(badDays(), func(d badDay) bool { return !selected.MatchString(d.id) })
	if len(days) == 0 {
		t.Fatalf("no scenario matches %q", selected)
	}
	rows, slots := make([]availabilityRow, len(days)), make(chan struct{}, max(*testbedsFlag, 1))
	var wg sync.WaitGroup
	for i, day := range days {
		rows[i].badDay = day
		needed := 1
		if day.crowd != "" {
			needed = cap(slots)
		}
		for range needed {
			slots <- struct{}{}
		}
		wg.Go(func() { // t.Parallel would limit the scenarios, which mostly wait, to the number of cores
			defer func() {
				for range needed {
					<-slots
				}
			}()
			rows[i].repeat(t, day.id+"/default", rows[i].measure)
			rows[i].repeat(t, day.id+"/tuned", rows[i].measureTuned)
		})
		pause(t.Context(), time.Second) // setting up is the busiest part of a scenario
	}
	wg.Wait()
	fmt.Print("\n", availabilityTable(rows), "\n")
	if *tableFlag != "" {
		version, err := exec.Command(filepath.Join(binDir, "lbnode"), "version").Output()
		if err != nil {
			t.Fatal(err)
		}
		source := fmt.Sprintf("\nMeasured with %s on %s.\n", bytes.TrimSpace(version), time.Now().UTC().Format(time.DateOnly))
		replaceTable(t, *tableFlag, availabilityTable(rowsForManual(rows))+source)
	}
}

// rowsForManual returns typical rows for each kind of fault, and every row in which lbnode missed its target.
func rowsForManual(rows []availabilityRow) []availabilityRow {
	typical := []string{
		"holder-lost", "holder-lost-lease", "proxy-killed", "proxy-frozen", "standbys-lost", "two-lost", "pair-holder-lost", "drained-voter",
		"holder-unplugged", "cluster-network", "loss-20", "stall-holder-lost", "full-holder-lost", "boot-one", "boot-all",
		"panic-apply", "crash-commit", "crash-request", "upgrade", "restart-holder", "restart-all", "wrong-health-port",
		"starved", "pauses", "pauses-lease", "slow-headers", "hung-pool", "full-link", "slow-clients", "handshakes",
	}
	return slices.DeleteFunc(slices.Clone(rows), func(r availabilityRow) bool {
		return !slices.Contains(typical, r.id) && len(r.misses()) == 0
	})
}

// In a few scenarios, service returns and the default mode never has two holders. This test checks no times, so it
// also passes on a busy machine.
func TestAvailability_serviceReturns(t *testing.T) {
	t.Parallel()
	for _, day := range badDays() {
		if !slices.Contains([]string{"pair-holder-lost", "stall-holder-lost", "cluster-network-holder-lost"}, day.id) {
			continue
		}
		t.Run(day.id, func(t *testing.T) {
			t.Parallel()
			b := day.begin(t)
			if b.claim == nil {
				t.Fatal("lbnode rejects without_quorum: claim")
			}
			want := b.addresses()
			if day.minority {
				want = want[1:]
			}
			b.wait(1.5) // until no successful request from before the fault counts
			eventually(t, bedTimeout, "service returns", func() error { return serving(want...) })
			if two := b.results()[b.strict.name].twoHolders; two > 0 {
				t.Errorf("the default mode had two holders for %s", two)
			}
		})
	}
}

// begin starts a testbed and causes the scenario's fault.
func (d badDay) begin(t *testing.T) *testbed {
	t.Helper()
	b := newTestbed(t, d.bed)
	if d.prepare != nil {
		d.prepare(b)
	}
	b.measure()
	d.fault(b)
	return b
}

// availabilityRow is a scenario with its results by address, which are nil if it could not be measured.
type availabilityRow struct {
	badDay
	results   map[string]bedResult
	tuned     map[string]bedResult // of the run in which keepalived and HAProxy are tuned
	disturbed bool                 // the machine was too busy for the latest run
}

// repeat runs a measurement as a subtest, up to three times if the machine is too busy.
func (r *availabilityRow) repeat(t *testing.T, name string, measure func(*testing.T)) {
	for range 3 {
		r.disturbed = false
		t.Run(name, measure)
		if !r.disturbed {
			return
		}
	}
}

// play runs a scenario and returns its results. It skips the test if the machine was too busy.
func (r *availabilityRow) play(t *testing.T, day badDay) (*testbed, map[string]bedResult) {
	b := day.begin(t)
	b.wait(day.watch)
	results := b.results()
	if day.panics && !slices.ContainsFunc(b.hosts, func(h *bedHost) bool { return strings.Contains(h.log(), "injected fault") }) {
		t.Fatal("no node has hit the injected bug")
	}
	if lost := results[b.control.name].outage; lost > outageMargin/4 && results[b.strict.name].twoHolders == 0 {
		r.disturbed = true
		t.Skipf("the machine is too busy: a server without faults had an outage of %s", lost)
	}
	return b, results
}

func (r *availabilityRow) measure(t *testing.T) {
	b, results := r.play(t, r.badDay)
	r.results = results
	t.Log(r)
	for _, miss := range r.misses() {
		if !r.loses || results[b.strict.name].twoHolders > 0 {
			t.Error(miss)
		}
	}
	if r.writes {
		eventually(t, 30*time.Second, "the cluster accepts changes", func() error { return b.tryPut("/pools/afterward", "{}") })
	}
}

func (r *availabilityRow) measureTuned(t *testing.T) {
	day := r.badDay
	day.bed.tuned = true
	_, r.tuned = r.play(t, day)
	t.Log(r)
	if two := r.tuned["default"].twoHolders; two > 0 {
		t.Errorf("the default mode had two holders for %s", two)
	}
}

// misses returns the ways in which lbnode missed its target: to be at most outageMargin worse than untuned keepalived, in the
// default mode only if a majority is alive, and never to have two holders in the default mode. A crowd and the mixed
// traffic may be at most shareMargin worse off.
func (r *availabilityRow) misses() (misses []string) {
	peer := r.results["keepalived"]
	for _, mode := range []string{"default", "claim"} {
		got, measured := r.results[mode]
		if measured && !(r.minority && mode == "default") && got.outage > peer.outage+outageMargin {
			misses = append(misses, fmt.Sprintf("mode %s: the outage was %s, and keepalived's was %s", mode, got.outage, peer.outage))
		}
		if got.crowd.below(peer.crowd) {
			misses = append(misses, fmt.Sprintf("mode %s: %s: %s, and %s with keepalived", mode, r.crowd, got.crowd, peer.crowd))
		}
		if got.mixed.below(peer.mixed) {
			misses = append(misses, fmt.Sprintf("mode %s: %s of the mixed traffic was served, and %s with keepalived", mode, got.mixed, peer.mixed))
		}
	}
	if two := r.results["default"].twoHolders; two > 0 {
		misses = append(misses, fmt.Sprintf("the default mode had two holders for %s", two))
	}
	return misses
}

// verdict compares lbnode with untuned keepalived. A row in which only the mode claim keeps up is not simply met.
func (r *availabilityRow) verdict() string {
	_, hasClaim := r.results["claim"]
	needsClaim := r.results["default"].outage > r.results["keepalived"].outage+outageMargin
	switch {
	case r.results == nil:
		return "not measured"
	case len(r.misses()) > 0:
		return "**missed**"
	case needsClaim && !hasClaim: // an older version
		return "**missed**"
	case needsClaim:
		return "**only with `claim`**"
	}
	return "met"
}

// String returns the row in Markdown. A crowd and the mixed traffic each add a line.
func (r *availabilityRow) String() string {
	title := r.title
	if r.minority {
		title += " †"
	}
	text := r.line(title, bedResult.String, r.verdict())
	if r.crowd != "" {
		text += "\n" + r.line("… "+r.crowd, func(result bedResult) string { return result.crowd.String() }, "")
		text += "\n" + r.line("… mixed traffic served", func(result bedResult) string { return result.mixed.String() }, "")
	}
	return text
}

// line returns a line of the table, in which figure formats each result.
func (r *availabilityRow) line(title string, figure func(bedResult) string, verdict string) string {
	cell := func(results map[string]bedResult, name string) string {
		result, ok := results[name]
		if !ok {
			return "–"
		}
		return figure(result)
	}
	cells := []string{title, cell(r.results, "default"), cell(r.results, "claim"), cell(r.results, "keepalived"), cell(r.tuned, "keepalived"), verdict}
	return "| " + strings.Join(cells, " | ") + " |"
}

func TestAvailabilityRow_crowd(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		own  bedResult // keepalived serves 80 % of both kinds of clients
		want string
	}{
		{bedResult{crowd: bedShare{75, 100}, mixed: bedShare{100, 100}}, "met"},
		{bedResult{crowd: bedShare{60, 100}, mixed: bedShare{100, 100}}, "**missed**"},
		{bedResult{crowd: bedShare{100, 100}, mixed: bedShare{60, 100}}, "**missed**"},
	} {
		peer := bedResult{crowd: bedShare{8, 10}, mixed: bedShare{8, 10}}
		row := availabilityRow{results: map[string]bedResult{"default": c.own, "claim": {}, "keepalived": peer}}
		if got := row.verdict(); got != c.want {
			t.Errorf("%s and %s: the verdict is %s", c.own.crowd, c.own.mixed, got)
		}
	}
}

func TestAvailabilityRow_verdict(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		minority      bool
		strict, claim time.Duration // keepalived's outage is 3 s
		want          string
	}{
		{false, time.Second, time.Second, "met"},
		{false, 10 * time.Second, time.Second, "**missed**"},
		{true, time.Second, time.Second, "met"},
		{true, 10 * time.Second, time.Second, "**only with `claim`**"},
		{true, 10 * time.Second, 10 * time.Second, "**missed**"},
	} {
		row := availabilityRow{
			badDay:  badDay{minority: c.minority},
			results: map[string]bedResult{"default": {outage: c.strict}, "claim": {outage: c.claim}, "keepalived": {outage: 3 * time.Second}},
		}
		if got := row.verdict(); got != c.want {
			t.Errorf("%+v: the verdict is %s", c, got)
		}
	}
}

func (r bedResult) String() string {
	text := fmt.Sprintf("%.1f", r.outage.Seconds())
	if r.down {
		text = fmt.Sprintf("down (%.0f)", r.outage.Seconds())
	}
	if r.twoHolders > 0 {
		text += fmt.Sprintf(", two holders for %.1f", cmp.Or(r.twoHolders.Round(bedRequestEvery), bedRequestEvery).Seconds())
	}
	return text
}

func availabilityTable(rows []availabilityRow) string {
	var table strings.Builder
	table.WriteString("| Scenario | Default | `claim` | keepalived | keepalived, tuned | Target |\n|---|--:|--:|--:|--:|---|\n")
	for _, r := range rows {
		fmt.Fprintln(&table, &r)
	}
	return table.String()
}

// replaceTable replaces the text between the markers in a file.
func replaceTable(t *testing.T, file, table string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	before, rest, _ := strings.Cut(string(text), tableBegin)
	_, after, found := strings.Cut(rest, tableEnd)
	if !found {
		t.Fatalf("%s needs these lines around the table:\n%s%s", file, tableBegin, tableEnd)
	}
	if err := os.WriteFile(file, []byte(before+tableBegin+table+tableEnd+after), 0o644); err != nil {
		t.Fatal(err)
	}
}
