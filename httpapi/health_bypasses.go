package httpapi

import (
	"cmp"
	"slices"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/status"
)

// maxBypassFindings limits the findings about bypasses. A directory that many sites share can cause one for each site.
const maxBypassFindings = 10

type cachedBypasses struct {
	gen      uint64
	findings []status.Finding
}

// bypassFindings returns findings about the protected files and backend paths that have a less protected URL.
func (s *Server) bypassFindings(v *state.View) []status.Finding {
	last := s.bypasses.Load()
	if last == nil || last.gen != v.ConfigGen {
		last = &cachedBypasses{v.ConfigGen, findBypasses(v)}
		s.bypasses.Store(last)
	}
	out := slices.Clone(last.findings)
	if len(out) > 0 && !s.supportsProtocol(change.GuardsProtocol) { // an old mistake must not stop a rolling upgrade
		for i := range out {
			out[i].Level = api.LevelNote
		}
	}
	return out
}

func findBypasses(v *state.View) (out []status.Finding) {
	found, complete := change.StoredBypasses(v)
	for _, b := range found {
		f := status.GuardBypassed.Finding("route", b.By.ObjectID(), b.Problem(), "if that is not intended, "+b.Fix())
		switch {
		case !b.Bypass.Leak:
			f.Level = api.LevelNote
		case b.Bypass.CanBePublic:
			f.Fix = b.Fix() + "; if the files are meant to be public there, say so with `lbctl set route " + naming.Names{v}.RouteArg(b.By.ObjectID()) + " --auth-none`"
		default:
			f.Fix = b.Fix() + "; if the files are public, remove the guard"
		}
		out = append(out, f)
	}
	slices.SortStableFunc(out, func(a, b status.Finding) int { return cmp.Compare(status.Rank(a.Level), status.Rank(b.Level)) })
	if complete && len(out) <= maxBypassFindings {
		return out
	}
	more := status.GuardBypassed.Finding("", "", "further URLs may bypass a guard, but there are too many to check or to list", "verify the protected URLs with `lbctl explain`")
	return append(slices.Clone(out[:min(len(out), maxBypassFindings)]), more.WithLevel(api.LevelNote))
}
