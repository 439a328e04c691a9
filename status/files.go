package status

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/state"
)

// RolloutTime is how long the nodes may serve different releases of a directory before that is a finding.
const RolloutTime = 2 * time.Minute

// MissingFilesIntro starts the text for each route in a condition with the code [FilesMissing]. The cause follows.
const MissingFilesIntro = "cannot send what clients ask for, because "

// Releases lists the releases of a directory that a node has served within [RolloutTime]. The last is the current one.
// A release is the ETag of the index page, or "" if there is none.
type Releases []string

// servedDirectory is a directory that a site, or a route outside any site, serves.
type servedDirectory struct {
	root   string
	routes []string // the IDs of the routes that serve it; findings name the first
}

// servedDirectories returns the directories of v. The route for a whole site precedes its paths, because its ID is a
// prefix of theirs.
func servedDirectories(v *state.View) (all []servedDirectory) {
	type key struct{ root, owner string }
	positions := map[key]int{}
	for r := range v.Routes() {
		if !r.ServesFiles() {
			continue
		}
		k := key{r.Files.Root, cmp.Or(r.Site, "route/"+r.ID)}
		if _, seen := positions[k]; !seen {
			positions[k] = len(all)
			all = append(all, servedDirectory{root: k.root})
		}
		d := &all[positions[k]]
		d.routes = append(d.routes, r.ID)
	}
	return all
}

// firstAffected returns the first of the directory's routes that a condition concerns, or "".
func (d servedDirectory) firstAffected(c Condition) string {
	for _, id := range d.routes {
		if c.Routes[id] != "" {
			return id
		}
	}
	return ""
}

// affectedRoutes returns a clause that names the sites and routes that a condition concerns, or "" if there are none.
func (f Facts) affectedRoutes(c Condition) string {
	const maxNamed = 10
	var names []string
	for _, d := range f.directories {
		if id := d.firstAffected(c); id != "" {
			names = append(names, f.Names.Route(id))
		}
	}
	switch {
	case len(names) == 0:
		return ""
	case len(names) == 1:
		return "; this affects route " + names[0]
	case len(names) > maxNamed:
		return "; this affects routes " + strings.Join(names[:maxNamed], ", ") + " and others"
	}
	return "; this affects routes " + strings.Join(names, ", ")
}

// files returns the findings about directories. Each site has its own, so that each gets a notification.
func (f Facts) files() (out []Finding) {
	for _, d := range f.directories {
		out = slices.Concat(out, f.missingFiles(d), f.differingReleases(d))
	}
	return out
}

func (f Facts) missingFiles(d servedDirectory) []Finding {
	var nodes []string
	var cause, fix string
	for _, node := range slices.Sorted(maps.Keys(f.Conditions)) {
		for _, c := range f.Conditions[node] {
			if c.Code == FilesMissing.Name && d.firstAffected(c) != "" {
				nodes = append(nodes, node)
				cause = cmp.Or(cause, strings.TrimPrefix(c.Routes[d.firstAffected(c)], MissingFilesIntro))
				fix = c.Fix
			}
		}
	}
	if len(nodes) == 0 {
		return nil
	}
	where := "node " + nodes[0]
	if len(nodes) > 1 {
		where = "nodes " + strings.Join(nodes, ", ")
	}
	problem := "clients of route " + f.Names.Route(d.routes[0]) + " get 403 or 404 on " + where + ", because " + cause
	o := FilesMissing.Finding("route", d.routes[0], problem, fix)
	o.Nodes = nodes
	return []Finding{o}
}

// differingReleases returns a finding if no release was recently served by all nodes. During a rollout, the previous
// one was. Nodes that run 0.5.0 or older do not report their releases.
func (f Facts) differingReleases(d servedDirectory) []Finding {
	var reporting []string
	served := map[string]int{}       // the number of nodes, by release
	current := map[string][]string{} // the nodes, by release
	for _, node := range slices.Sorted(maps.Keys(f.Releases)) {
		releases := f.Releases[node][d.root]
		if len(releases) == 0 {
			continue
		}
		reporting = append(reporting, node)
		for _, release := range releases {
			served[release]++
		}
		last := releases[len(releases)-1]
		current[last] = append(current[last], node)
	}
	agree := len(reporting) == 0 || slices.Contains(slices.Collect(maps.Values(served)), len(reporting))
	if agree {
		return nil
	}
	var parts []string
	for _, release := range slices.Sorted(maps.Keys(current)) {
		parts = append(parts, cmp.Or(release, "none")+" on "+strings.Join(current[release], ", "))
	}
	problem := "the nodes serve different releases of " + d.root + " for route " + f.Names.Route(d.routes[0]) + "; the ETag of the index page is " + strings.Join(parts, "; ")
	fix := "run `lbctl explain URL --all-nodes` to see each node's release, and deploy the same files on all nodes"
	o := FilesDiffer.Finding("route", d.routes[0], problem, fix)
	o.Nodes = reporting
	return []Finding{o}
}
