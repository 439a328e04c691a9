package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

func (a *app) tailCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "tail [" + siteArg + "]", Short: "Stream the requests of all nodes as they end", Args: wantArgs(0, 1, siteArg), Annotations: map[string]string{noOverallTimeout: "true"},
		Long: `Stream the requests of all nodes until you press Ctrl-C. Each line has the time, node, status, duration, client, request, route
and backend. A line for an unsuccessful request adds the cause and the request id. With -o json, each line has all fields.

The nodes apply the filters. A tail never delays requests: if it cannot keep up, it drops lines and reports how many.`,
	}
	filter := a.requestFilterFlags(cmd)
	limit := cmd.Flags().Int("count", 0, "exit after this many requests; 0 means no limit")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		switch a.output {
		case "", formatWide, formatJSON:
		default:
			return usagef("%s supports -o wide and -o json, got %q", cmd.CommandPath(), a.output)
		}
		if *limit < 0 {
			return usagef("--count must not be negative, got %d", *limit)
		}
		if len(args) == 1 {
			if err := a.filterBySite(cmd.Context(), filter, args[0]); err != nil {
				return err
			}
		}
		filter.RequestID = a.requestID
		t := &tailer{app: a}
		return t.follow(cmd.Context(), *filter, *limit)
	}
	return cmd
}

// tailer prints the events of a tail.
type tailer struct {
	*app
	started bool              // a node has accepted the tail at least once
	lost    bool              // the stream is disconnected, and the user has been told
	missing []api.MissingNode // the nodes that the user has been told are missing
}

// follow prints requests until ctx is done or it has printed limit requests. A limit of 0 means no limit.
func (t *tailer) follow(ctx context.Context, f client.RequestFilter, limit int) error {
	c, err := t.connect()
	if err != nil {
		return err
	}
	printed := 0
	var lastErr error
	for e, err := range c.Tail(ctx, f) {
		if err != nil {
			if problem, ok := errors.AsType[*client.Error](err); ok && problem.Status >= http.StatusMultipleChoices && problem.Status < http.StatusInternalServerError {
				return withVersionHint(err, "0.3.0", "requests")
			}
			if !t.lost {
				t.notef("%s; trying again", sanitize(err.Error()))
			}
			t.lost, lastErr = true, err
			continue
		}
		if e.Start != nil && !t.started {
			t.noteUnknownObjects(ctx, f)
		}
		if err := t.print(e); err != nil {
			return err
		}
		if e.Request != nil {
			if printed++; printed == limit {
				return nil
			}
		}
	}
	if !t.started { // without an error, an empty output would suggest that there was no traffic
		return lastErr
	}
	return nil
}

func (t *tailer) print(e client.TailEvent) error {
	switch {
	case e.Start != nil:
		if t.started {
			t.notef("reconnected; requests that ended in the meantime are not shown")
		} else if e.Start.Redacted {
			t.notef(redactedNote)
		}
		t.notef("showing requests on %s", sanitize(strings.Join(e.Start.Nodes, ", ")))
		t.started, t.lost, t.missing = true, false, nil
	case e.Missing != nil:
		t.updateMissing(e.Missing.Missing)
	case e.Dropped != nil:
		t.notef("%s dropped %s to keep up; add a filter to see every line", sanitize(e.Dropped.Node), count(int(e.Dropped.Count), "line"))
	case t.output == formatJSON:
		if err := json.NewEncoder(t.stdout).Encode(e.Request); err != nil {
			return fmt.Errorf("print a request: %w", err)
		}
	default:
		fmt.Fprintln(t.stdout, t.line(*e.Request))
	}
	return nil
}

// updateMissing reports the nodes that have stopped or resumed sending requests.
func (t *tailer) updateMissing(missing []api.MissingNode) {
	for _, old := range t.missing {
		if !slices.ContainsFunc(missing, func(m api.MissingNode) bool { return m.Node == old.Node }) {
			t.notef("%s is no longer missing", sanitize(old.Node))
		}
	}
	t.noteMissingNodes(slices.DeleteFunc(slices.Clone(missing), func(m api.MissingNode) bool { return slices.Contains(t.missing, m) }))
	t.missing = missing
}

// line formats a request as one line.
func (t *tailer) line(r api.Request) string {
	style := styleYellow
	switch r.Outcome {
	case api.RequestOK:
		style = ""
	case api.RequestFailed:
		style = styleRed
	}
	text := fmt.Sprintf("%8s  %s  %s  %s", requestDuration(r.DurationMS), firstOf(r.Client, "-"), requestLine(r), t.nameOf(firstOf(r.Route, r.Stream, r.Frontend, "-")))
	if r.Backend != "" {
		text += " -> " + t.nameOf(requestBackend(r))
	}
	if cause := requestCause(r); cause != "" {
		text += "  " + cause
	}
	if r.RequestID != "" && (r.Outcome != api.RequestOK || t.output == formatWide) {
		text += "  id=" + r.RequestID
	}
	if detail := firstOf(r.Error, r.RetriedError); detail != "" {
		text += "  (" + detail + ")"
	}
	status := t.stdout.paint(style, fmt.Sprintf("%3s", firstOf(requestStatus(r), "-")))
	return r.End().In(t.now().Location()).Format(time.TimeOnly) + "  " + sanitize(r.Node) + "  " + status + "  " + sanitize(text)
}
