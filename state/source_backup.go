package state

import (
	"bytes"
	"encoding/json"
	"maps"
	"slices"

	"github.com/lbnode/lbnode/internal/btree"
)

// savedSource is the form in which a backup holds a source that owns objects or has groups.
type savedSource struct {
	SourceSpec
	Owned  map[string]*Ownership `json:"owned"` // by kind/id
	Groups []*Group              `json:"groups"`
}

// saved returns the spec under which a backup holds an object.
func (v *View) saved(o Object) Spec {
	s, ok := o.(*Source)
	if !ok {
		return o.Spec()
	}
	out := &savedSource{SourceSpec: s.SourceSpec, Owned: map[string]*Ownership{}, Groups: slices.Collect(v.Groups(s.ID))}
	for text := range v.index.ids(objectsBySource + s.ID + "\x00") {
		at := parseRef(text)
		out.Owned[text] = ownerOf(v.Get(at.kind, at.id))
	}
	if len(out.Owned)+len(out.Groups) == 0 {
		return o.Spec()
	}
	return out
}

// NewSavedSpec is like [NewSpec], but returns a spec that can hold raw, the JSON of an object in a backup.
func NewSavedSpec(k Kind, raw json.RawMessage) Spec {
	if k == KindSource && bytes.Contains(raw, []byte(`"owned":`)) {
		return &savedSource{}
	}
	return NewSpec(k)
}

// takeSavedSources replaces each savedSource in wanted with its plain spec, and returns the replaced values in id order.
func takeSavedSources(wanted map[ref]Spec) (out []*savedSource) {
	for at, spec := range wanted {
		if s, ok := spec.(*savedSource); ok {
			wanted[at], out = &s.SourceSpec, append(out, s)
		}
	}
	slices.SortFunc(out, func(x, y *savedSource) int { return ref{id: x.ID}.compare(ref{id: y.ID}) })
	return out
}

// restoreSources replaces all groups and ownerships with those of a backup. Every lease ends, so that the writers
// compare their groups with the restored groups. Objects of the kinds in keep retain their owners if those still exist.
func (a *applier) restoreSources(sources []*savedSource, keep []Kind) {
	a.revokeTokens(func(source string) bool { return a.t.get(KindSource, source) == nil })
	a.released = nil
	for _, g := range slices.Collect(btree.Values(a.t.v.groups.Ascend(""))) {
		a.t.deleteGroup(g)
	}
	a.t.v.writers = btree.Map[string, *Writer]{}
	for _, text := range slices.Collect(a.t.index.ids(objectsBySource)) {
		at := parseRef(text)
		if o := a.t.get(at.kind, at.id); !slices.Contains(keep, at.kind) || a.t.get(KindSource, o.Stamps().OwnedBy()) == nil {
			a.setOwner(o, nil)
		}
	}
	for _, s := range sources {
		for _, text := range slices.Sorted(maps.Keys(s.Owned)) {
			at, own := parseRef(text), s.Owned[text]
			if o := a.t.get(at.kind, at.id); o != nil && own != nil && own.Source == s.ID && Ownable(at.kind) && !slices.Contains(keep, at.kind) {
				a.setOwner(o, own)
			}
		}
		for _, g := range s.Groups {
			if g == nil || CheckName(g.Name) != "" || CheckName(g.Writer) != "" {
				continue
			}
			g.Source, g.Index = s.ID, a.index
			a.t.putGroup(g)
			w := &Writer{Source: s.ID, Name: g.Writer, Epoch: a.index, Renewed: a.at}
			a.t.v.writers.Set(a.t.batch, w.key(), w)
		}
	}
}

// sources writes the writers and groups of all sources to a snapshot.
func (s *snapshotWriter) sources(v *View) error {
	for _, w := range v.writers.Ascend("") {
		if err := s.line(snapshotRecord{Writer: w}); err != nil {
			return err
		}
	}
	for _, g := range v.groups.Ascend("") {
		if err := s.line(snapshotRecord{Group: g}); err != nil {
			return err
		}
	}
	return nil
}
