package main

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/state"
)

// frameTimeout is the timeout for the requests of "lbctl top" that an unresponsive node could stall. List requests can
// take longer and use --timeout instead.
const frameTimeout = 3 * time.Second

// topView is one of the two forms of the top command.
type topView interface {
	heads() *printer
	draw(ctx context.Context, height int) ([]string, error)
}

func (a *app) topCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "top [HOST[/PATH]]", Short: "Show live traffic for nodes and backends, or a site's busiest clients", Args: wantArgs(0, 1, "[HOST[/PATH]]"),
		Annotations: map[string]string{noOverallTimeout: "true"},
		Long: `Show live traffic for nodes and backends until you press q or Ctrl-C. Backends with problems are listed first. If the output is
not a terminal, a new table is printed at each interval. --once prints a single table.

With a host, show the busiest clients, networks, user agents and paths of its site in the last minute, on all nodes. --clients
shows them for all hosts together, and lists the busiest hosts. With -o json or -o yaml, these lists are printed once.`,
	}
	f := cmd.Flags()
	every := f.Duration("interval", 2*time.Second, "time between updates")
	once := f.Bool("once", false, "print once and exit")
	allHosts := f.Bool("clients", false, "show the busiest hosts, clients, networks, user agents and paths of the whole cluster")
	limit := f.Int("limit", api.DefaultTopLimit, "maximum length of each list, with a host or --clients")
	t := &top{app: a}
	f.StringVar(&t.pool, "pool", "", "show only this pool's backends or clients")
	f.StringVar(&t.sortBy, flagSortBy, "", sortByUsage)
	a.offerForFlag(cmd, flagSortBy, func(_ *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
		if len(args) > 0 || *allHosts {
			return offerColumns((&clientTop{app: a}).heads().heads, typed)
		}
		return offerColumns(t.heads().heads, typed)
	})
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if *every < 100*time.Millisecond {
			return usagef("--interval must be at least 100ms, got %s", *every)
		}
		printsTables := a.output == "" || a.output == formatTable || a.output == formatWide
		if len(args) == 0 && !*allHosts {
			switch {
			case !printsTables:
				return usagef("%s only prints tables; for JSON or YAML use show stats, show nodes and show backends, or add a host or --clients", cmd.CommandPath())
			case f.Changed("limit"):
				return usagef("--limit needs a host or --clients")
			}
			return a.showTop(cmd.Context(), t, *every, *once)
		}
		if *limit < 1 || *limit > api.MaxTopLimit {
			return usagef("--limit must be between 1 and %d, got %d", api.MaxTopLimit, *limit)
		}
		clients := &clientTop{app: a, options: client.TopOptions{Pool: t.pool, Limit: *limit}, sortBy: t.sortBy}
		if len(args) > 0 {
			if err := clients.selectTarget(args[0]); err != nil {
				return err
			}
		}
		switch {
		case printsTables:
			return a.showTop(cmd.Context(), clients, *every, *once)
		case a.output == formatJSON || a.output == formatYAML:
			return clients.printDocument(cmd.Context())
		}
		return usagef("%s prints tables, JSON or YAML, got -o %s", cmd.CommandPath(), a.output)
	}
	return cmd
}

// showTop prints a view once, or redraws it at every interval.
func (a *app) showTop(ctx context.Context, view topView, every time.Duration, once bool) error {
	if _, err := a.connect(); err != nil {
		return err
	}
	if err := view.heads().checkSort(); err != nil {
		return err
	}
	if !once {
		return a.refresh(ctx, every, view.draw)
	}
	lines, err := view.draw(ctx, 0)
	if err == nil {
		fmt.Fprintln(a.stdout, strings.Join(lines, "\n"))
	}
	return err
}

// top holds the state of the top command.
type top struct {
	*app
	pool, sortBy string
}

// frame holds the data for one screen update.
type frame struct {
	at       time.Time
	cluster  api.Cluster
	health   string // one-line status summary
	nodes    []api.Node
	per      map[string]api.Stats // statistics by node id, for the nodes that responded
	stats    api.Stats
	backends []api.Backend
}

// draw fetches a frame and formats it.
func (t *top) draw(ctx context.Context, height int) ([]string, error) {
	fr, err := t.fetchFrame(ctx)
	if err != nil {
		return nil, err
	}
	return t.lines(fr, height), nil
}

// heads returns a printer that knows the column names of the backend and node tables. It is used to validate --sort-by
// and for its shell completion.
func (t *top) heads() *printer {
	p := &printer{Writer: io.Discard, sortBy: t.sortBy}
	printTable(p, t.backendColumns(nil), nil, true)
	printTable(p, t.nodeColumns(nil), nil, true)
	return p
}

// fetchFrame fetches the data for one frame concurrently.
func (t *top) fetchFrame(ctx context.Context) (*frame, error) {
	brief, cancel := context.WithTimeout(ctx, frameTimeout)
	defer cancel()
	fr := &frame{at: t.now(), per: map[string]api.Stats{}}
	var err error
	if fr.cluster, err = fetch[api.Cluster](brief, t.app, "/cluster", nil); err != nil {
		return nil, err
	}
	query := url.Values{}
	if t.pool != "" {
		query.Set("pool", t.pool)
	}
	var parts sync.WaitGroup
	var errs [4]error
	parts.Go(func() { fr.nodes, errs[0] = fetch[[]api.Node](ctx, t.app, "/nodes", nil) })
	parts.Go(func() { fr.stats, errs[1] = fetch[api.Stats](ctx, t.app, "/stats", nil) })
	parts.Go(func() { fr.backends, errs[2] = fetchAll[api.Backend](ctx, t.app, "/backends", query) })
	parts.Go(func() { fr.health, errs[3] = t.serviceHealth(ctx, fr.cluster) })
	parts.Wait()
	for _, err := range errs {
		if err != nil {
			return nil, err
		}
	}
	ctx, cancelNodes := context.WithTimeout(ctx, frameTimeout)
	defer cancelNodes()
	var mu sync.Mutex
	for _, n := range fr.nodes {
		if n.Status == "dead" || n.Status == "left" {
			continue
		}
		parts.Go(func() {
			st, err := fetch[api.Stats](ctx, t.app, "/stats", url.Values{"scope": {api.ScopeNode}, "node": {n.ID}})
			if err != nil || len(st.Missing) > 0 {
				return // without statistics, the node's table row shows "-"
			}
			mu.Lock()
			defer mu.Unlock()
			fr.per[n.ID] = st
		})
	}
	parts.Wait()
	return fr, nil
}

func fetch[T any](ctx context.Context, a *app, path string, query url.Values) (T, error) {
	resp, err := a.get(ctx, path, query)
	if err != nil {
		var none T
		return none, err
	}
	return client.Decode[T](resp)
}

func fetchAll[T any](ctx context.Context, a *app, path string, query url.Values) ([]T, error) {
	resp, err := a.getAll(ctx, path, query)
	if err != nil {
		return nil, err
	}
	return client.Decode[[]T](resp)
}

// lines formats a frame in at most height lines. A height of 0 means no limit.
func (t *top) lines(fr *frame, height int) []string {
	out := []string{
		t.stdout.state(fr.health),
		fmt.Sprintf("%s   %s requests/s, %d in flight, %s failed/s   p50 %s  p95 %s  p99 %s   index %d", fr.at.Format("15:04:05"), rate(fr.stats.RPS),
			fr.stats.ActiveRequests, rate(fr.stats.FailedRPS), milli(fr.stats.P50LatencyMS), milli(fr.stats.P95LatencyMS), milli(fr.stats.P99LatencyMS), fr.cluster.Index),
	}
	if len(fr.stats.Missing) > 0 {
		out = append(out, t.stdout.state("INCOMPLETE:")+" no counters from "+sanitize(strings.Join(fr.stats.Missing, ", ")))
	}
	wide := t.output == formatWide
	var nodes, backends bytes.Buffer
	p := &printer{Writer: &nodes, colour: t.stdout.colour, sortBy: t.sortBy, nameOf: t.stdout.nameOf}
	printTable(p, t.nodeColumns(fr), fr.nodes, wide)
	out = append(append(out, ""), linesOf(nodes.String())...)
	slices.SortStableFunc(fr.backends, func(a, b api.Backend) int { return cmp.Compare(attentionRank(a), attentionRank(b)) })
	p.Writer = &backends
	printTable(p, t.backendColumns(fr), fr.backends, wide)
	rows := linesOf(backends.String())
	if room := max(height-len(out)-3, 1); height > 0 && len(fr.backends) > room {
		rows = append(rows[:1+room], fmt.Sprintf("and %d more", len(fr.backends)-room))
	}
	return append(append(out, ""), rows...)
}

// linesOf splits text into lines and trims their trailing spaces.
func linesOf(table string) []string {
	lines := strings.Split(strings.TrimSuffix(table, "\n"), "\n")
	for i := range lines {
		lines[i] = strings.TrimRight(lines[i], " ")
	}
	return lines
}

// attentionRank returns a backend's sort rank. Backends that need attention have lower ranks.
func attentionRank(b api.Backend) int {
	switch {
	case b.NodeState == "error":
		return 0
	case b.Draining, b.AdminState == "decommissioned":
		return 1
	case b.NodeState == "init":
		return 2
	}
	return 3
}

func (t *top) nodeColumns(fr *frame) []column[api.Node] {
	of := func(f func(api.Stats) string) func(api.Node) string {
		return func(n api.Node) string {
			st, ok := fr.per[n.ID]
			if !ok {
				return ""
			}
			return f(st)
		}
	}
	return []column[api.Node]{
		{head: "NODE", cell: func(n api.Node) string { return n.ID }},
		{head: "ROLE", cell: nodeRole},
		{head: "STATUS", cell: nodeStatus},
		{head: "REQ/S", cell: of(func(s api.Stats) string { return rate(s.RPS) })},
		{head: "FAILED/S", cell: of(func(s api.Stats) string { return rate(s.FailedRPS) })},
		{head: "RUNNING", cell: of(func(s api.Stats) string { return strconv.FormatInt(s.ActiveRequests, 10) })},
		{head: "P95", cell: of(func(s api.Stats) string { return milli(s.P95LatencyMS) })},
		{head: "P99", cell: of(func(s api.Stats) string { return milli(s.P99LatencyMS) }), wide: true},
		{head: "CONNS", cell: of(func(s api.Stats) string { return strconv.FormatInt(s.ActiveConnections, 10) })},
		{head: "LAG", cell: func(n api.Node) string {
			if n.Lag == nil {
				return "?"
			}
			return strconv.FormatUint(*n.Lag, 10)
		}},
		{head: "HEARD", cell: lastContactText, wide: true},
		{head: "PROXY", cell: func(n api.Node) string { return n.Proxy }},
		{head: "API", cell: func(n api.Node) string { return n.API }, wide: true},
	}
}

// lastContactText formats the time since the last contact with a node.
func lastContactText(n api.Node) string { return rounded(n.LastContact) }

// rounded rounds a duration string from the API to milliseconds.
func rounded(duration string) string {
	d, err := time.ParseDuration(duration)
	if err != nil {
		return ""
	}
	return d.Round(time.Millisecond).String()
}

func (t *top) backendColumns(fr *frame) []column[api.Backend] {
	generated := fr != nil && slices.ContainsFunc(fr.backends, func(b api.Backend) bool { return state.IsGeneratedID(b.ID) })
	return []column[api.Backend]{
		{head: "BACKEND", cell: func(b api.Backend) string { return b.ID }},
		{head: "POOL", cell: func(b api.Backend) string { return b.Pool }},
		{head: "STATE", cell: func(b api.Backend) string {
			if b.Draining {
				return b.NodeState + " (draining)"
			}
			return b.NodeState
		}},
		{head: "FOR", cell: func(b api.Backend) string { return short(max(fr.at.Sub(b.StateSince), 0)) }},
		{head: "REQ/S", cell: func(b api.Backend) string { return rate(fr.stats.Backends[b.ID].RPS) }},
		{head: "FAILED/S", cell: func(b api.Backend) string { return rate(fr.stats.Backends[b.ID].FailedRPS) }},
		{head: "IN-FLIGHT", cell: func(b api.Backend) string { return strconv.FormatInt(b.InFlight, 10) }},
		{head: "P95", cell: func(b api.Backend) string { return milli(fr.stats.Backends[b.ID].P95LatencyMS) }},
		{head: "LATENCY", cell: func(b api.Backend) string { return milli(b.LatencyMS) }},
		{head: "WEIGHT", cell: func(b api.Backend) string { return strconv.Itoa(b.Weight) }},
		{head: "ADDRESS", cell: func(b api.Backend) string { return b.Address }, wide: !generated},
		{head: "WHY", cell: whyText},
	}
}

// whyText explains why a backend is not ready and routable.
func whyText(b api.Backend) string {
	if b.NodeState == "ready" && !b.Draining && b.Routable {
		return " "
	}
	if b.NodeState == "error" && b.VerdictText != "" {
		return b.VerdictText
	}
	if b.AdminState == "ready" {
		for _, r := range b.Reasons {
			if r.Source != "admin" { // skip the admin state, which is "ready" and so is not the cause
				return r.Text
			}
		}
	}
	return "admin: " + b.AdminState
}
