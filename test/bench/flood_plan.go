package main

import (
	"context"
	"slices"
	"time"

	"github.com/lbnode/lbnode/internal/flood"
)

// floodCalm is the time for which a site has only its usual visitors before the trouble begins.
const floodCalm = 20 * time.Second

// floodColumn is a proxy with its settings.
type floodColumn struct {
	name       string
	proxy      string // the name of a peer
	tuned      bool   // HAProxy or nginx has limits that suit the backend
	protection string // lbnode's overload_protection; empty for the default of a new site
	oneNode    bool   // all clients connect to one of lbnode's three nodes
}

func (c floodColumn) isProtected() bool { return c.proxy == ours && c.protection != "off" }

func (c floodColumn) isDefault() bool { return c.proxy == ours && c.protection == "" }

func (c floodColumn) isOursOrTuned() bool { return c.proxy == ours || c.tuned }

func (c floodColumn) hasLimits() bool { return c.isProtected() || c.tuned }

func floodColumns() []floodColumn {
	return []floodColumn{
		{name: "lbnode", proxy: ours},
		{name: "lbnode-one", proxy: ours, oneNode: true},
		{name: "lbnode-limit", proxy: ours, protection: "on"},
		{name: "lbnode-off", proxy: ours, protection: "off"},
		{name: "haproxy-default", proxy: "haproxy"},
		{name: "haproxy", proxy: "haproxy", tuned: true},
		{name: "nginx-default", proxy: "nginx"},
		{name: "nginx", proxy: "nginx", tuned: true},
	}
}

// floodTable is a table of the report.
type floodTable int

const (
	suddenTable   floodTable = iota // impatient clients, whose requests all cost the same
	patientTable                    // patient crawlers on costly pages
	lateTable                       // the flood is older than the protection
	harmlessTable                   // the backend is not overloaded, so a proxy should not interfere
	noTable                         // the row only has stories
)

// floodRow is something that happens to a site.
type floodRow struct {
	id, name string
	table    floodTable
	groups   []flood.Group
	server   string // a real application server to use instead of the simulated backend
	browser  string // a real browser that visits the site

	shape      backendShape
	lateNode   bool // the site has a node of its own, which starts when the calm ends
	lateSwitch bool // the protection is off until the calm ends

	mixed       bool // the clients of population.Mixed come in addition
	twoBackends bool
	callsItself bool // the backend requests a part of each page through the proxy
	moves       bool // all clients move from one node to another

	onset   func(context.Context, *floodCell) error // is called when the calm ends; may be nil
	applies func(floodColumn) bool                  // nil means that the row has all columns
}

// hasReaders reports whether the row's visitors are patient, and its site has static files.
func (r floodRow) hasReaders() bool { return r.groups[0].Kind == flood.Readers }

// length returns how long the row is measured after the calm, given the flag -trouble.
func (r floodRow) length(trouble time.Duration) time.Duration {
	if r.table == suddenTable || r.table == harmlessTable {
		return trouble
	}
	return patientFactor * trouble
}

// peakRate returns the row's planned requests per second, as a measure of the CPU time that it needs.
func (r floodRow) peakRate() float64 {
	var rate float64
	for _, g := range r.groups {
		if g.To == 0 {
			rate += g.Rate
		}
		if g.Kind == flood.Readers {
			rate += g.Rate * flood.ReaderFiles / 5 // only first visits load them
		}
	}
	return rate
}

// peakFiles returns the sockets that the row's clients and backend hold if no request gets a response.
func (r floodRow) peakFiles() float64 {
	var files float64
	for _, g := range r.groups {
		files += 2 * g.Rate * max(g.Patience, flood.Patience).Seconds()
	}
	return files
}

// visitors returns browsers that need a share of one backend's capacity.
func visitors(share float64) flood.Group {
	return flood.Group{Kind: flood.Browsers, Rate: share * flood.Capacity, Measured: true}
}

// newcomers returns visitors that come when the calm ends.
func newcomers(share float64) flood.Group {
	g := visitors(share)
	g.From = floodCalm
	return g
}

// crawlers returns crawlers that come when the calm ends, and need three times the capacity.
func crawlers(kind flood.Kind) flood.Group {
	return flood.Group{Kind: kind, Rate: 3 * flood.Capacity, From: floodCalm}
}

func floodRows(trouble time.Duration) []floodRow {
	return slices.Concat(patientRows(), lateRows(), browserRows(), targetRows(), hardRows(), harmlessRows(trouble), serverRows())
}

// targetRows returns the three kinds of overload for which lbnode has targets.
func targetRows() []floodRow {
	scraper := crawlers(flood.Scrapers)
	scraper.OneAddress = true
	return []floodRow{
		{id: "crowd", name: "A crowd at 150 %", groups: []flood.Group{visitors(0.4), newcomers(1.1)}},
		{id: "scraper", name: "One scraper at 300 %", groups: []flood.Group{visitors(0.4), scraper}},
		{id: "swarm", name: "A swarm at 300 %", groups: []flood.Group{visitors(0.4), crawlers(flood.Crawlers)}},
	}
}

// hardRows returns swarms that are harder to tell from the visitors, or that meet an unusual site.
func hardRows() []floodRow {
	usual := visitors(0.4)
	swarm := crawlers(flood.Crawlers)
	polls := flood.Group{Kind: flood.Pollers, Rate: 10}
	programs := usual
	programs.Kind = flood.Programs
	rows := []floodRow{
		{id: "swarm-cookies", name: "A swarm that keeps cookies and reloads", groups: []flood.Group{usual, crawlers(flood.ReloadingCrawlers)}},
		{id: "swarm-shared", name: "A swarm that shares one pass", groups: []flood.Group{usual, crawlers(flood.SharingCrawlers)}},
		{id: "swarm-polls", name: "A swarm, and 150 long polls", groups: []flood.Group{usual, swarm, polls}},
		{id: "swarm-programs", name: "A swarm; the visitors are programs", groups: []flood.Group{programs, swarm}},
		{id: "swarm-self", name: "A swarm; the backend calls itself", groups: []flood.Group{usual, swarm}, callsItself: true},
	}
	for i := range rows {
		rows[i].applies = floodColumn.hasLimits // the others already serve nobody in the plain swarm
	}
	return rows
}

// serverRows returns the target rows with real application servers. They leave out the untuned peers, to save time.
func serverRows() []floodRow {
	var rows []floodRow
	for _, server := range []string{phpFPM, gunicorn} {
		for _, r := range targetRows() {
			r.id = server + "-" + r.id
			r.name += ", " + server
			r.server = server
			r.applies = floodColumn.isOursOrTuned
			rows = append(rows, r)
		}
	}
	return rows
}

// harmlessRows returns events that resemble overload, but in which refusing requests helps no client.
func harmlessRows(trouble time.Duration) []floodRow {
	usual := []flood.Group{visitors(0.4)}
	uneven := visitors(0.78) // population.Mixed needs another 7 %
	uneven.Uneven = true
	office := visitors(0.5)
	office.OneAddress = true
	polls := flood.Group{Kind: flood.Pollers, Rate: 10, Measured: true}
	patient := visitors(0.4)
	patient.Patience = readerPatience
	unmeasured := patient
	unmeasured.Measured = false
	engine := flood.Group{Kind: flood.Bots, Rate: 1, OneAddress: true, Patience: crawlerPatience, Measured: true}
	disguised := engine
	disguised.Kind = flood.Scrapers
	bursts := slices.Clone(usual)
	for at := floodCalm; at < floodCalm+trouble; at += 15 * time.Second {
		burst := visitors(2)
		burst.From = at
		burst.To = at + time.Second
		bursts = append(bursts, burst)
	}
	rows := []floodRow{
		{id: "mixed", name: "Mixed traffic at 85 %", groups: []flood.Group{uneven}, mixed: true},
		{id: "nat", name: "70 %, mostly from one NAT", groups: []flood.Group{visitors(0.2), office}},
		{id: "bursts", name: "Bursts of 240 % for 1 s", groups: bursts},
		{id: "polls", name: "150 long polls", groups: []flood.Group{visitors(0.4), polls}},
		{id: "tenfold", name: "A rise from 8 to 80 %", groups: []flood.Group{visitors(0.08), newcomers(0.72)}},
		{id: "self", name: "The backend calls itself", groups: usual, callsItself: true},
		{id: "restart", name: "A deployment in place", groups: usual, onset: restartBackend},
		{
			id: "deploy", name: "A deployment with lbctl deploy", groups: usual, onset: deployBackend,
			applies: func(c floodColumn) bool { return c.proxy == ours },
		},
		{id: "failover", name: "One of two backends dies", groups: []flood.Group{visitors(0.7)}, twoBackends: true, onset: killBackend},
		{
			id: "move", name: "All clients move to another node", groups: []flood.Group{visitors(0.7)}, moves: true,
			applies: func(c floodColumn) bool { return c.oneNode },
		},
		{id: "database", name: "A slow database: 1.4 to 2.2 s", groups: usual, onset: delayBackend(1400*time.Millisecond, 2200*time.Millisecond)},
		{id: "failing", name: "A slower database: 1 to 3.4 s", groups: usual, onset: delayBackend(time.Second, 3400*time.Millisecond)},
		{id: "patient", name: "A database at 4 to 8 s; patient visitors", groups: []flood.Group{patient}, onset: delayBackend(4*time.Second, 8*time.Second)},
		{id: "engine", name: "The same; only a search engine counts", groups: []flood.Group{unmeasured, engine}, onset: delayBackend(4*time.Second, 8*time.Second)},
		{id: "disguised", name: "The same; only a program that poses as a browser counts", groups: []flood.Group{unmeasured, disguised}, onset: delayBackend(4*time.Second, 8*time.Second)},
		{id: "webhooks", name: "Webhooks at 250 % for 12 s", groups: webhooks(12 * time.Second), shape: backendShape{workers: 1}},
		{id: "webhooks-long", name: "Webhooks at 250 % for 15 s", groups: webhooks(15 * time.Second), shape: backendShape{workers: 1}},
	}
	for i := range rows {
		rows[i].id = "calm-" + rows[i].id
		rows[i].table = harmlessTable
	}
	return rows
}

// webhooks returns a trickle of webhooks, and a burst when the calm ends.
func webhooks(length time.Duration) []flood.Group {
	trickle := flood.Group{Kind: flood.Webhooks, Rate: 2, Patience: crawlerPatience, Measured: true}
	burst := trickle
	burst.Rate = 23
	burst.From = floodCalm
	burst.To = floodCalm + length
	return []flood.Group{trickle, burst}
}

// delayBackend returns an onset from which every response is delayed, whatever the load.
func delayBackend(least, most time.Duration) func(context.Context, *floodCell) error {
	return func(_ context.Context, c *floodCell) error {
		c.backends[0].Set(flood.Condition{MinDelay: least, MaxDelay: most})
		return nil
	}
}

// restartBackend pauses the backend as a graceful restart does, and lets it continue with cold caches.
func restartBackend(ctx context.Context, c *floodCell) error {
	c.backends[0].Pause(1500 * time.Millisecond)
	return c.backends[0].warmUp(ctx)
}

// deployBackend replaces the backend with one that has cold caches.
func deployBackend(ctx context.Context, c *floodCell) error {
	next := c.startBackend()
	rollout := fields{"pool": c.siteID, "backends": []fields{{"address": next.addr()}}}
	if err := c.cluster.members[0].do(ctx, "POST", "/rollouts", rollout, nil); err != nil {
		return err
	}
	return next.warmUp(ctx)
}

func killBackend(_ context.Context, c *floodCell) error {
	c.backends[1].stop()
	return nil
}
