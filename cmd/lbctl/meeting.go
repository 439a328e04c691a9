package main

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

func (a *app) showMeetingsCmd() *cobra.Command {
	var frontend, backend string
	cmd := &cobra.Command{
		Use: "meetings [ID...]", Aliases: []string{"meeting"}, Short: "Show BigBlueButton meetings", Args: cobra.ArbitraryArgs,
		Long: `Show all meetings, the meetings of one tenant or server, or specific meetings. A meeting can be identified by the tenant's
meeting id, the server's meeting id, or its internal id.

  lbctl show meetings --backend bbb2
  lbctl show meeting room-1 --frontend uni

With --forecast, lbctl queries all servers and shows what will happen to each meeting when tenants switch from another load
balancer to this cluster.`,
	}
	meetingFlags(cmd, &frontend, &backend)
	forecast := cmd.Flags().Bool("forecast", false, "show what will happen to each running meeting when migrating from another load balancer")
	cmd.RunE = func(cmd *cobra.Command, ids []string) error {
		query := meetingQuery(frontend, backend)
		if *forecast {
			if len(ids)+len(query) > 0 {
				return usagef("%s: --forecast covers all meetings and cannot be combined with an ID, --frontend or --backend", cmd.CommandPath())
			}
			return a.showForecast(cmd.Context())
		}
		if len(ids) == 0 {
			resp, err := a.get(cmd.Context(), "/meetings", query)
			if err != nil {
				return err
			}
			return emitResponse(a, resp, a.printMeetings)
		}
		if backend != "" {
			return usagef("%s: --backend filters the list and cannot be combined with %s", cmd.CommandPath(), ids[0])
		}
		return each(ids, func(id string) error {
			resp, err := a.get(cmd.Context(), client.Path("meetings", id), query)
			if err != nil {
				return err
			}
			return emitResponse(a, resp, a.describeMeeting)
		})
	}
	return cmd
}

func meetingFlags(cmd *cobra.Command, frontend, backend *string) {
	cmd.Flags().StringVar(frontend, "frontend", "", "filter by tenant id or key")
	cmd.Flags().StringVar(backend, "backend", "", "filter by server id or address")
}

func meetingQuery(frontend, backend string) url.Values {
	q := url.Values{}
	if frontend != "" {
		q.Set("frontend", frontend)
	}
	if backend != "" {
		q.Set("backend", backend)
	}
	return q
}

func (a *app) printMeetings(all []api.Meeting) {
	if len(all) == 0 {
		a.notef("there are no meetings")
		return
	}
	printTable(a.stdout, []column[api.Meeting]{
		{head: "MEETING", cell: func(m api.Meeting) string { return m.ID }},
		{head: "FRONTEND", cell: func(m api.Meeting) string { return m.Frontend }},
		{head: "BACKEND", cell: func(m api.Meeting) string { return m.Backend }},
		{head: "STATE", cell: meetingState},
		{head: "ATTENDEES", cell: func(m api.Meeting) string { return strconv.Itoa(m.Attendees) }},
		{head: "CREATED", cell: func(m api.Meeting) string { return a.ago(m.Created) }},
		{head: "NAME", cell: func(m api.Meeting) string { return m.Name }},
		{head: "INTERNAL", cell: func(m api.Meeting) string { return m.InternalID }, wide: true},
		{head: "ON SERVER", cell: func(m api.Meeting) string { return m.ServerID }, wide: true},
	}, all, a.output == formatWide)
}

// meetingState returns "running" once a meeting has had an attendee, and otherwise its stored state.
func meetingState(m api.Meeting) string {
	if m.Running {
		return "running"
	}
	return m.State
}

func (a *app) describeMeeting(m api.Meeting) {
	printFacts(a.stdout, []fact{
		{"Meeting", m.ID},
		{"Name", firstOf(m.Name, "-")},
		{"Frontend", m.Frontend},
		{"Backend", m.Backend},
		{"State", meetingState(m) + ", created " + a.ago(m.Created)},
		{"Attendees", fmt.Sprintf("%d, including %d moderators", m.Attendees, m.Moderators)},
		{"Recording", yesNo(m.Recording)},
		{"On server", m.ServerID},
		{"Internal id", firstOf(m.InternalID, "-")},
	})
}

func (a *app) endCmd() *cobra.Command {
	cmd := &cobra.Command{Use: "end", Short: "End meetings on BigBlueButton servers", Args: cobra.ArbitraryArgs, RunE: requireSubcommand}
	cmd.AddCommand(a.endMeetingCmd(), a.endMeetingsCmd())
	return cmd
}

func (a *app) endMeetingCmd() *cobra.Command {
	var frontend string
	cmd := &cobra.Command{Use: "meeting ID...", Short: "End meetings by tenant meeting id, server meeting id or internal meeting id", Args: wantArgs(1, -1, "ID")}
	cmd.Flags().StringVar(&frontend, "frontend", "", "tenant id or key, needed if several tenants use this meeting id")
	cmd.RunE = func(cmd *cobra.Command, ids []string) error {
		if err := a.checkSingleObjectFlags(ids); err != nil {
			return err
		}
		return each(ids, func(id string) error {
			out, err := a.end(cmd.Context(), client.Path("meetings", id), meetingQuery(frontend, ""))
			switch {
			case err != nil:
				return err
			case out.Later > 0:
				a.notef("meeting %s was removed, but its server is not responding (%s); it will be ended there when the server returns", sanitize(id), sanitize(out.Error))
				return errIncomplete
			}
			fmt.Fprintf(a.stdout, "ended meeting: %s\n", sanitize(id))
			return nil
		})
	}
	return cmd
}

func (a *app) endMeetingsCmd() *cobra.Command {
	var frontend, backend string
	cmd := &cobra.Command{
		Use: "meetings [BACKEND]", Short: "End all meetings on a server, for a tenant, or both", Args: wantArgs(0, 1, "BACKEND"),
		Long: `End all meetings on a server, of a tenant, or of a tenant on a server. Their attendees are disconnected.

  lbctl end meetings --backend bbb2
  lbctl end meetings --frontend uni`,
	}
	meetingFlags(cmd, &frontend, &backend)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch {
		case len(args) > 0 && backend != "":
			return usagef("%s: the backend was given twice: %q and %q", cmd.CommandPath(), args[0], backend)
		case len(args) > 0:
			backend = args[0]
		}
		if backend == "" && frontend == "" {
			return usagef("%s requires --backend or --frontend to select the meetings", cmd.CommandPath())
		}
		out, err := a.end(cmd.Context(), "/meetings", meetingQuery(frontend, backend))
		switch {
		case err != nil:
			return err
		case out.Later > 0:
			a.notef("%s ended; %d more will be ended when their servers respond again (%s)", count(out.Ended, "meeting"), out.Later, sanitize(out.Error))
			return errIncomplete
		case out.Ended == 0:
			fmt.Fprintln(a.stdout, "no changes: there are no such meetings")
			return errUnchanged
		}
		fmt.Fprintf(a.stdout, "ended %s\n", count(out.Ended, "meeting"))
		return nil
	}
	return cmd
}

func (a *app) end(ctx context.Context, path string, query url.Values) (out api.MeetingsEnded, err error) {
	resp, err := a.do(ctx, client.Request{Method: http.MethodDelete, Path: path, Query: query})
	if err != nil {
		return out, err
	}
	return client.Decode[api.MeetingsEnded](resp)
}
