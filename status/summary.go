package status

import (
	"fmt"

	"github.com/lbnode/lbnode/api"
)

// Of returns the response to GET /health: the findings that are not hidden, an overall level and a summary.
func Of(f Facts) api.ServiceHealth {
	out := api.ServiceHealth{
		Level: api.LevelOK, Node: f.Cluster.Node, Findings: []api.Finding{},
		Missing: append([]string{}, f.Missing...), Unchecked: f.Unchecked, Join: f.Join,
	}
	problems := 0
	for _, o := range f.findings() {
		if o.Hidden {
			continue
		}
		out.Findings = append(out.Findings, o.Finding)
		if o.Level != api.LevelNote {
			problems++
		}
	}
	if problems == 0 {
		out.Text = f.Calm().String()
		return out
	}
	out.Level = out.Findings[0].Level
	out.Text = out.Findings[0].Text
	if problems > 1 {
		out.Text += fmt.Sprintf(" (and %d more)", problems-1)
	}
	return out
}

// Calm describes a cluster without problems.
type Calm struct {
	Headline string `json:"headline"`
	Detail   string `json:"detail"`
	Serves   bool   `json:"serves"` // a route or stream leads to a backend
}

// String returns the summary in one line.
func (c Calm) String() string { return c.Headline + ": " + c.Detail }

// Calm returns the summary that applies if no finding is worse than a note.
func (f Facts) Calm() Calm {
	var usable, all, routes int
	for _, p := range f.Pools {
		usable += p.Usable
		all += p.Backends
		routes += len(p.Routes) + len(p.Streams)
	}
	voters := fmt.Sprintf("%d of %s alive", f.Cluster.LiveVoters, count(len(f.Cluster.Voters), "voter"))
	switch {
	case len(f.directories) > 0 && routes == 0:
		return Calm{Headline: "All is well", Detail: voters + ", serving files", Serves: true}
	case all == 0:
		return Calm{Headline: "No backends yet", Detail: voters + "; add a site with `lbctl expose HOST ADDRESS`"}
	case routes == 0:
		return Calm{Headline: "No route to a backend", Detail: voters + "; add one with `lbctl add route --pool POOL`"}
	}
	c := Calm{Headline: "All is well", Detail: fmt.Sprintf("%s, %d of %s usable", voters, usable, count(all, "backend")), Serves: true}
	if len(f.Maintenance) > 0 {
		c.Headline += ", apart from maintenance"
	}
	return c
}
