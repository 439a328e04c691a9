package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
)

// backendBBBFacts returns the backend's BigBlueButton details, omitting empty values.
func backendBBBFacts(b api.Backend) []fact {
	var facts []fact
	if version := bbbVersion(b); version != "" {
		facts = append(facts, fact{"BBB version", version})
	}
	if b.BBBSecrets > 0 {
		facts = append(facts, fact{"BBB secrets", count(b.BBBSecrets, "secret")})
	}
	if b.BBB.AgentRef != "" {
		facts = append(facts, fact{"Agent", b.BBB.AgentRef})
	}
	if b.BBB.MaxMeetings > 0 {
		facts = append(facts, fact{"Max meetings", fmt.Sprint(b.BBB.MaxMeetings)})
	}
	if b.BBB.MaxAttendees > 0 {
		facts = append(facts, fact{"Max attendees", fmt.Sprint(b.BBB.MaxAttendees)})
	}
	return facts
}

// bbbVersion formats the version that a BigBlueButton server reports, or "" if it reports none. Many servers report
// only their API version.
func bbbVersion(b api.Backend) string {
	switch {
	case b.BBBAPIVersion == "":
		return b.BBBVersion
	case b.BBBVersion == "":
		return "not reported; API " + b.BBBAPIVersion
	}
	return b.BBBVersion + ", API " + b.BBBAPIVersion
}

// poolBBBFacts returns the meeting placement settings of a BigBlueButton pool.
func poolBBBFacts(p api.Pool) []fact {
	if !p.IsBBB() {
		return nil
	}
	kind := "BigBlueButton servers"
	if p.BBB.Watching {
		kind += ", in watching mode until the first tenant request"
	} else if p.BBB.Exclusive {
		kind += ", used only by this cluster"
	}
	return []fact{
		{"Type", kind},
		{"Meetings", fmt.Sprintf("polled every %s; a new meeting counts as at least %d attendees for %s; meetings are recreated elsewhere once their server has been down for %s", p.BBB.Poll, p.BBB.YoungAttendees, p.BBB.YoungFor, p.BBB.MoveAfter)},
	}
}

// frontendBBBFacts returns the frontend's BigBlueButton tenant settings, omitting defaults.
func frontendBBBFacts(f api.Frontend) []fact {
	var facts []fact
	add := func(name, format string, args ...any) {
		facts = append(facts, fact{name, fmt.Sprintf(format, args...)})
	}
	b := f.BBB
	if b.Disabled {
		add("Disabled", "yes: all API calls are rejected")
	}
	if f.BBBSecrets > 0 {
		add("Extra secrets", "%d", f.BBBSecrets)
	}
	if b.AccountRef != "" {
		add("Account", "%s", b.AccountRef)
	}
	if p := b.DefaultPresentation; p.URL != "" {
		add("Presentation", "%s%s", p.URL, map[bool]string{true: " (always)"}[p.Force])
	}
	for _, l := range []struct {
		name string
		n    int
	}{{"Attendees limit", b.AttendeesLimit}, {"Meeting quota", b.MeetingQuota}, {"Attendee quota", b.AttendeeQuota}} {
		if l.n > 0 {
			add(l.name, "%d", l.n)
		}
	}
	if b.MaxDuration != "0s" && b.MaxDuration != "" {
		add("Max duration", "%s", b.MaxDuration)
	}
	for _, m := range []struct {
		name   string
		params map[string]string
	}{{"Create default", b.CreateDefault}, {"Create override", b.CreateOverride}, {"Join default", b.JoinDefault}, {"Join override", b.JoinOverride}} {
		if len(m.params) > 0 {
			add(m.name, "%s", paramsText(m.params))
		}
	}
	if b.RecordingVisibility != "" {
		add("Recordings", "%s", b.RecordingVisibility)
	}
	if b.SharedIDs {
		add("Meeting ids", "shared with other tenants")
	}
	return facts
}

func paramsText(m map[string]string) string {
	var out []string
	for _, k := range slices.Sorted(maps.Keys(m)) {
		out = append(out, k+"="+m[k])
	}
	return strings.Join(out, " ")
}
