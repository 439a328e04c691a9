//go:build linux

package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/explore/plan"
)

// changeAll runs a command that changes all sites, and checks the result.
func (l *lab) changeAll(o *operator, line string, edit func(*lane) plan.Site) (r reply) {
	began := time.Now()
	after := map[*lane]plan.Site{}
	for _, lane := range l.lanes {
		after[lane] = edit(lane)
		lane.begin(after[lane])
		for _, address := range lane.newStreamBackends(after[lane]) {
			l.troubles.begin(unchecked, address)
		}
	}
	r = o.line(line)
	if !r.accepted() {
		l.rejected(o, r, began)
	}
	l.onAllLanes(func(lane *lane) {
		lane.awaitFirstChecks(lane.newStreamBackends(after[lane]), r)
		if r.accepted() {
			lane.finish(after[lane])
		} else {
			lane.finish(lane.site)
		}
		lane.undo = nil
		lane.repeat = nil
		// The warnings stop after the first few (docs/reference/warnings.md, "Lost protection").
		if len(r.warnings) >= 8 {
			lane.survey = nil
		}
		lane.checkChange(o.step, r.warnings)
	})
	return r
}

// newStreamBackends returns the backends that a version of the site adds to the existing streams.
func (l *lane) newStreamBackends(after plan.Site) (addresses []string) {
	for _, path := range []string{plan.TCP, plan.UDP} {
		if l.site.Paths[path] == nil || after.Paths[path] == nil {
			continue
		}
		for _, address := range after.Paths[path].Regular() {
			if !slices.Contains(l.site.Paths[path].Regular(), address) {
				addresses = append(addresses, address)
			}
		}
	}
	return addresses
}

// awaitFirstChecks ends the trouble of unchecked backends. It outlasts the change only if the reply has warned (rule 2).
func (l *lane) awaitFirstChecks(addresses []string, r reply) {
	if len(addresses) == 0 {
		return
	}
	warns := func(w string) bool {
		namesPool := strings.Contains(w, `pool "`+string(l.name)) && strings.Contains(w, "first health check")
		return namesPool || strings.Contains(w, "more warnings")
	}
	if slices.ContainsFunc(r.warnings, warns) {
		for _, address := range addresses {
			l.awaitHealthy(address)
		}
	}
	l.lab.awaitApplied(l.name)
	l.lab.troubles.end(unchecked, 0, addresses...)
}

func (l *lab) saveBackup(s plan.Step) bool {
	l.backup = nil
	if l.mixed.Load() || !l.expect(l.clusterOperator(s), s.Variant().Args) {
		return true
	}
	l.must(run("", "cp", "cluster.key", "backup.key"))
	l.backup = l.sites()
	l.backupBackends = l.storedBackends()
	return true
}

func (l *lab) restore(s plan.Step) bool {
	if l.backup == nil {
		return false
	}
	l.bringBack(s, l.backupBackends, func() reply { return l.restoreSites(l.clusterOperator(s), s.Variant().Args, l.backup) })
	return true
}

// restoreSites runs a command that restores a backup of some sites. The other lanes lose theirs.
func (l *lab) restoreSites(o *operator, line string, sites map[plan.Lane]plan.Site) reply {
	// Once sessions have been ended, the backup may have another session key (docs/guides/company-login.md, "End sessions").
	if l.troubles.any(ever(), loggingOut) {
		defer l.troubles.begin(loggingOut, "")(time.Second)
		for _, lane := range l.lanes {
			lane.restores.Add(1)
			defer lane.restores.Add(1)
		}
	}
	return l.changeAll(o, line, func(lane *lane) plan.Site {
		site, ok := sites[lane.name]
		if !ok {
			site = plan.NewSite(lane.name)
		}
		return lane.site.Restored(site)
	})
}

// rebuildCluster restores a backup into a cluster that has lost its sites. Nothing may differ afterward (rule 7).
func (l *lab) rebuildCluster(s plan.Step) bool {
	lines := s.Variant().Lines()
	if l.mixed.Load() || !l.expect(l.clusterOperator(s), lines[0]) {
		return false
	}
	sites := l.sites()
	l.restoreSites(l.clusterOperator(s), lines[1], nil)
	for _, lane := range l.lanes {
		lane.survey = nil // the operator has seen the warnings about these sites
	}
	l.restoreSites(l.clusterOperator(s), lines[2], sites)
	return true
}

func (l *lab) sites() map[plan.Lane]plan.Site {
	sites := map[plan.Lane]plan.Site{}
	for _, lane := range l.lanes {
		sites[lane.name] = lane.site
	}
	return sites
}

// export applies rule 7 to an export: applying it changes nothing.
func (l *lab) export(s plan.Step) bool {
	o := l.clusterOperator(s)
	lines := s.Variant().Lines()
	exported := o.insist(func() reply { return o.read(append(plan.Words(lines[0]), "--consistency", "linearizable")...) })
	if !exported.accepted() {
		return false
	}
	l.must(os.WriteFile("export.yaml", []byte(exported.stdout), 0o600))
	r := l.changeAll(o, lines[1]+" --output json", func(lane *lane) plan.Site { return lane.site })
	result, _ := decodeReply[api.ApplyResult](r)
	// lbnode removes the backends that have drained, also between the two commands.
	objects := slices.DeleteFunc(result.Objects, func(o api.ObjectChange) bool { return o.Kind == "backend" })
	if len(objects) > 0 || r.code == exitInvalid {
		l.logf(s.Lane, "%s", exported.stdout)
		l.violate(violation{Rule: equivalent, Kind: "export-differs"}, "%s: applying the export has %s: %s", s, summarize(objects), r.text)
	}
	return true
}

// endSessions ends all sessions. Undoing that ends them too, and brings none back (docs/guides/company-login.md).
func (l *lab) endSessions(s plan.Step) bool {
	defer l.troubles.begin(loggingOut, "")(time.Second)
	began := time.Now()
	var made api.Change
	for _, lane := range l.lanes {
		lane.stolen = lane.sessionHolders()
	}
	for _, line := range s.Variant().Lines() {
		o := l.clusterOperator(s, "%index%", fmt.Sprint(made.Index))
		l.changeAll(o, line, func(lane *lane) plan.Site {
			after := lane.site.Clone()
			after.SessionsEnd++
			return after
		})
		made, _ = o.change()
	}
	if made.Index != 0 {
		l.onAllLanes(func(lane *lane) { lane.checkLoggedOut(began) })
	}
	return true
}

// checkLoggedOut applies rule 3 to the WebSockets and streams that a session had opened before all sessions were ended.
// An old process of the previous release keeps them (docs/guides/company-login.md, "End sessions").
func (l *lane) checkLoggedOut(ended time.Time) {
	left := func() []*session {
		return l.sessions.matching(func(s *session) bool {
			return s.end.Before(ended) && s.lastSeen().header.Get("X-Lbnode-Email") != "" && s.Session != ""
		})
	}
	if l.lab.plan.Upgrade || poll(l.lab.ctx, 4*time.Second, func() bool { return len(left()) == 0 }) || l.hadTrouble(since(ended)) {
		return
	}
	for _, s := range left() {
		l.violate(violation{Rule: effective, Kind: "session-outlives-end", since: ended}, "the %s of %s to %s is still open", s.kind, s.client.name, s.url())
	}
}

func (l *lab) maintainAll(s plan.Step) bool {
	for i, line := range s.Variant().Lines() {
		l.changeAll(l.clusterOperator(s), line, func(lane *lane) plan.Site {
			after := lane.site.Clone()
			after.AllInMaintenance = i == 0
			return after
		})
	}
	return true
}
