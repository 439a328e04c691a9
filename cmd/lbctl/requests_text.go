package main

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// maxTargetWidth is the number of characters of a host and path that a table shows without -o wide. It keeps one long
// path from widening every row.
const maxTargetWidth = 60

func (a *app) requestColumns() []column[api.Request] {
	return []column[api.Request]{
		{head: "TIME", cell: func(r api.Request) string { return a.requestTime(r.Time) }},
		{head: "NODE", cell: func(r api.Request) string { return r.Node }},
		{head: "STATUS", cell: requestStatus},
		{head: "DURATION", cell: func(r api.Request) string { return requestDuration(r.DurationMS) }},
		{head: "CLIENT", cell: func(r api.Request) string { return r.Client }},
		{head: "ROUTE", cell: func(r api.Request) string { return firstOf(r.Route, r.Stream, r.Frontend) }},
		{head: "POOL", cell: func(r api.Request) string { return r.Pool }, wide: true},
		{head: "BACKEND", cell: requestBackend},
		{head: "REQUEST", cell: func(r api.Request) string {
			line := []rune(requestLine(r))
			if len(line) > maxTargetWidth && a.output != formatWide {
				return string(line[:maxTargetWidth]) + "..."
			}
			return string(line)
		}},
		{head: "CAUSE", cell: requestCause},
		{head: "ID", cell: func(r api.Request) string { return r.RequestID }},
		{head: "ERROR", cell: func(r api.Request) string { return firstOf(r.Error, r.RetriedError) }, wide: true},
	}
}

// requestTime formats t in the local time zone, with the date unless t is today.
func (a *app) requestTime(t time.Time) string {
	now := a.now()
	if t = t.In(now.Location()); t.YearDay() != now.YearDay() {
		return t.Format("Jan 2 15:04:05")
	}
	return t.Format(time.TimeOnly)
}

// requestBackend returns the id of a request's backend, or its address if the id is a generated UUID.
func requestBackend(r api.Request) string {
	if state.IsGeneratedID(r.Backend) {
		return firstOf(r.BackendAddress, r.Backend)
	}
	return r.Backend
}

func requestStatus(r api.Request) string {
	if r.Status == 0 {
		return ""
	}
	return strconv.Itoa(r.Status)
}

func requestDuration(ms float64) string {
	switch {
	case ms < 1000:
		return fmt.Sprintf("%.1fms", ms)
	case ms < 60_000:
		return fmt.Sprintf("%.2fs", ms/1000)
	}
	return short(time.Duration(ms) * time.Millisecond)
}

// requestLine returns the method, host and path of a request. For a stream, the protocol replaces the method.
func requestLine(r api.Request) string {
	return strings.TrimSpace(firstOf(r.Method, r.Protocol) + " " + r.Host + r.Path)
}

// requestCause returns one word that says why a request is notable, or "" if the request succeeded.
func requestCause(r api.Request) string {
	switch {
	case r.Outcome == api.RequestOK:
		return ""
	case r.Result == "no_backend" && r.Reason != "": // this kind also counts auth_unavailable, fenced and not_ready
		return r.Reason
	case r.Reason == "blocked": // the kind, denied, would point to an access list
		return r.Reason
	case r.Reason == "overloaded": // the kind, queue_full, would point to max_connections
		return r.Reason
	case r.Reason == "no_socket", r.Reason == "http1_required": // the kinds, internal and backend_reset, do not lead to the fix
		return r.Reason
	case r.Result != api.RequestOK:
		return r.Result
	case r.Status >= http.StatusBadRequest && r.Attempts > 0:
		return "from_backend"
	}
	return firstOf(r.Reason, r.Outcome)
}

func (a *app) describeRequest(r api.Request) {
	fmt.Fprintf(a.stdout, "%s\n\n", sanitize(a.summarizeRequest(r)))
	facts := []fact{
		{"ID", r.RequestID},
		{"Time", r.Time.In(a.now().Location()).Format("2006-01-02 15:04:05.000 MST") + " (" + a.ago(r.Time) + ")"},
		{"Node", r.Node},
		{"Client", r.Client},
		{"User", r.User},
		{"Request", requestLine(r)},
		{"Protocol", r.Protocol},
		{"Route", r.Route},
		{"Stream", r.Stream},
		{"Frontend", r.Frontend},
		{"Pool", r.Pool},
	}
	if r.RetriedBackend != "" {
		facts = append(facts, fact{"First attempt", a.nameOf(r.RetriedBackend) + ": " + r.RetriedError})
	}
	if r.Backend != "" {
		facts = append(facts, fact{"Backend", fmt.Sprintf("%s at %s (attempt %d, %s)", a.nameOf(r.Backend), r.BackendAddress, r.Attempts, requestDuration(r.UpstreamMS))})
	}
	duration := requestDuration(r.DurationMS)
	if r.FirstByteMS > 0 && r.Stream == "" {
		duration += ", response header after " + requestDuration(r.WaitMS)
	}
	printFacts(a.stdout, append(facts,
		fact{"Status", strings.TrimSpace(requestStatus(r) + " " + http.StatusText(r.Status))},
		fact{"Cause", requestCause(r)},
		fact{"Error code", r.Reason},
		fact{"Error", r.Error},
		fact{"Duration", duration},
		fact{"Size", bytesText(r.BytesIn) + " received, " + bytesText(r.BytesOut) + " sent"},
		fact{"Trace", r.TraceID},
	))
}

// summarizeRequest returns a sentence that says how a request ended and which party caused the result.
func (a *app) summarizeRequest(r api.Request) string {
	backend := "backend " + a.nameOf(requestBackend(r))
	cause := firstOf(r.Error, explainCause(r.Reason), explainCause(r.Result), r.Reason, r.Result)
	switch {
	case r.Outcome == api.RequestAborted:
		return "The client disconnected or timed out after " + requestDuration(r.DurationMS) + "."
	case r.Outcome == api.RequestRejected:
		return "lbnode rejected the request: " + cause + "."
	case r.Outcome == api.RequestRetried:
		return "The request succeeded on " + backend + " after " + count(r.Retries, "failed attempt") + "."
	case r.Outcome == api.RequestSlow:
		return "The request succeeded, but the response began only after " + requestDuration(r.WaitMS) + "."
	case r.Result == api.RequestOK && r.Attempts > 0:
		return fmt.Sprintf("lbnode forwarded the request, and %s responded with status %d.", backend, r.Status)
	case r.Result == api.RequestOK:
		return fmt.Sprintf("lbnode responded with status %d without contacting a backend.", r.Status)
	case r.Attempts == 0:
		return "The request failed before lbnode tried a backend: " + cause + "."
	}
	return "The request to " + backend + " failed: " + cause + "."
}

// explainCause describes the error codes and error kinds for which a request may have no error text. It returns "" for
// other values.
func explainCause(cause string) string {
	return map[string]string{
		"auth_unavailable": "the authentication service or the token issuer was unavailable",
		"fenced":           "the node had lost contact with the cluster",
		"not_ready":        "the node had no configuration yet",
		"no_route":         "no route matched",
		"no_backend":       "the pool had no usable backend",
		"queue_full":       "all backends were at their connection limit",
		"overloaded":       "the pool was overloaded, and other requests went first",
		"rate_limited":     "the client exceeded a rate limit",
		"blocked":          "the client's address was blocked",
		"denied":           "access was denied",
		"unauthorized":     "the client did not send valid credentials",
		"too_large":        "the request exceeded a size limit",
		"maintenance":      "the site was in maintenance mode",
	}[cause]
}
