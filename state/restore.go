package state

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"maps"
	"reflect"
	"slices"
)

// maxRestoration is the maximum uncompressed size of a [Restoration], in bytes.
const maxRestoration = 64 << 20

// Restoration replaces the whole configuration with a backup in one atomic change. Objects that differ are replaced,
// objects missing from the backup are removed immediately, and the rest are untouched. Observed state, such as health,
// is kept where it still applies.
type Restoration struct {
	Keep  []Kind `json:"keep,omitempty"`  // kinds to leave unchanged; only tokens and certificates are allowed
	Force bool   `json:"force,omitempty"` // restore even if no admin token would remain
	Data  []byte `json:"data"`            // gzip-compressed JSON lines of restoredObject

	Deployed []Deployed    `json:"deployed,omitempty" since:"7"`
	Settled  SettledGuards `json:"settled,omitempty" since:"8"`

	needs uint8 // protocol that the objects in Data require; used by Encode
	count int   // number of objects in Data; used by View.Growth
}

type restoredObject struct {
	Kind Kind            `json:"kind"`
	Spec json.RawMessage `json:"spec"`
}

// NewRestoration encodes and compresses objects. It does not validate them.
func NewRestoration(objects iter.Seq[Spec]) (*Restoration, error) {
	var buf bytes.Buffer
	zip, err := gzip.NewWriterLevel(&buf, gzip.BestCompression)
	if err != nil {
		return nil, err
	}
	out := json.NewEncoder(zip)
	needs, count := uint8(0), 0
	for o := range objects {
		count++
		raw, err := json.Marshal(o)
		if err == nil {
			needs = max(needs, objectNeeds(o.Kind(), raw, newerFields()), userLimitProtocol(o))
			err = out.Encode(restoredObject{Kind: o.Kind(), Spec: raw})
		}
		if err != nil {
			return nil, fmt.Errorf("pack %s %q: %w", o.Kind(), o.ObjectID(), err)
		}
	}
	if err := zip.Close(); err != nil {
		return nil, err
	}
	return &Restoration{Data: buf.Bytes(), needs: needs, count: count}, nil
}

// Specs yields the specs of all objects as a backup holds them, ordered by kind and id.
func (v *View) Specs() iter.Seq[Spec] {
	return func(yield func(Spec) bool) {
		for _, k := range Kinds() {
			for o := range v.All(k) {
				if !yield(v.saved(o)) {
					return
				}
			}
		}
	}
}

// SpecsProtocol returns the lowest command protocol that supports the specs of all objects.
func (v *View) SpecsProtocol() uint8 { return v.specsProtocol(newerFields()) }

func (v *View) specsProtocol(newer additions) uint8 {
	needs := uint8(FirstProtocol)
	if v.Protocol() == needs { // no command newer than release 0.1.0 has been applied, so skip scanning the objects
		return needs
	}
	for s := range v.Specs() {
		needs = max(needs, specProtocol(s, newer))
	}
	return needs
}

// SpecProtocol returns the lowest command protocol that supports a spec, or 0 if all do.
func SpecProtocol(s Spec) uint8 { return specProtocol(s, newerFields()) }

func specProtocol(s Spec, newer additions) uint8 {
	return max(objectNeeds(s.Kind(), encodeSpec(s), newer), userLimitProtocol(s))
}

// objects decompresses the objects and validates each one on its own.
func (r *Restoration) objects() (map[ref]Spec, error) {
	zip, err := gzip.NewReader(bytes.NewReader(r.Data))
	if err != nil {
		return nil, fmt.Errorf("the objects cannot be unpacked: %w", err)
	}
	limited := &io.LimitedReader{R: zip, N: maxRestoration + 1}
	lines := bufio.NewScanner(limited)
	lines.Buffer(make([]byte, 0, 64<<10), maxRecord)
	out := map[ref]Spec{}
	for n := 1; lines.Scan(); n++ {
		var o restoredObject
		if err := json.Unmarshal(lines.Bytes(), &o); err != nil {
			return nil, fmt.Errorf("object %d: %w", n, err)
		}
		spec, errs := decodeInto(NewSavedSpec(o.Kind, o.Spec), o.Kind, "", o.Spec, nil)
		if len(errs) > 0 {
			return nil, fmt.Errorf("object %d, of kind %q: %s %s", n, o.Kind, errs[0].Pointer, errs[0].Message)
		}
		at := ref{o.Kind, spec.ObjectID()}
		if out[at] != nil {
			return nil, fmt.Errorf("object %d: %s %q is there twice", n, at.kind, at.id)
		}
		out[at] = spec
	}
	if err := lines.Err(); err != nil {
		return nil, fmt.Errorf("the objects cannot be unpacked: %w", err)
	}
	if limited.N <= 0 {
		return nil, fmt.Errorf("the objects have more than %d bytes", maxRestoration)
	}
	return out, nil
}

func (a *applier) restore(r *Restoration) *Refusal {
	if r == nil {
		return &Refusal{Code: CodeInvalid, Message: "there is nothing to restore"}
	}
	for _, k := range r.Keep {
		if k != KindToken && k != KindCertificate {
			return &Refusal{Code: CodeInvalid, Message: fmt.Sprintf("only tokens and certificates can be kept as they are, not kind %q", k)}
		}
	}
	keep := r.Keep
	if slices.Contains(keep, KindCertificate) { // kept certificates need their ACME issuers for renewal
		keep = append(slices.Clip(keep), KindIssuer)
	}
	wanted, err := r.objects()
	if err != nil {
		return &Refusal{Code: CodeInvalid, Message: err.Error()}
	}
	maps.DeleteFunc(wanted, func(at ref, _ Spec) bool { return slices.Contains(keep, at.kind) })
	if refusal := checkDistinct(wanted); refusal != nil {
		return refusal
	}
	a.unresolved.exact = true
	admins, sources := a.admins(), takeSavedSources(wanted)
	for _, k := range Kinds() {
		if !slices.Contains(keep, k) {
			a.removeOthers(k, wanted)
		}
	}
	refs := slices.SortedFunc(maps.Keys(wanted), ref.compare)
	slices.SortStableFunc(refs, func(x, y ref) int { return restoreRank(x.kind) - restoreRank(y.kind) })
	for _, at := range refs {
		old := a.t.get(at.kind, at.id)
		if old == nil || !reflect.DeepEqual(old.Spec(), wanted[at]) {
			a.journal.touch(a.t, at.kind, at.id)
			a.storeAs(wanted[at], old, a.keptOwner(wanted[at], old))
		}
	}
	a.restoreSources(sources, keep)
	for _, id := range sortedKeys(r.Settled) {
		a.claim([]GuardClaim{{Route: id, Settled: r.Settled[id]}}, nil)
	}
	for _, d := range r.Deployed {
		if refusal := a.restoreDeployed(d); refusal != nil {
			return refusal
		}
	}
	for _, at := range refs {
		if refusal := a.checkRefs(wanted[at]); refusal != nil {
			return refusal
		}
	}
	if left := a.admins(); len(admins) > 0 && len(left) == 0 && !r.Force {
		return &Refusal{
			Code: CodeInUse, Refs: admins,
			Message: "the backup has no token of an admin, so that nobody could change anything any more: keep the tokens of now, or force",
		}
	}
	return nil
}

// restoreRank returns the sort key for restoring a kind. Pools come first, because other objects refer to them.
func restoreRank(k Kind) int {
	if k == KindPool {
		return -1
	}
	return 0
}

func (a *applier) removeOthers(k Kind, wanted map[ref]Spec) {
	var gone []string
	for o := range a.t.all(k) {
		if wanted[ref{k, o.ObjectID()}] == nil {
			gone = append(gone, o.ObjectID())
		}
	}
	for _, id := range gone {
		a.journal.touch(a.t, k, id)
		a.remove(k, id)
	}
}

// checkDistinct rejects frontends that share a host or key, and virtual IPs that share an address. It checks the backup
// as a whole, because checking objects one by one would reject two objects that have swapped values.
func checkDistinct(wanted map[ref]Spec) *Refusal {
	owner := map[string]string{}
	for _, at := range slices.SortedFunc(maps.Keys(wanted), ref.compare) {
		if s, ok := wanted[at].(*VIPSpec); ok {
			if other, taken := owner["address "+s.Address]; taken {
				return &Refusal{Code: CodeInvalid, Message: fmt.Sprintf("vips %q and %q both have the address %s", other, s.ID, s.Address)}
			}
			owner["address "+s.Address] = s.ID
		}
		f, ok := wanted[at].(*FrontendSpec)
		if !ok {
			continue
		}
		names := make([]string, 0, len(f.Hosts)+1)
		for _, h := range f.Hosts {
			names = append(names, "host "+h)
		}
		if f.Key != "" {
			names = append(names, "key "+f.Key)
		}
		for _, n := range names {
			if other, taken := owner[n]; taken && other != f.ID {
				return &Refusal{Code: CodeInvalid, Message: fmt.Sprintf("frontends %q and %q both have the same host or key", other, f.ID)}
			}
			owner[n] = f.ID
		}
	}
	return nil
}

// admins returns the admin tokens, as kind/id.
func (a *applier) admins() []string {
	var out []string
	for o := range a.t.all(KindToken) {
		if t := o.(*Token); t.Role == RoleAdmin {
			out = append(out, string(KindToken)+"/"+t.ID)
		}
	}
	return out
}

// Renamed returns a copy of the view with a new cluster id, and records the old id in FormerIDs. Recovery from a lost
// quorum uses it so that surviving nodes of the old cluster cannot talk to the new cluster.
func (v *View) Renamed(clusterID string) *View {
	next := *v
	next.ClusterID = clusterID
	next.FormerIDs = append(slices.Clone(v.FormerIDs), v.ClusterID)
	return &next
}
