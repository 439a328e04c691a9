package state

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
)

// Kind names a class of replicated objects, in the singular as operators type it.
type Kind string

// The kinds.
const (
	KindBackend     Kind = "backend"
	KindPool        Kind = "pool"
	KindRoute       Kind = "route"
	KindFrontend    Kind = "frontend"
	KindToken       Kind = "token"
	KindCertificate Kind = "certificate"
	KindSettings    Kind = "settings" // one object with what is set for the whole cluster
	KindNetwork     Kind = "network"
	KindVIP         Kind = "vip"
	KindZone        Kind = "zone"
	KindIssuer      Kind = "issuer"
)

// kindRow is what the machinery needs to know of a kind. All else are methods of its types, see [Spec].
type kindRow struct {
	kind   Kind
	rank   int           // an object names only objects of kinds with a lower rank; there is room for more between them
	since  uint8         // the protocol that introduced the kind, or 0 for the first two protocols
	spec   func() Spec   // an empty one; numbers that are not 0 by default are unset
	object func() Object // an empty one, to read a snapshot into
}

// kinds is the table of all kinds. Snapshots and hashes go through it from top to bottom, so a new kind comes last.
var kinds = []kindRow{
	{KindBackend, 30, 0, func() Spec { return &BackendSpec{Weight: unset, LoadFactor: unset} }, func() Object { return &Backend{} }},
	{KindPool, 20, 0, func() Spec { return &PoolSpec{} }, func() Object { return &Pool{} }},
	{KindRoute, 40, 0, func() Spec { return &RouteSpec{Retries: unset, Mirror: Mirror{Percent: unset}} }, func() Object { return &Route{} }},
	{KindFrontend, 50, 0, func() Spec { return &FrontendSpec{} }, func() Object { return &Frontend{} }},
	{KindToken, 60, 0, func() Spec { return &TokenSpec{} }, func() Object { return &Token{} }},
	{KindCertificate, 10, 0, func() Spec { return &CertificateSpec{} }, func() Object { return &Certificate{} }},
	{KindSettings, 0, 0, func() Spec { return &SettingsSpec{} }, func() Object { return &Settings{} }},
	{KindNetwork, 5, 4, func() Spec { return &NetworkSpec{} }, func() Object { return &Network{} }},
	{KindVIP, 70, 4, func() Spec { return &VIPSpec{} }, func() Object { return &VIP{} }},
	{KindZone, 80, 4, func() Spec { return &ZoneSpec{TTL: unset, Answers: unset} }, func() Object { return &Zone{} }},
	{KindIssuer, 7, 4, func() Spec { return &IssuerSpec{} }, func() Object { return &Issuer{} }},
}

// unset marks a number that the operator left out where zero means something else. Normalize replaces it.
const unset = -1 << 31

// position is that of a kind in the table; -1 = there is no such kind.
func position(k Kind) int {
	return slices.IndexFunc(kinds, func(r kindRow) bool { return r.kind == k })
}

func rowOf(k Kind) (kindRow, bool) {
	i := position(k)
	if i < 0 {
		return kindRow{}, false
	}
	return kinds[i], true
}

func listKinds(rows []kindRow) []Kind {
	out := make([]Kind, len(rows))
	for i, r := range rows {
		out[i] = r.kind
	}
	return out
}

// Kinds lists every kind in a fixed order.
func Kinds() []Kind { return listKinds(kinds) }

// KindsByDependency lists every kind, those that others name before them.
func KindsByDependency() []Kind {
	return listKinds(slices.SortedFunc(slices.Values(kinds), func(a, b kindRow) int { return a.rank - b.rank }))
}

// NewSpec returns an empty spec of a kind, or nil if there is no such kind.
func NewSpec(k Kind) Spec {
	if r, ok := rowOf(k); ok {
		return r.spec()
	}
	return nil
}

// Object is a stored object of any kind. Stored objects are never changed; a change stores a new one.
type Object interface {
	Kind() Kind
	ObjectID() string
	Stamps() Stamp
	// Spec returns a copy of what the operator said, for comparison and merging.
	Spec() Spec
}

// Stamp is when an object was made and last changed by an operator, in Raft log indexes.
type Stamp struct {
	CreateIndex uint64 `json:"create_index"`
	ModifyIndex uint64 `json:"modify_index"`
}

// Stamps implements [Object].
func (s Stamp) Stamps() Stamp { return s }

// Spec is what an operator says about one object.
type Spec interface {
	Kind() Kind
	ObjectID() string
	SetID(id string)
	// Inherit takes over from the stored object what a whole replacement that leaves it out must not reset.
	Inherit(old Object)
	// Normalize fills defaults and canonical forms in place. It never refuses; Validate does.
	Normalize()
	// Validate checks one normalized object by itself, without looking at other objects.
	Validate() []FieldError

	// stored is the object that a valid spec becomes. old is what it replaces, or nil.
	stored(a *applier, stamp Stamp, old Object) Object
}

// What only some kinds have to say. Specs implement the first ones, stored objects the last two.
type (
	// Secretive specs hold texts that no answer shows.
	Secretive interface{ SecretFields() []SecretField }

	// SecretChecker specs say what is wrong with a secret before it is sealed, or "".
	SecretChecker interface {
		CheckSecret(pointer, text string) string
	}

	// Listed specs have lists which Normalize sorts, by their pointers.
	Listed interface{ Lists() map[string][]string }

	// pooled specs name pools. Those that do not exist are made, with default settings.
	pooled interface{ Pools() []string }

	// scoped specs belong to a pool: tokens that are bound to it may change them.
	scoped interface{ scope() string }

	// referring specs name objects that must exist.
	referring interface{ checkRefs(a *applier) *Refusal }

	// renewed specs have fields that take more than they did. What an older protocol refused stays refused where its rules are in
	// force, as old logs have to give the state that they gave.
	renewed interface {
		newValues(protocol uint8) []FieldError
	}

	// checked specs may contradict other objects.
	checked interface {
		check(a *applier, old Object) *Refusal
	}

	// deletable objects have conditions for their deletion, or do something else first. A result says that something was
	// done in its place.
	deletable interface {
		delete(a *applier, op Op) (*OpResult, *Refusal)
	}

	// forgettable objects are known elsewhere in the state, which has to forget them too.
	forgettable interface{ forget(v *View) }
)

// SecretField is a field of a spec with texts that no answer shows.
type SecretField struct {
	Name    string    // in backups, what it is sealed for: never changes
	Pointer string    // RFC 6901, into the object
	Texts   []*string // point into the spec and into nothing else
	Sealed  bool      // with the cluster key, before it enters the log
}

// set says that there is a secret.
func (f SecretField) set() bool {
	return slices.ContainsFunc(f.Texts, func(text *string) bool { return *text != "" })
}

// SecretsOf lists the secret fields of a spec of any kind.
func SecretsOf(s Spec) []SecretField {
	if s, ok := s.(Secretive); ok {
		return s.SecretFields()
	}
	return nil
}

// Clone copies a spec, so that what its [SecretField]s point to can be changed.
func Clone(s Spec) Spec {
	c := reflect.New(reflect.TypeOf(s).Elem())
	c.Elem().Set(reflect.ValueOf(s).Elem())
	return c.Interface().(Spec)
}

// DecodeSpec reads one object as JSON in the log's format, takes over from the stored object (or nil) what
// it leaves out and must keep, fills its defaults and checks it.
func DecodeSpec(k Kind, raw json.RawMessage, old Object) (Spec, []FieldError) {
	return decodeSpec(k, "", raw, old)
}

// decodeSpec is DecodeSpec with the id that an object gets which names none.
func decodeSpec(k Kind, id string, raw json.RawMessage, old Object) (Spec, []FieldError) {
	s := NewSpec(k)
	if s == nil {
		return nil, []FieldError{{Pointer: "", Message: fmt.Sprintf("unknown kind %q", k)}}
	}
	if err := json.Unmarshal(raw, s); err != nil {
		return nil, []FieldError{{Pointer: "", Message: err.Error()}}
	}
	if string(bytes.TrimSpace(raw)) == "null" { // which Unmarshal takes for nothing to do
		return nil, []FieldError{{Pointer: "", Message: "must be an object, got null"}}
	}
	if s.ObjectID() == "" {
		s.SetID(id)
	}
	if old != nil {
		s.Inherit(old)
	}
	s.Normalize()
	if errs := s.Validate(); len(errs) > 0 {
		return nil, errs
	}
	return s, nil
}

// pointers points to each text of a list.
func pointers(list []string) []*string {
	out := make([]*string, len(list))
	for i := range list {
		out[i] = &list[i]
	}
	return out
}
