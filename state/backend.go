package state

import (
	"slices"
	"strings"
	"time"
)

// AdminState is the state that the operator has requested for a backend.
type AdminState string

// The values of AdminState. Unlike NodeState, AdminState has no "error" value, because an operator cannot request that
// state.
const (
	AdminInit           AdminState = "init"           // registered but not yet in use
	AdminReady          AdminState = "ready"          // gets traffic when healthy
	AdminStopped        AdminState = "stopped"        // gets no new requests; in-flight requests finish
	AdminDecommissioned AdminState = "decommissioned" // like stopped, but removed once drained
)

// NodeState is the observed state of a backend. See [Backend.NodeState].
type NodeState string

// The node states.
const (
	NodeInit           NodeState = "init"
	NodeReady          NodeState = "ready"
	NodeStopped        NodeState = "stopped"
	NodeError          NodeState = "error"
	NodeDecommissioned NodeState = "decommissioned"
)

// Verdict is the health of a backend as decided by a majority of voters.
type Verdict string

// The verdicts. The zero value is not used: a new backend starts with VerdictUnknown.
const (
	VerdictUnknown Verdict = "unknown" // no majority has reported since the backend was added or its address changed
	VerdictUp      Verdict = "up"
	VerdictDown    Verdict = "down"
	VerdictDrain   Verdict = "drain" // the backend is up but has asked to be drained
)

// BackendSpec is the configuration of a server that requests are forwarded to.
type BackendSpec struct {
	ID         string     `json:"id"`
	Address    string     `json:"address"` // host:port or http(s)://host[:port][/base]; see [ParseAddress]
	Pool       string     `json:"pool"`
	Weight     int        `json:"weight"` // share of traffic, from 0 to [MaxWeight]; 0 means no new requests
	Tags       []string   `json:"tags"`   // must include all of a frontend's required_tags
	AdminState AdminState `json:"admin_state"`
	LoadFactor float64    `json:"load_factor"` // multiplier for the load that the backend reports; 0 < f ≤ 1000
	// MaxConnections limits the concurrent requests from each node to the backend. Zero means the pool's limit.
	MaxConnections int        `json:"max_connections,omitzero"`
	Drain          DrainSpec  `json:"drain,omitzero"`
	BBB            BackendBBB `json:"bbb,omitzero"`

	// Backup marks a backend that gets new requests only when its pool has no usable primary backend.
	Backup bool `json:"backup,omitzero" since:"4"`

	Source DNSRecord `json:"source,omitzero" since:"4"`
}

// BackendStatus is the observed state of a backend. Operators cannot write it. Its changes update StateIndex instead of
// the backend's modify_index.
type BackendStatus struct {
	Gen         uint64    `json:"gen"`         // log index of the last address or pool change; older observations are ignored
	AdminIndex  uint64    `json:"admin_index"` // log index of the last admin_state change
	AdminSince  time.Time `json:"admin_since"`
	Verdict     Verdict   `json:"verdict"`
	VerdictText string    `json:"verdict_text"` // reason for the health verdict, as given by the first node that voted for it
	StateSince  time.Time `json:"state_since"`  // time of the last change to Verdict or Drained
	Drained     bool      `json:"drained"`      // stopped or decommissioned, with no requests in flight on any node
	StateIndex  uint64    `json:"state_index"`

	Canary   Canary `json:"canary,omitzero"`
	Replaced bool   `json:"replaced,omitzero"` // a promotion stopped the backend, and the pool's next promotion removes it
}

// Backend is a stored backend with its observed status.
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

// Inherit implements [Spec]. It keeps the admin state, so that replacing a backend's configuration does not undo a
// drain.
func (s *BackendSpec) Inherit(old Object) {
	if b, ok := old.(*Backend); ok && s.AdminState == "" {
		s.AdminState = b.AdminState
		if s.Drain == (DrainSpec{}) {
			s.Drain = b.Drain
		}
	}
	if b, ok := old.(*Backend); ok && s.Source == (DNSRecord{}) {
		s.Source = b.Source
	}
	if b, ok := old.(*Backend); ok && len(s.BBB.Secrets) == 0 { // API responses omit secrets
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

// NodeState derives the backend's observed state from its admin state, verdict and drain. A down verdict is reported in
// every admin state except init, so that operators can see a stopped server go down and come back.
func (b *Backend) NodeState() NodeState {
	switch {
	case b.EffectiveAdminState() == AdminInit:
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

// Draining reports whether the backend has been stopped or decommissioned and may still have requests in flight.
func (b *Backend) Draining() bool {
	return b.AdminState.OutOfUse() && !b.Drained
}

func (s *BackendSpec) stored(a *applier, stamp Stamp, old Object) Object {
	prev, _ := old.(*Backend)
	return &Backend{BackendSpec: *s, Stamp: stamp, BackendStatus: a.backendStatus(prev, s)}
}

// Pools returns the backend's pool.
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

// delete decommissions the backend so that it drains before it is removed. A forced delete removes it immediately.
func (b *Backend) delete(a *applier, op Op) (*OpResult, *Refusal) {
	if op.Force {
		return nil, nil
	}
	res, refusal := a.decommission(b, op.Value)
	return &res, refusal
}

func (b *Backend) forget(v *View) { v.bbb.forgetBackend(b.ID) }
