package handover

import "slices"

// An old process counts requests by the backend IDs of its last configuration. This file keeps track of the backends
// that later changes have put in their place.

// Replacements maps a new backend's ID to the IDs of the removed backends that had the same address.
type Replacements map[string][]string

// Replace makes the old processes' requests to removed backends count for their replacements. The change must have an
// entry for every backend that it adds, because one that returns counts its own requests again. A replacement that is
// removed keeps its list, because it may be restored.
func (p *Predecessor) Replace(change Replacements) {
	p.each(func(o *oldProcess) { o.replacements = o.replacementsAfter(change) })
}

// replacementsAfter returns a new map, because PassOn may be sending the current one.
func (o *oldProcess) replacementsAfter(change Replacements) Replacements {
	next := Replacements{}
	add := func(id string, removed []string) {
		for _, old := range removed {
			_, returned := change[old]
			if !returned && o.mayUse(old) && !slices.Contains(next[id], old) {
				next[id] = append(next[id], old)
			}
		}
	}
	for id, removed := range o.replacements {
		add(id, removed)
	}
	for id, removed := range change {
		add(id, removed)
		for _, old := range removed {
			add(id, o.replacements[old])
		}
	}
	return next
}

// ReplacedBy returns the removed backends whose requests in the old processes count for a backend.
func (p *Predecessor) ReplacedBy(backend string) (ids []string) {
	p.each(func(o *oldProcess) { ids = append(ids, o.replacements[backend]...) })
	return ids
}
