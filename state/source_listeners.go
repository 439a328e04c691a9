package state

import "slices"

// narrowedListeners returns the listeners that exceed the limits in s, keyed by ID. Each listener keeps only the allowed
// hosts. The result omits a listener that would have no hosts left, because an empty list matches every host.
//
// A writer may copy the source's hosts into a listener. If such a listener blocked narrower limits, the operator could
// never remove a host from the source.
func (a *applier) narrowedListeners(s *SourceSpec) map[string]*ListenerSpec {
	out := map[string]*ListenerSpec{}
	for o := range a.t.all(KindListener) {
		l := o.(*Listener)
		if l.OwnedBy() != s.ID || len(a.limitErrors(s, l)) == 0 {
			continue
		}
		spec := l.ListenerSpec
		if spec.Hosts = intersectHosts(l.Hosts, s.Hosts); len(spec.Hosts) > 0 && len(spec.Validate()) == 0 {
			out[l.ID] = &spec
		}
	}
	return out
}

// intersectHosts returns the host patterns that both a listener's hosts and a source's allowed hosts match.
func intersectHosts(hosts, allowed []string) []string {
	if len(hosts) == 0 {
		return slices.Clone(allowed)
	}
	var out []string
	for _, h := range hosts {
		for _, limit := range allowed {
			if covers(limit, h) {
				out = append(out, h)
			} else if covers(h, limit) {
				out = append(out, limit)
			}
		}
	}
	return sortedSet(out)
}

// clashes reports whether l conflicts with another listener once the specs in narrowed are stored.
func (a *applier) clashes(l *ListenerSpec, narrowed map[string]*ListenerSpec) bool {
	for o := range a.t.all(KindListener) {
		other := narrowed[o.ObjectID()]
		if other == nil {
			other = &o.(*Listener).ListenerSpec
		}
		if other.ID == l.ID || other.Port != l.Port {
			continue
		}
		if _, conflict := l.conflictWith(other); conflict {
			return true
		}
	}
	return false
}

// narrowListeners applies the limits s to the hosts of the source's listeners. A narrowed listener loses its digest, so
// its groups report a conflict until they are written again.
func (a *applier) narrowListeners(s *SourceSpec) {
	narrowed := a.narrowedListeners(s)
	for _, id := range sortedKeys(narrowed) {
		a.storeAs(narrowed[id], a.t.get(KindListener, id), &Ownership{Source: s.ID})
	}
}
