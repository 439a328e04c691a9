package discover

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/lbnode/lbnode/state"
)

const (
	// MaxFound is the maximum number of discovered backends in one pool.
	MaxFound = 1000
	// keepMissing is how long a backend that has left DNS is kept if operators have customized its settings.
	keepMissing = 7 * 24 * time.Hour
)

func blank() *state.BackendSpec {
	b, _ := state.NewSpec(state.KindBackend).(*state.BackendSpec)
	return b
}

// spec returns the backend for a discovered server, without any operator settings.
func spec(p *state.Pool, s Server) *state.BackendSpec {
	address := s.Addr.String()
	if p.Discover.HTTPS {
		address = "https://" + address
	}
	b := blank()
	b.ID, b.Address, b.Pool, b.Weight, b.Backup = state.FoundID(p.ID, address), address, p.ID, s.Weight, s.Backup
	b.Source = state.DNSRecord{Name: p.Discover.Asked(), Weight: s.Weight, Backup: s.Backup}
	b.Normalize()
	return b
}

// untouched reports whether operators have left a discovered backend unchanged.
func untouched(b *state.Backend) bool {
	found := blank()
	found.ID, found.Address, found.Pool, found.Weight, found.Backup, found.Source = b.ID, b.Address, b.Pool, b.Source.Weight, b.Source.Backup, b.Source
	found.Normalize()
	return reflect.DeepEqual(b.Spec(), found)
}

// planned holds the backend changes that one DNS response requires.
type planned struct {
	ops     []state.Op
	omitted int // servers omitted because of MaxFound

	created, back, gone int
}

// note returns a summary of the backend changes, to be recorded in the change history.
func (p planned) note(name string) string {
	note := "discovery by " + name
	for _, n := range []struct {
		count int
		what  string
	}{{p.created, "new"}, {p.back, "back"}, {p.gone, "gone"}} {
		if n.count > 0 {
			note += fmt.Sprintf(", %d %s", n.count, n.what)
		}
	}
	return note
}

// plan returns the operations that make the pool's discovered backends match a. It preserves backends and settings that
// operators added.
func plan(v *state.View, p *state.Pool, a Answer, m *presence, now time.Time) (out planned) {
	wanted, own := map[string]*state.BackendSpec{}, map[string]bool{}
	var found []*state.Backend
	for b := range v.PoolBackends(p.ID) {
		if p.Finds(b) {
			found = append(found, b)
		} else {
			own[hostPort(b.Address)] = true
		}
	}
	for _, s := range a.Servers {
		if !own[s.Addr.String()] {
			b := spec(p, s)
			wanted[b.ID] = b
		}
	}
	known, in := make([]string, len(found)), map[string]bool{}
	for i, b := range found {
		known[i] = b.ID
	}
	for id := range wanted {
		in[id] = true
	}
	m.observe(in, known, a.Partial, now)

	room := MaxFound
	for _, b := range found {
		w := wanted[b.ID]
		delete(wanted, b.ID)
		patch := map[string]any{}
		switch {
		case w != nil:
			updateFromDNS(b, w, patch)
			if !b.Source.Missing.IsZero() {
				out.back++
			}
		case !b.Source.Missing.IsZero():
			if now.Sub(b.Source.Missing) > keepMissing && b.AdminState != state.AdminDecommissioned {
				patch["admin_state"] = state.AdminDecommissioned
			}
		case !a.Partial && m.gone(b.ID, now):
			out.gone++
			patch["source"] = map[string]any{"missing": now.UTC().Truncate(time.Second)}
			if untouched(b) {
				patch["admin_state"] = state.AdminDecommissioned
			}
		}
		if w != nil || b.Source.Missing.IsZero() {
			room--
		}
		if len(patch) > 0 {
			out.ops = append(out.ops, op(state.VerbPatch, state.KindBackend, b.ID, patch, b.ModifyIndex))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(wanted)) {
		switch _, taken := v.Backend(id); {
		case taken: // an operator created a backend with this ID, or moved it to another pool
		case room <= 0:
			out.omitted++
		default:
			room--
			out.created++
			out.ops = append(out.ops, op(state.VerbCreate, state.KindBackend, id, wanted[id], 0))
		}
	}
	if len(out.ops) > 0 { // make the transaction fail if the pool has been changed or deleted in the meantime
		out.ops = append([]state.Op{op(state.VerbPatch, state.KindPool, p.ID, struct{}{}, p.ModifyIndex)}, out.ops...)
	}
	return out
}

// updateFromDNS adds to patch the changes in a backend's DNS records, except for fields that an operator has
// overridden.
func updateFromDNS(b *state.Backend, found *state.BackendSpec, patch map[string]any) {
	was, now := state.Listing{Weight: b.Source.Weight, Backup: b.Source.Backup}, state.Listing{Weight: found.Weight, Backup: found.Backup}
	next := b.Relisted(was, now, !b.Source.Missing.IsZero())
	source := map[string]any{}
	if b.Source.Name != found.Source.Name {
		source["name"] = found.Source.Name
	}
	if was.Weight != now.Weight {
		source["weight"], patch["weight"] = now.Weight, next.Weight
	}
	if was.Backup != now.Backup {
		source["backup"], patch["backup"] = now.Backup, next.Backup
	}
	if !b.Source.Missing.IsZero() {
		source["missing"] = nil
	}
	if next.AdminState != b.AdminState {
		patch["admin_state"] = next.AdminState
	}
	if len(source) > 0 {
		patch["source"] = source
	}
}

func hostPort(address string) string {
	a, err := state.ParseAddress(address)
	if err != nil {
		return ""
	}
	return a.HostPort()
}

func op(verb state.Verb, kind state.Kind, id string, value any, match uint64) state.Op {
	raw, err := json.Marshal(value)
	if err != nil { // plain values always encode
		raw = nil
	}
	return state.Op{Verb: verb, Kind: kind, ID: id, Value: raw, IfMatch: match}
}
