package main

import (
	"context"
	"fmt"
	"strconv"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

// showForecast prints what will happen to each running BigBlueButton meeting when its tenant switches over to this
// cluster.
func (a *app) showForecast(ctx context.Context) error {
	resp, err := a.get(ctx, "/meeting-forecast", nil)
	if err != nil {
		return err
	}
	out, err := client.Decode[api.Forecast](resp)
	if err != nil {
		return err
	}
	a.noteStale(resp)
	switch a.output {
	case formatJSON, formatYAML:
		return a.emitDocument(resp.Body)
	case formatName:
		for _, m := range out.Meetings {
			fmt.Fprintln(a.stdout, sanitize(m.ID))
		}
	default:
		a.printForecast(out.Meetings)
	}
	for _, s := range out.Silent {
		a.notef("cannot list the meetings on backend %s: %s", sanitize(s.Backend), sanitize(s.Error))
	}
	for _, pool := range out.Watching {
		a.noteWatching(pool)
	}
	return nil
}

func (a *app) noteWatching(pool string) {
	a.notef("pool %s is in watching mode until the first tenant request, or until you run `lbctl set pool %[1]s --watching=false`", sanitize(pool))
}

func (a *app) printForecast(all []api.MeetingForecast) {
	if len(all) > 0 {
		printTable(a.stdout, []column[api.MeetingForecast]{
			{head: "MEETING", cell: func(m api.MeetingForecast) string { return m.ID }},
			{head: "FRONTEND", cell: func(m api.MeetingForecast) string { return m.Frontend }},
			{head: "BACKEND", cell: func(m api.MeetingForecast) string { return m.Backend }},
			{head: "ATTENDEES", cell: func(m api.MeetingForecast) string { return strconv.Itoa(m.Attendees) }},
			{head: "OUTCOME", cell: func(m api.MeetingForecast) string { return m.Outcome + ": " + m.Reason }},
			{head: "NAME", cell: func(m api.MeetingForecast) string { return m.Name }, wide: true},
		}, all, a.output == formatWide)
	}
	n := map[string]int{}
	for _, m := range all {
		n[m.Outcome]++
	}
	fmt.Fprintf(a.stdout, "%s: %d kept, %d duplicate, %d unreachable, %d ended\n", count(len(all), "meeting"), n["kept"], n["duplicate"], n["unreachable"], n["ended"])
}
