package main

import (
	"context"
	"net/http"
	"net/netip"
	"time"

	"github.com/lbnode/lbnode/internal/flood"
)

const (
	readerPatience  = 10 * time.Second
	crawlerPatience = 30 * time.Second
	// patientFactor is the length of a patient flood, as a multiple of the flag -trouble.
	patientFactor = 3
)

// withReaders returns the visitors of a small site, followed by the given crawlers.
func withReaders(others ...flood.Group) []flood.Group {
	readers := flood.Group{Kind: flood.Readers, Rate: 2, Patience: readerPatience, Measured: true}
	return append([]flood.Group{readers}, others...)
}

// diffs returns patient clients that come when the calm ends, and request pages that need a second.
func diffs(kind flood.Kind, rate float64) flood.Group {
	return flood.Group{Kind: kind, Rate: rate, From: floodCalm, Patience: crawlerPatience, DiffWork: time.Second}
}

// patientRows returns floods like those that the operators of small sites report.
func patientRows() []floodRow {
	swarm := func(rate float64) []flood.Group { return withReaders(diffs(flood.Crawlers, rate)) }
	mixed := diffs(flood.Crawlers, 25)
	mixed.CheapShare = 0.7
	single := diffs(flood.Scrapers, 2.0/3)
	single.OneAddress = true
	single.DiffWork = 3 * time.Second
	growing := diffs(flood.Crawlers, 12)
	growing.Growth = 100 * time.Second
	rows := []floodRow{
		{id: "large", name: "40 diffs/s on 16 workers", groups: swarm(40), shape: backendShape{workers: 16}},
		{id: "small", name: "12 diffs/s", groups: swarm(12)},
		{id: "mixed", name: "25 pages/s, 30 % of them diffs", groups: withReaders(mixed)},
		{id: "cores", name: "10 diffs/s on 2 shared cores", groups: swarm(10), shape: backendShape{workers: 2, shared: true}},
		{id: "cancel", name: "The same; abandoned work is canceled", groups: swarm(10), shape: backendShape{workers: 2, shared: true, cancels: true}},
		{id: "three", name: "Three crawlers; 2 pages/s of 3 s each", groups: withReaders(single, single, single)},
		{id: "growing", name: "A rise to 12 diffs/s over 100 s", groups: withReaders(growing)},
		{id: "refusing", name: "40 diffs/s; status 500 beyond 16 at once", groups: swarm(40), shape: backendShape{workers: 16, refuses: true}},
		{id: phpFPM, name: "12 diffs/s on PHP-FPM", groups: swarm(12), server: phpFPM},
		{id: cgit, name: "20 diffs/s on cgit", groups: swarm(20), server: cgit, onset: visitWithGit},
		{id: "bots", name: "12 diffs/s by declared bots", groups: withReaders(diffs(flood.Bots, 12))},
		{id: "cookies", name: "12 diffs/s by crawlers that keep cookies", groups: withReaders(diffs(flood.ReloadingCrawlers, 12))},
		{id: "programs", name: "12 diffs/s by programs that claim no browser", groups: withReaders(diffs(flood.Programs, 12))},
	}
	for i := range rows {
		rows[i].id = "patient-" + rows[i].id
		rows[i].table = patientTable
		rows[i].applies = floodColumn.isOursOrTuned
	}
	rows[0].applies = nil // one row suffices for the untuned peers
	return rows
}

// browserRows returns the floods during which real browsers visit.
func browserRows() []floodRow {
	var rows []floodRow
	for _, browser := range []string{chromium, firefox} {
		rows = append(rows, floodRow{
			id: browser, name: "A first visit with " + browser + " during 12 diffs/s", table: noTable,
			groups: withReaders(diffs(flood.Crawlers, 12)), browser: browser, onset: visitWithBrowser,
			applies: func(c floodColumn) bool { return c.isDefault() && c.oneNode },
		})
	}
	return rows
}

// lateRows returns floods that have no calm before them. The protection begins when the other rows' calm ends.
func lateRows() []floodRow {
	swarm := func(rate float64, work time.Duration) []flood.Group {
		return withReaders(flood.Group{Kind: flood.Crawlers, Rate: rate, Patience: crawlerPatience, DiffWork: work})
	}
	var rows []floodRow
	for _, r := range []floodRow{
		{id: "large", name: "40 diffs/s on 16 workers", groups: swarm(40, time.Second), shape: backendShape{workers: 16}},
		{id: "small", name: "12 diffs/s", groups: swarm(12, time.Second)},
		{id: "refusing", name: "40 diffs/s; status 500 beyond 16", groups: swarm(40, time.Second), shape: backendShape{workers: 16, refuses: true}},
		{id: phpFPM, name: "80 ordinary pages/s on PHP-FPM", groups: swarm(80, 0), server: phpFPM},
	} {
		r.table = lateTable
		r.applies = func(c floodColumn) bool { return c.isProtected() && !c.oneNode }
		switched := r
		switched.id = "late-switch-" + r.id
		switched.name += ", before the switch"
		switched.lateSwitch = true
		switched.onset = switchOn
		started := r
		started.id = "late-node-" + r.id
		started.name += ", before the node"
		started.lateNode = true
		started.onset = startLateNode
		rows = append(rows, switched, started)
	}
	return rows
}

// poolProtection is the part of a pool that a late switch changes.
type poolProtection struct {
	Value string `json:"overload_protection"`
}

// suspendProtection stops the node of a late row, or turns its protection off.
func (c *floodCell) suspendProtection(ctx context.Context) error {
	if c.row.lateNode {
		c.cluster.stop()
	}
	if !c.row.lateSwitch {
		return nil
	}
	node := c.cluster.members[0]
	var stored poolProtection
	if err := node.do(ctx, http.MethodGet, "/pools/"+c.siteID, nil, &stored); err != nil {
		return err
	}
	c.protection = stored.Value
	return node.do(ctx, http.MethodPatch, "/pools/"+c.siteID, poolProtection{"off"}, nil)
}

func switchOn(ctx context.Context, c *floodCell) error {
	return c.cluster.members[0].do(ctx, http.MethodPatch, "/pools/"+c.siteID, poolProtection{c.protection}, nil)
}

func startLateNode(_ context.Context, c *floodCell) error {
	node := c.cluster.members[0]
	process, err := spawn(node.dir, node.name, nil, node.argv...)
	if err != nil {
		return err
	}
	node.child = process
	return nil
}

// floodDirectly sends the crawlers to the backend itself until the late node starts.
func (c *floodCell) floodDirectly(ctx context.Context, clients flood.Config) error {
	clients.Addrs = []netip.AddrPort{netip.MustParseAddrPort(c.servers[0])}
	clients.Groups = clients.Groups[1:]
	clients.Duration = floodCalm
	return flood.Run(ctx, clients)
}
