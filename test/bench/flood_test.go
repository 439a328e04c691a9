package main

import (
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/internal/flood"
)

func TestPercentOf_hidesNoRequest(t *testing.T) {
	for _, tt := range []struct {
		part, whole int
		want        string
	}{{0, 0, "–"}, {0, 5, "0"}, {1, 100000, "0.1"}, {2, 3, "67"}, {99999, 100000, "99.9"}, {5, 5, "100"}} {
		if got := percentOf(tt.part, tt.whole); got != tt.want {
			t.Errorf("percentOf(%d, %d) = %s, want %s", tt.part, tt.whole, got, tt.want)
		}
	}
}

func TestFloodReport(t *testing.T) {
	column := floodColumns()[0]
	swarm := &floodCell{row: floodRow{id: "swarm", name: "swarm"}, column: column, trouble: time.Minute}
	swarm.tally.Add(flood.Result{At: time.Second, Served: true}) // the calm does not count
	swarm.tally.Add(flood.Result{At: floodCalm})                 // the onset does
	swarm.tally.Add(flood.Result{At: floodCalm + 40*time.Second, Served: true, Waited: true, Refused: true, GotCookie: true, FirstVisit: true})
	quiet := &floodCell{row: floodRow{id: "quiet", name: "quiet", table: harmlessTable}, column: column, trouble: time.Minute}
	quiet.tally.Add(flood.Result{At: floodCalm, Served: true, GotCookie: true, Late: time.Second})
	report := floodReport{cells: []*floodCell{swarm, quiet}, columns: []floodColumn{column}, trouble: time.Minute}
	got := strings.Join(strings.Fields(report.String()), " ")
	for _, want := range []string{"| swarm | 50 |", "| quiet | 100? (100 cookie) |", "are void"} {
		if !strings.Contains(got, want) {
			t.Errorf("the report lacks %q:\n%s", want, report)
		}
	}
}

func TestFloodCell_recovery(t *testing.T) {
	for steps, want := range map[string]string{"++++++": "0 s", "--++++": "10 s", "-+-+++": "15 s", "-----+": "never", "++++--": "never"} {
		c := &floodCell{trouble: time.Duration(len(steps)) * floodStep}
		for i, step := range steps {
			c.tally.Add(flood.Result{At: floodCalm + time.Duration(i)*floodStep, Served: step == '+'})
		}
		if got := c.recovery(); got != want {
			t.Errorf("the recovery of %s is %s, want %s", steps, got, want)
		}
	}
}

func TestSplitIntoWaves(t *testing.T) {
	var cells []*floodCell
	for range 10 {
		cells = append(cells, &floodCell{row: floodRow{groups: []flood.Group{{Rate: 100}}}})
	}
	if got := len(splitIntoWaves(cells, 2000, 2500)); got != 3 {
		t.Errorf("6,000 sockets and a limit of 2,500 files give %d waves, want 3", got)
	}
	for limit, want := range map[int]int{1: 10, 300: 4, 2000: 1} {
		if got := len(splitIntoWaves(cells, limit, 1<<20)); got != want {
			t.Errorf("a limit of %d gives %d waves, want %d", limit, got, want)
		}
	}
}
