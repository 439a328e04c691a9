package place

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// Load describes how busy a server is.
type Load struct {
	Meetings  int
	Attendees int
	// Shortfall is the number of additional attendees expected in recently created meetings. Meetings are often created
	// before their attendees arrive.
	Shortfall int
	Joins     int // joins sent to the server since its attendees were last counted
}

// Units returns the load as a single number. Even an empty meeting counts as one unit.
func (l Load) Units() float64 {
	return float64(l.Meetings + l.Attendees + max(l.Shortfall, l.Joins))
}

// Candidate is a server that is considered for a new meeting.
type Candidate struct {
	// Standing describes whether the server can be used, according to its configuration and health. Standing.Backend
	// and Standing.Pool are always set.
	Standing state.Availability
	Load     Load
	Stale    bool // the server still has a leftover copy of the meeting that is being placed
}

// Want describes the requirements that a server must meet to host a new meeting.
type Want struct {
	Tags []string // tags that the server must have
	Not  []string // IDs of servers to exclude because they were already tried
}

// Verdict is the result of evaluating one server for a meeting.
type Verdict struct {
	ID      string
	OK      bool
	Stress  float64        // weighted load; the server with the lowest value gets the meeting
	Reasons []state.Reason // the reasons why the server is ineligible, or a description of its load
}

// Rank evaluates the candidates and sorts them with eligible servers first, in order of increasing load.
func Rank(w Want, candidates []Candidate) []Verdict {
	out := make([]Verdict, len(candidates))
	for i, c := range candidates {
		out[i] = judge(w, c)
	}
	slices.SortFunc(out, func(a, b Verdict) int {
		if a.OK != b.OK {
			if a.OK {
				return -1
			}
			return 1
		}
		return cmp.Or(cmp.Compare(a.Stress, b.Stress), strings.Compare(a.ID, b.ID))
	})
	return out
}

// Choose returns the best server and the verdicts for all candidates. ok is false if no server is eligible.
func Choose(w Want, candidates []Candidate) (id string, all []Verdict, ok bool) {
	all = Rank(w, candidates)
	if len(all) == 0 || !all[0].OK {
		return "", all, false
	}
	return all[0].ID, all, true
}

func judge(w Want, c Candidate) Verdict {
	s := c.Standing
	s.More = Reasons(w, c)
	v := Verdict{ID: s.Backend.ID, Stress: Stress(c), OK: s.Routable()}
	for _, r := range s.Reasons() {
		if r.Against || v.OK && r.Source == state.FromMeetings {
			v.Reasons = append(v.Reasons, r)
		}
	}
	return v
}

// Reasons explains why a BigBlueButton server can or cannot host a new meeting. The result can be assigned to
// [state.Availability.More]. Its last entry describes the server's load.
func Reasons(w Want, c Candidate) (out []state.Reason) {
	b := c.Standing.Backend
	no := func(source, format string, args ...any) {
		out = append(out, state.Reason{Source: source, Text: fmt.Sprintf(format, args...), Against: true})
	}
	if b.BBB.Secret() == "" {
		no(state.FromMeetings, "it has no API secret")
	}
	if lacks := lacking(w.Tags, b.Tags); len(lacks) > 0 {
		no(state.FromTags, "it lacks the tags %s, which the frontend requires", strings.Join(lacks, ", "))
	}
	if limit := b.BBB.MaxMeetings; limit > 0 && c.Load.Meetings >= limit {
		no(state.FromLimit, "it has %d meetings, and max_meetings is %d", c.Load.Meetings, limit)
	}
	if n, limit := c.Load.Attendees+c.Load.Joins, b.BBB.MaxAttendees; limit > 0 && n >= limit {
		no(state.FromLimit, "it has %d attendees, and max_attendees is %d", n, limit)
	}
	if c.Stale {
		no(state.FromMeetings, "it still has a stale copy of the meeting")
	}
	if slices.Contains(w.Not, b.ID) {
		no(state.FromMeetings, "it was already tried")
	}
	text := fmt.Sprintf("load %.2f: %d meetings, %d attendees, load factor %g; the server with the lowest load gets the next meeting", Stress(c), c.Load.Meetings, c.Load.Attendees, b.LoadFactor)
	return append(out, state.Reason{Source: state.FromMeetings, Text: text})
}

// Stress returns a server's load, multiplied by its load factor and divided by its weight.
func Stress(c Candidate) float64 {
	b := c.Standing.Backend
	f := b.LoadFactor
	if f <= 0 {
		f = 1
	}
	return f * c.Load.Units() / float64(max(b.Weight, 1))
}

func lacking(want, have []string) []string {
	var out []string
	for _, t := range want {
		if !slices.Contains(have, t) {
			out = append(out, t)
		}
	}
	return out
}
