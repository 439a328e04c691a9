package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/client"
)

// requestFilterFlags adds the flags that "lbctl tail" and "lbctl show requests" share. Each flag is named after its query
// parameter.
func (a *app) requestFilterFlags(cmd *cobra.Command) *client.RequestFilter {
	var o client.RequestFilter
	f := cmd.Flags()
	f.StringVar(&o.Route, "route", "", "filter by the route's `ID`")
	f.StringVar(&o.Stream, "stream", "", "filter by the stream's `ID`")
	f.StringVar(&o.Frontend, "frontend", "", "filter by the frontend's `ID`")
	f.StringVar(&o.Pool, "pool", "", "filter by the pool's `ID`")
	f.StringVar(&o.Backend, "backend", "", "filter by the backend's `ID` or address")
	f.StringVar(&o.Node, "node", "", "filter by the `NODE` that served the request")
	f.StringVar(&o.Host, "host", "", "filter by host `NAME`")
	f.StringVar(&o.Path, "path", "", "filter by path `PREFIX`")
	f.StringVar(&o.Client, "client", "", "filter by the client's IP `ADDRESS` or CIDR prefix")
	f.StringVar(&o.Status, "status", "", "filter by comma-separated status `CODES` and classes, such as 429,5xx")
	f.StringVar(&o.Outcome, "outcome", "", "filter by comma-separated `OUTCOMES`: "+strings.Join(api.RequestOutcomes(), ", "))
	f.StringVar(&o.Result, "result", "", "filter by comma-separated error `KINDS` from lbctl show stats, such as connect_failed")
	f.StringVar(&o.MinDuration, "min-duration", "", "show only requests that took at least this `DURATION`, such as 500ms")
	f.StringVar(&o.TraceID, "trace-id", "", "filter by trace `ID`")
	a.offerForFlag(cmd, "outcome", oneOf(api.RequestOutcomes()...))
	return &o
}

// requestsCommand returns the lbctl command that is equivalent to a query string of GET /requests.
func (a *app) requestsCommand(query string) string {
	command := "lbctl show requests"
	for pair := range strings.SplitSeq(query, "&") {
		name, value, _ := strings.Cut(pair, "=")
		if plain, err := url.QueryUnescape(value); err == nil {
			value = plain
		}
		if holdsID(name) {
			value = naming.Unquoted(a.nameOf(value), value)
		}
		command += " --" + strings.ReplaceAll(name, "_", "-") + " " + value
	}
	return command
}

func (a *app) showRequestsCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "requests [ID]", Aliases: []string{"request"}, Short: "Show recent failed and slow requests, or explain one", Args: wantArgs(0, 1, "ID"),
		Long: `Show the recent failed, rejected, retried and slow requests of all nodes, with the newest last. Given the id from an error
response or an X-Request-Id header, explain that request. Successful requests are not retained; see lbctl tail.`,
	}
	filter := a.requestFilterFlags(cmd)
	period := a.periodFlags(cmd)
	limit := cmd.Flags().Int("limit", 20, "maximum number of requests to show")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if filter.RequestID = a.requestID; len(args) > 0 { // users take the global --request-id flag for a filter
			if filter.RequestID = args[0]; args[0] == "" {
				return usagef("the request id must not be empty")
			}
		}
		from, to, err := period()
		if err != nil {
			return err
		}
		query := periodQuery(time.Time{}, to)
		if !from.IsZero() { // nodes that run 0.3.0 accept only a duration
			filter.Since = a.now().Sub(from).String()
		}
		query.Set("limit", strconv.Itoa(*limit))
		return a.showRequests(cmd.Context(), *filter, query)
	}
	return cmd
}

func (a *app) showRequests(ctx context.Context, f client.RequestFilter, query url.Values) error {
	maps.Copy(query, f.Query())
	resp, err := a.get(ctx, "/requests", query)
	if err != nil {
		return withVersionHint(err, "0.3.0", "requests")
	}
	out, err := client.Decode[api.Requests](resp)
	if err != nil {
		return err
	}
	a.noteMissingNodes(out.Missing)
	if len(out.Requests) == 0 {
		a.noteUnknownObjects(ctx, f)
	}
	if len(out.Requests) == 0 && f.RequestID != "" {
		return &hintedError{notFoundError("recent request", f.RequestID), "nodes retain only failed and slow requests, until newer ones replace them; use `lbctl tail` to see all requests live"}
	}
	if a.output == formatJSON || a.output == formatYAML {
		return a.emitDocument(resp.Body)
	}
	a.printRequests(out.Requests, f.RequestID != "")
	if f.RequestID == "" {
		a.noteGaps(out.Gaps)
	}
	switch {
	case len(out.Requests) == 0 && len(out.Gaps) > 0:
		a.notef("none of the retained requests matches")
	case len(out.Requests) == 0:
		a.notef("no recent failed or slow request matches; use `lbctl tail` to see all requests live")
	case out.Redacted:
		a.notef(redactedNote)
	}
	if out.More {
		a.notef("showing the newest %d; use --limit or a filter to see older requests", len(out.Requests))
	}
	return nil
}

const redactedNote = "clients and paths are hidden, because they require the operator role"

// withVersionHint explains the 404 response of a node that is older than the version that added an endpoint. The
// result does not wrap the response, because exit code 3 would mean that an object was not found.
func withVersionHint(err error, version, subject string) error {
	if errors.Is(err, client.ErrNotFound) {
		return &hintedError{fmt.Errorf("the node runs a version before %s, which does not report %s", version, subject), "upgrade the node, or select a newer node with --api"}
	}
	return err
}

// noteUnknownObjects warns if a filter names an object that does not exist. This is not an error, because a deleted object
// may still have recent requests, and a tail may wait for a new object.
func (a *app) noteUnknownObjects(ctx context.Context, f client.RequestFilter) {
	for _, o := range []struct{ kind, ids string }{{"route", f.Route}, {"stream", f.Stream}, {"frontend", f.Frontend}, {"pool", f.Pool}} {
		for id := range strings.FieldsFuncSeq(o.ids, func(r rune) bool { return r == ',' }) {
			if _, err := a.get(ctx, client.Path(o.kind+"s", id), nil); errors.Is(err, client.ErrNotFound) {
				a.notef("there is no %s %q; run `lbctl show %ss` to list them", o.kind, id, o.kind)
			}
		}
	}
}

func (a *app) noteMissingNodes(missing []api.MissingNode) {
	for _, m := range missing {
		a.notef("requests on %s are missing: %s", sanitize(m.Node), sanitize(m.Reason))
	}
}

func (a *app) noteGaps(gaps []api.RequestGap) {
	for _, g := range gaps {
		a.notef("%s kept only a sample from %s to %s, and dropped at least %s", sanitize(g.Node), a.requestTime(g.From), a.requestTime(g.To), count(int(g.Count), "request"))
	}
}

// printRequests prints requests in the reverse of the API's order, so that the newest is next to the prompt.
func (a *app) printRequests(requests []api.Request, describe bool) {
	slices.Reverse(requests)
	switch {
	case len(requests) == 0:
	case a.output == formatName:
		for _, r := range requests {
			if r.RequestID != "" {
				fmt.Fprintln(a.stdout, sanitize(r.RequestID))
			}
		}
	case describe && a.output == "":
		for i, r := range requests {
			if i > 0 {
				fmt.Fprintln(a.stdout)
			}
			a.describeRequest(r)
		}
	default:
		printTable(a.stdout, a.requestColumns(), requests, a.output == formatWide)
	}
}
