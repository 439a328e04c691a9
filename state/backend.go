package state

import (
	"slices"
	"strings"
	"time"
)

// AdminState is what the operator wants of a backend.
type AdminState string

// The admin states. `error` is never one: it is not something to wish for.
const (
	AdminInit           AdminState = "init"           // known, not yet in use
	AdminReady          AdminState = "ready"          // takes traffic when healthy
	AdminStopped        AdminState = "stopped"        // no new traffic, running requests finish
	AdminDecommissioned AdminState = "decommissioned" // as stopped, then removed
)

// NodeState is what the cluster observes of a backend, as [Backend.NodeState] derives it.
type NodeState string

// The node states.
const (
	NodeInit           NodeState = "init"
	NodeReady          NodeState = "ready"
	NodeStopped        NodeState = "stopped"
	NodeError          NodeState = "error"
	NodeDecommissioned NodeState = "decommissioned"
)

// Verdict is the quorum's opinion of a backend's health.
type Verdict string

// The verdicts. The zero value is not used: a new backend starts with VerdictUnknown.
const (
	VerdictUnknown Verdict = "unknown" // no majority has spoken since the backend (or its address) is new
	VerdictUp      Verdict = "up"
	VerdictDown    Verdict = "down"
	VerdictDrain   Verdict = "drain" // it is up, and asks for no new requests
)

// BackendSpec is what an operator says about one destination server.
type BackendSpec struct {
	ID         string     `json:"id"`
	Address    string     `json:"address"` // host:port or http(s)://host[:port][/base]; see [ParseAddress]
	Pool       string     `json:"pool"`
	Weight     int        `json:"weight"` // share of traffic, 0..[MaxWeight]; 0 takes no new requests
	Tags       []string   `json:"tags"`   // a frontend's required_tags must all be among them
	AdminState AdminState `json:"admin_state"`
	LoadFactor float64    `json:"load_factor"` // multiplies the load that the backend reports, 0 < f ≤ 1000
	// MaxConnections bounds the requests that one node has on the backend at a time; 0 = as the pool says.
	MaxConnections int        `json:"max_connections,omitzero"`
	Drain          DrainSpec  `json:"drain,omitzero"`
	BBB            BackendBBB `json:"bbb,omitzero"`

	// Backup keeps new requests away while a backend of the pool that is no backup is usable.
	Backup bool `json:"backup,omitzero" since:"4"`

	Source Source `json:"source,omitzero" since:"4"`
}

// BackendStatus is what the cluster knows about a backend. No operator writes it and it moves no
// modify_index; it has its own index.
type BackendStatus struct {
	Gen         uint64    `json:"gen"`         // index at which the address or pool last changed; older observations do not count
	AdminIndex  uint64    `json:"admin_index"` // index at which admin_state last changed
	AdminSince  time.Time `json:"admin_since"`
	Verdict     Verdict   `json:"verdict"`
	VerdictText string    `json:"verdict_text"` // why, in words, as the majority's first reporter said it
	StateSince  time.Time `json:"state_since"`  // when verdict or drained last changed
	Drained     bool      `json:"drained"`      // stopped or decommissioned, and in-flight was 0 on every node
	StateIndex  uint64    `json:"state_index"`
}

// Backend is one destination server.
type Backend struct {
	BackendSpec
	Stamp
	BackendStatus
}

// Kind implements [Spec] and [Object].
func (*BackendSpec) Kind() Kind { return KindBackend }

// ObjectID implements [Spec] and [Object].
func (s *BackendSpec) ObjectID() string { return s.ID }

// SetID implements [Spec].
func (s *BackendSpec) SetID(id string) { s.ID = id }

// Spec implements [Object].
func (b *Backend) Spec() Spec { s := b.BackendSpec; return &s }

// Inherit implements [Spec]: replacing a backend's configuration does not undo a drain.
func (s *BackendSpec) Inherit(old Object) {
	if b, ok := old.(*Backend); ok && s.AdminState == "" {
		s.AdminState = b.AdminState
		if s.Drain == (DrainSpec{}) {
			s.Drain = b.Drain
		}
	}
	if b, ok := old.(*Backend); ok && s.Source == (Source{}) {
		s.Source = b.Source
	}
	if b, ok := old.(*Backend); ok && len(s.BBB.Secrets) == 0 { // as a frontend's secret
		s.BBB.Secrets = slices.Clone(b.BBB.Secrets)
	}
}

// Normalize implements [Spec].
func (s *BackendSpec) Normalize() {
	s.Address = strings.TrimSpace(s.Address)
	setDefault(&s.Pool, DefaultPool)
	setDefault(&s.AdminState, AdminReady)
	if s.Weight == unset {
		s.Weight = 1
	}
	if s.LoadFactor == unset {
		s.LoadFactor = 1
	}
	s.Tags = sortedSet(s.Tags)
	s.normalizeDrain()
	s.BBB.normalize()
	s.Source.Missing = s.Source.Missing.UTC().Truncate(time.Second)
}

// Validate implements [Spec].
func (s *BackendSpec) Validate() []FieldError {
	var c checks
	c.id("/id", s.ID)
	if _, err := ParseAddress(s.Address); err != nil {
		c.add("/address", "%s", err)
	}
	c.id("/pool", s.Pool)
	c.between("/weight", s.Weight, 0, MaxWeight)
	c.between("/max_connections", s.MaxConnections, 0, MaxConnections)
	c.tags("/tags", s.Tags)
	oneOf(&c, "/admin_state", s.AdminState, []AdminState{AdminInit, AdminReady, AdminStopped, AdminDecommissioned})
	if !(s.LoadFactor > 0 && s.LoadFactor <= maxLoadFactor) {
		c.add("/load_factor", "must be greater than 0 and at most %d, got %v", maxLoadFactor, s.LoadFactor)
	}
	c.drain(s.Drain)
	c.backendBBB(s.BBB)
	return c.errs
}

// NodeState derives the state that the cluster observes from admin state, verdict and drain. A failing verdict shows
// in every admin state but `init`, so that an operator sees when a stopped server goes away and when it comes back.
func (b *Backend) NodeState() NodeState {
	switch {
	case b.AdminState == AdminInit:
		return NodeInit
	case b.AdminState == AdminDecommissioned && b.Drained:
		return NodeDecommissioned
	case b.Verdict == VerdictDown:
		return NodeError
	case b.AdminState == AdminStopped && b.Drained:
		return NodeStopped
	case b.Verdict == VerdictUp || b.Verdict == VerdictDrain:
		return NodeReady
	}
	return NodeInit
}

// Draining says that the operator took the backend out and requests may still be running on it.
func (b *Backend) Draining() bool {
	return b.AdminState.OutOfUse() && !b.Drained
}

func (s *BackendSpec) stored(a *applier, stamp Stamp, old Object) Object {
	prev, _ := old.(*Backend)
	return &Backend{BackendSpec: *s, Stamp: stamp, BackendStatus: a.status(prev, s)}
}

// Pools lists the pool that the backend is in.
func (s *BackendSpec) Pools() []string { return []string{s.Pool} }

func (s *BackendSpec) scope() string { return s.Pool }

// Lists implements [Listed].
func (s *BackendSpec) Lists() map[string][]string {
	return map[string][]string{"/tags": slices.Clone(s.Tags)}
}

// SecretFields implements [Secretive].
func (s *BackendSpec) SecretFields() []SecretField {
	s.BBB.Secrets = slices.Clone(s.BBB.Secrets)
	return []SecretField{{Name: "bbb secret", Pointer: "/bbb/secrets", Texts: pointers(s.BBB.Secrets)}}
}

// delete drains a backend before it goes, unless forced.
func (b *Backend) delete(a *applier, op Op) (*OpResult, *Refusal) {
	if op.Force {
		return nil, nil
	}
	res, refusal := a.decommission(b, op.Value)
	return &res, refusal
}

func (b *Backend) forget(v *View) { v.bbb.forgetBackend(b.ID) }
