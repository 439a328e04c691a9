package events

import (
	"strings"
	"testing"

	"github.com/lbnode/lbnode/status"
)

func TestStory_flood(t *testing.T) {
	t.Parallel()
	type period struct {
		seconds, rate int
		fault         fault
	}
	calm := period{180, 2, fault{}}
	full := fault{failing: 0.7}
	hung := fault{failing: 1, hangs: true, down: true}
	broken := fault{failing: 1, down: true}
	for _, tt := range []struct {
		name    string
		periods []period
		flooded bool
	}{
		{"backlog", []period{calm, {10, 40, fault{}}, {20, 40, hung}}, true},
		{"errors when full", []period{calm, {20, 40, full}}, true},
		{"for half an hour", []period{calm, {1800, 40, full}}, true},
		{"young site", []period{{100, 0, fault{}}, {25, 2, fault{}}, {20, 40, full}}, true},
		{"broken", []period{calm, {20, 2, broken}}, false},
		{"hung", []period{calm, {20, 2, hung}}, false},
		{"broken, and the clients retry", []period{calm, {20, 40, broken}}, false},
		{"the clients return after an outage", []period{calm, {30, 2, broken}, {20, 40, fault{}}}, false},
		{"hung after it has served the rise", []period{calm, {60, 40, fault{}}, {20, 40, hung}}, false},
		{"never worked", []period{{100, 0, fault{}}, {20, 40, hung}}, false},
	} {
		s := newSite(t, 1, 0)
		var last fault
		for _, p := range tt.periods {
			s.rate = p.rate
			s.run(p.seconds, p.fault)
			last = p.fault
		}
		findings := status.Of(s.facts(last)).Findings
		if len(findings) == 0 {
			t.Errorf("%s: there is no finding", tt.name)
		}
		for _, f := range findings {
			namesRise := strings.Contains(f.Text, "rose from 2 to 40 per second")
			advisesTop := strings.HasPrefix(f.Fix, "run `lbctl top shop.test`") && !strings.Contains(f.Fix, "replace")
			if namesRise != tt.flooded || advisesTop != tt.flooded {
				t.Errorf("%s: the finding is %q, with the fix %q", tt.name, f.Text, f.Fix)
			}
		}
	}
}
