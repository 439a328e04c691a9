package document

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/lbnode/lbnode/state"
)

// deployedPool is a pool whose backends both rollouts and documents write. A document that lists an address which
// rollouts keep out of service is outdated, and must not change which of the pool's backends serve.
type deployedPool struct {
	current  map[state.Address]*state.Backend // the backends that are neither replaced nor leaving
	withheld map[state.Address]bool           // the addresses that rollouts have retired, or have yet to promote
	listed   bool                             // the document lists a backend of the pool
	enables  bool                             // one of the listed backends is not disabled
	outdated bool
	// unrecorded is set if a rollout was promoted before pools recorded their retired addresses.
	unrecorded bool
}

// listedBackend is a document's entry for a backend of a deployed pool.
type listedBackend struct {
	Checked
	at string
}

// deployedPools returns the pools that have had a rollout, by ID.
func deployedPools(v *state.View) map[string]*deployedPool {
	retired, unrecorded := map[string][]string{}, map[string]bool{}
	for p := range v.Pools() {
		if p.Deployments != nil {
			retired[p.ID] = slices.Clone(p.Deployments.Retired)
		}
	}
	for o := range v.All(state.KindRollout) {
		r := o.(*state.Rollout)
		list := retired[r.Pool]
		for _, b := range r.Backends {
			if !r.State.Finished() || r.State == state.RolloutAborted && !r.Recorded {
				list = append(list, b.Address)
			}
		}
		retired[r.Pool] = list
		unrecorded[r.Pool] = unrecorded[r.Pool] || r.State == state.RolloutPromoted && !r.Recorded
	}
	out := map[string]*deployedPool{}
	for id, list := range retired {
		out[id] = newDeployedPool(v, id, list)
		out[id].unrecorded = unrecorded[id]
	}
	return out
}

// newDeployedPool describes a pool. list holds the addresses that its rollouts have retired or have yet to promote.
func newDeployedPool(v *state.View, id string, list []string) *deployedPool {
	p := &deployedPool{current: map[state.Address]*state.Backend{}, withheld: map[state.Address]bool{}}
	var serving []state.Address
	for b := range v.PoolBackends(id) {
		if b.Replaced {
			list = append(list, b.Address)
		} else if b.AdminState != state.AdminDecommissioned {
			p.current[addressOf(b.Address)] = b
		}
		if b.AdminState == state.AdminReady {
			serving = append(serving, addressOf(b.Address))
		}
	}
	for _, text := range list { // a pool without a current backend has nothing to protect
		p.withheld[addressOf(text)] = len(p.current) > 0 && !slices.Contains(serving, addressOf(text))
	}
	return p
}

// addressOf parses an address that has already been validated.
func addressOf(text string) state.Address {
	a, _ := state.ParseAddress(text)
	return a
}

// postpone sets aside a backend of a deployed pool, which can only be planned once all listed backends are known. It
// reports whether o is such a backend.
func (d *Planner) postpone(o Checked, at string) bool {
	s, ok := o.Spec.(*state.BackendSpec)
	if !ok || d.deployed[s.Pool] == nil {
		return false
	}
	p := d.deployed[s.Pool]
	p.listed, d.pools[s.Pool], d.postponed = true, true, append(d.postponed, listedBackend{o, at})
	if s.AdminState == state.AdminReady && p.withheld[addressOf(s.Address)] && !p.outdated {
		p.outdated = true
		d.c.Warnings.Add(fmt.Sprintf("the file lists %s, which a deployment keeps out of pool %q, so the pool keeps its serving backends; list their addresses instead, or run `lbctl deploy %s %s` to switch", s.Address, d.names().Pool(s.Pool), d.names().PoolArg(s.Pool), s.Address))
	}
	return true
}

// addPostponed adds the operations for the listed backends of deployed pools. A rollout chooses its own IDs, so an entry
// stands for the backend that has its address.
func (d *Planner) addPostponed(res Resource) {
	for _, e := range d.postponed {
		s := e.Spec.(*state.BackendSpec)
		p, address := d.deployed[s.Pool], addressOf(s.Address)
		var doc map[string]json.RawMessage
		_ = json.Unmarshal(e.Value, &doc) // cannot fail, because the entry has been validated
		current := p.current[address]
		p.enables = p.enables || current == nil || current.AdminState != state.AdminStopped || doc["admin_state"] != nil
		if p.unrecorded && current == nil && !p.outdated {
			d.c.Warnings.Add(fmt.Sprintf("the file adds %s to pool %q, which was deployed with an older version of lbnode; if a deployment has replaced that address, remove it from the file", s.Address, d.names().Pool(s.Pool)))
		}
		if b := current; b != nil && !d.wanted["backend/"+b.ID] {
			d.wanted["backend/"+s.ID], d.wanted["backend/"+b.ID] = false, true
			s.ID, doc["id"] = b.ID, Quote(b.ID)
		}
		old, exists := d.v.Backend(s.ID)
		same := exists && addressOf(old.Address) == address && old.AdminState != state.AdminDecommissioned
		switch {
		case p.outdated && same:
			delete(doc, "admin_state")
			delete(doc, "drain")
		case p.outdated && (p.withheld[address] || p.current[address] == nil && exists && !old.Replaced):
			continue
		case exists && old.Replaced && !same: // the new address must not inherit the state of the replaced server
			doc["admin_state"] = Quote(string(s.AdminState))
		}
		e.Value = JoinMembers(doc)
		d.addChange(res, s.ID, e.Checked, e.at)
	}
	d.postponed = nil
}

// keepsDeployed reports whether a prune must keep an unlisted backend because of a rollout. If the document uses the
// pool, it keeps the replaced backends for a rollback, and all backends unless it lists the pool's current ones.
func (d *Planner) keepsDeployed(b *state.Backend) bool {
	p := d.deployed[b.Pool]
	if p == nil || !d.pools[b.Pool] && d.specs[b.Pool] == nil {
		return b.Canary.Rollout != ""
	}
	if b.AdminState == state.AdminReady && p.listed && (p.outdated || !p.enables) {
		if !p.outdated { // a restore or a rollback may have recreated the pool without its deployments
			d.c.Warnings.Add(fmt.Sprintf("the file lists only disabled backends for pool %q, so %s stays in service; list that address, or enable the others", d.names().Pool(b.Pool), b.Address))
		}
		d.Kept = append(d.Kept, "backend/"+b.ID)
		return true
	}
	return b.Canary.Rollout != "" || b.Replaced || p.outdated || !p.listed
}
