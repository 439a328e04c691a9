package main

import (
	"encoding/json"
	"fmt"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
)

func backendResource() *resource {
	return &resource{
		name: "backend", path: "backends", args: "ADDRESS", needs: []string{"address"}, ref: "ADDRESS", input: reflect.TypeFor[api.BackendInput](),
		fields: []field{
			{flag: "id", path: "id", usage: "backend id; generated if omitted", only: "add"},
			{flag: "address", path: "address", usage: "host:port or http(s)://host[:port][/path]", only: "set"},
			{flag: "pool", path: "pool", usage: "pool (default \"default\")"},
			{flag: "weight", path: "weight", typ: numberField, usage: "relative share of traffic, 0 to 1000 (default 1)"},
			{flag: "tag", path: "tags", typ: listField, usage: "tag; repeatable, replaces the whole list"},
			{flag: "admin-state", path: "admin_state", usage: "init, ready, stopped or decommissioned (default ready)"},
			{flag: "load-factor", path: "load_factor", typ: decimalField, usage: "multiplier for the load that the backend reports (default 1)"},
			{flag: "max-connections", path: "max_connections", typ: numberField, usage: "maximum concurrent requests from each node; 0 uses the pool's limit"},
			{flag: "backup", path: "backup", typ: toggleField, usage: "use this backend only when no other backend in the pool is usable"},
			{flag: "secret", path: "bbb.secrets", typ: listField, usage: "API secret of a BigBlueButton server (never shown); repeat to list several, replacing the current list; the first secret signs requests"},
			{flag: "agent-ref", path: "bbb.agent_ref", usage: "identifier of the agent that reports for this BigBlueButton server"},
			{flag: "max-meetings", path: "bbb.max_meetings", typ: numberField, usage: "maximum concurrent meetings on a BigBlueButton server; 0 means no limit"},
			{flag: "max-attendees", path: "bbb.max_attendees", typ: numberField, usage: "number of attendees at which a BigBlueButton server stops getting new meetings; 0 means no limit"},
		},
		filters: []field{
			{flag: "pool", path: "pool", usage: "filter by pool"},
			{flag: "tag", path: "tag", typ: listField, usage: "filter by tag; if repeated, all tags must match"},
			{flag: "admin-state", path: "admin_state", usage: "filter by admin_state"},
			{flag: "node-state", path: "node_state", usage: "filter by node_state"},
		},
		place: func(doc map[string]any, arg string) error {
			if !put(doc, []string{"address"}, arg) {
				return usagef("the address was given twice: as the argument %q and in -j", arg)
			}
			return nil
		},
		list:     textOf(printBlocks),
		describe: textOf(describeBackend),
		table:    tableOf(backendColumns),
	}
}

// printBlocks prints backends in the block format of b3scalectl.
func printBlocks(a *app, backends []api.Backend) {
	for i, b := range backends {
		if i > 0 {
			fmt.Fprintln(a.stdout)
		}
		printBlock(a, b)
	}
}

func printBlock(a *app, b api.Backend) {
	w := a.stdout
	fmt.Fprintln(w, sanitize(b.ID))
	fmt.Fprintf(w, "  Host:\t %s\n", sanitize(b.Address))
	fmt.Fprintf(w, "  Settings:\t %s\n", settings(b))
	fmt.Fprintf(w, "  NodeState:\t %s\t  AdminState:\t %s\n", sanitize(b.NodeState), sanitize(b.AdminState))
	if b.Rollout != "" {
		fmt.Fprintf(w, "  Rollout:\t canary in %s\n", sanitize(b.Rollout))
	}
	fmt.Fprintf(w, "  MC/AC/R:\t %s\n", meetings(b))
	fmt.Fprintf(w, "  LoadFactor:\t %s\n", strconv.FormatFloat(b.LoadFactor, 'f', -1, 64))
	fmt.Fprintf(w, "  Latency:\t %s\n", latency(b.LatencyMS))
	if b.NodeState == "error" {
		fmt.Fprintf(w, "  LastError:\t %s\n", sanitize(b.VerdictText))
	}
	if why := blockingReasons(b.Reasons); !b.Routable && why != "" {
		fmt.Fprintf(w, "  NotUsed:\t %s\n", why)
	}
}

// blockingReasons joins the reasons why a backend receives no new requests.
func blockingReasons(reasons []api.Reason) string {
	var out []string
	for _, r := range reasons {
		if r.Against {
			out = append(out, sanitize(r.Text))
		}
	}
	return strings.Join(out, "; ")
}

// settings returns the backend's non-default settings as JSON that `set backend -j` accepts.
func settings(b api.Backend) string {
	s := struct {
		Tags   []string `json:"tags,omitempty"`
		Pool   string   `json:"pool,omitempty"`
		Weight *int     `json:"weight,omitempty"`
		Backup bool     `json:"backup,omitempty"`
	}{Tags: b.Tags, Backup: b.Backup}
	if b.Pool != "default" {
		s.Pool = b.Pool
	}
	if b.Weight != 1 {
		s.Weight = &b.Weight
	}
	out, err := json.Marshal(s)
	if err != nil { // cannot happen: s has only strings and an integer
		return "{}"
	}
	return string(out)
}

// meetings formats a backend's meeting count, attendee count and attendees per meeting.
func meetings(b api.Backend) string {
	ratio := 0.0
	if b.Meetings > 0 {
		ratio = float64(b.Attendees) / float64(b.Meetings)
	}
	return fmt.Sprintf("%d/%d/%.2f", b.Meetings, b.Attendees, ratio)
}

// latency formats milliseconds as a Go duration, keeping the precision of the API's value.
func latency(ms float64) string {
	if ms >= 1 && ms < 1000 {
		return strconv.FormatFloat(math.Round(ms*1e7)/1e7, 'f', -1, 64) + "ms"
	}
	return time.Duration(ms * float64(time.Millisecond)).String()
}

func backendColumns(a *app) []column[api.Backend] {
	return []column[api.Backend]{
		{head: "ID", cell: func(b api.Backend) string { return b.ID }},
		{head: "ADDRESS", cell: func(b api.Backend) string { return b.Address }},
		{head: "POOL", cell: func(b api.Backend) string { return b.Pool }},
		{head: "WEIGHT", cell: func(b api.Backend) string { return strconv.Itoa(b.Weight) + backupText(b) }},
		{head: "ADMIN", cell: adminState},
		{head: "STATE", cell: nodeState},
		{head: "ROUTABLE", cell: routableText},
		{head: "IN-FLIGHT", cell: func(b api.Backend) string { return strconv.FormatInt(b.InFlight, 10) }},
		{head: "LATENCY", cell: func(b api.Backend) string { return shortLatency(b.LatencyMS) }},
		{head: "TAGS", cell: func(b api.Backend) string { return strings.Join(b.Tags, ",") }, wide: true},
		{head: "MC/AC/R", cell: meetings, wide: true},
		{head: "LOAD-FACTOR", cell: func(b api.Backend) string { return strconv.FormatFloat(b.LoadFactor, 'f', -1, 64) }, wide: true},
		{head: "SINCE", cell: func(b api.Backend) string { return a.ago(b.StateSince) }, wide: true},
		{head: "VERDICT", cell: verdictText, wide: true},
	}
}

// routableText formats the ROUTABLE column. A backend that fails its health checks is still routable if its pool has no
// healthy backend and the pool's on_empty setting is "panic".
func routableText(b api.Backend) string {
	if b.Routable && b.NodeState == "error" {
		return "yes (panic: no healthy backend)"
	}
	return yesNo(b.Routable)
}

// nodeState formats the backend's state and marks a drain that is in progress.
func nodeState(b api.Backend) string {
	if b.Draining {
		return b.NodeState + " (draining)"
	}
	return b.NodeState
}

func shortLatency(ms float64) string {
	if ms <= 0 {
		return "-"
	}
	return strconv.FormatFloat(ms, 'f', 1, 64) + "ms"
}

func verdictText(b api.Backend) string {
	if b.VerdictText == "" {
		return b.Verdict
	}
	return b.Verdict + ": " + b.VerdictText
}

func describeBackend(a *app, b api.Backend) {
	measured := "not measured yet"
	if b.LatencyMS > 0 {
		measured = milli(b.LatencyMS)
	}
	routable := "receives no new requests"
	if b.Routable {
		routable = "receives new requests"
	}
	facts := []fact{
		{"Backend", b.ID},
		{"Host", b.Address},
		{"State", fmt.Sprintf("%s since %s (admin state: %s): %s", nodeState(b), stamp(b.StateSince), adminState(b), routable)},
		{"Verdict", verdictText(b)},
		{"In flight", count(int(b.InFlight), "request")},
		{"Latency", measured},
		{"Pool", b.Pool},
		{"Weight", strconv.Itoa(b.Weight) + backupText(b)},
		{"Discovered by", foundText(b)},
		{"Tags", strings.Join(b.Tags, ", ")},
		{"Load factor", strconv.FormatFloat(b.LoadFactor, 'f', -1, 64)},
		{"MC/AC/R", meetings(b)},
		{"Owner", sourceText(b.Owner)},
		{"Modified at", strconv.FormatUint(b.ModifyIndex, 10)},
	}
	facts = slices.Insert(facts, len(facts)-1, backendBBBFacts(b)...)
	if text := drainText(b); text != "" {
		facts = slices.Insert(facts, 3, fact{"Drain", text})
	}
	printFacts(a.stdout, facts)
	if len(b.Reasons) == 0 {
		return
	}
	fmt.Fprintln(a.stdout, "Why:")
	var rows [][]string
	for _, r := range b.Reasons {
		row := []string{"  " + sanitize(r.Source), sanitize(r.Text)}
		if r.Since != nil {
			row = append(row, "since "+stamp(*r.Since))
		}
		rows = append(rows, row)
	}
	printRows(a.stdout, rows)
}

// foundText returns the discovery source of a backend, or "" for a backend that was added manually.
func foundText(b api.Backend) string {
	if b.Source != "" && b.MissingSince != nil {
		return b.Source + ", missing since " + stamp(*b.MissingSince)
	}
	return b.Source
}

// backupText returns the suffix that marks a backup backend.
func backupText(b api.Backend) string {
	if b.Backup {
		return " (backup)"
	}
	return ""
}

// stamp formats t in UTC with second precision.
func stamp(t time.Time) string {
	if t.IsZero() {
		return "ever"
	}
	return t.UTC().Format(time.RFC3339)
}
