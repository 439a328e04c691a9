package httpapi

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/status"
)

type cachedDoubts struct {
	gen   uint64
	paths []change.DoubtfulPath
}

// doubtfulPaths returns a finding for each path whose guards an older version has left in doubt.
func (s *Server) doubtfulPaths(v *state.View) (out []status.Finding) {
	last := s.doubts.Load()
	if last == nil || last.gen != v.ConfigGen {
		last = &cachedDoubts{v.ConfigGen, change.DoubtfulPaths(site.GuardedAdopted(v))}
		s.doubts.Store(last)
	}
	upgraded := len(last.paths) > 0 && s.supportsProtocol(change.GuardsProtocol)
	for _, p := range last.paths {
		f := doubtFinding(p, naming.Names{v})
		if !upgraded { // the finding cannot be settled yet, and must not stop a rolling upgrade
			f.Level = api.LevelNote
			f.Fix = "upgrade all nodes first; then, " + f.Fix
		}
		out = append(out, f)
	}
	return out
}

func doubtFinding(p change.DoubtfulPath, names naming.Names) status.Finding {
	r := p.Route
	path := r.Match.Host + r.Match.Path
	above := p.Parent.Match.Path
	guards := strings.NewReplacer(state.SettingAccess, "access list", state.SettingAuth, "login").Replace(strings.Join(p.Guards, " and "))
	command := func(overrides []string) string {
		return fmt.Sprintf("`lbctl set route %s -j '{\"overrides\":%s}'`", names.RouteArg(r.ID), document.MarshalOr(orEmptyList(overrides), nil))
	}
	if p.Doubt == change.CountsApart {
		problem := fmt.Sprintf("%s inherits the rate limit of %s, but counts its requests separately, as in version 0.5.0", path, above)
		fix := fmt.Sprintf("to make the limit the path's own, run %s; to share the counts, run %s", command(slices.Concat(r.Overrides, p.Guards)), command(r.Overrides))
		return status.PathGuardUnclear.Finding("route", r.ID, problem, fix)
	}
	if p.Doubt == change.MayHaveLost {
		problem := fmt.Sprintf("%s inherits the %s of %s, but may have stated its own before version 0.6.0, so check whom it admits", path, guards, above)
		fix := fmt.Sprintf("to make it the path's own, run %s; to go on inheriting, run %s", command(slices.Concat(r.Overrides, p.Guards)), command(r.Overrides))
		return status.PathGuardUnclear.Finding("route", r.ID, problem, fix)
	}
	inheriting := slices.DeleteFunc(slices.Clone(r.Overrides), func(name string) bool { return slices.Contains(p.Guards, name) })
	fix := fmt.Sprintf("to follow %s, run %s; to keep the path as it is, run %s", above, command(inheriting), command(r.Overrides))
	if p.Doubt == change.LacksGuard {
		return status.PathUnguarded.Finding("route", r.ID, fmt.Sprintf("%s lacks the %s of %s, so it admits clients that %[3]s rejects", path, guards, above), fix)
	}
	problem := fmt.Sprintf("%s has its own %s, which may be an outdated copy: it admits clients that %s rejects", path, guards, above)
	return status.PathGuardUnclear.Finding("route", r.ID, problem, fix)
}
