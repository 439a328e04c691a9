package route

import (
	"net/netip"
	"time"

	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// Stream is the compiled form of a stream. It is immutable.
type Stream struct {
	Spec   *state.Stream
	Load   *StreamLoad // shared by all versions of the stream
	target *Target     // Target.RouteID holds the stream's id, and Target.Upgraded holds its idle timeout
	filter action.Filter
}

// StreamMatch is the result of routing a connection.
type StreamMatch struct {
	Match
	Stream *Stream
	Client netip.Addr
	Local  netip.Addr // the address that the client connected to; invalid if unknown
	Denied bool       // an access list rejects the client
}

// Stream returns the stream with the given id, or nil.
func (t *Table) Stream(id string) *Stream { return t.streams[id] }

// MatchClient selects the pool for a client of stream s and applies the stream's access list. s must belong to t.
func (t *Table) MatchClient(s *Stream, client netip.Addr) *StreamMatch {
	to := s.target.chooseShare(&Request{Client: client})
	return &StreamMatch{Match: Match{Target: to, Group: t.group(to, 0), table: t, first: to}, Stream: s, Client: client, Denied: !s.filter.Admits(client)}
}

// addStreams compiles the streams of a view into a table that is being built from scratch.
func (c *Compiler) addStreams(t *edit, v *state.View) {
	t.streams, t.ports = map[string]*Stream{}, map[netip.AddrPort]*Port{}
	var tcp []*Stream
	for spec := range v.Streams() {
		s := c.compileStream(t, v, spec)
		if t.streams[spec.ID] = s; spec.Protocol == state.StreamTCP {
			tcp = append(tcp, s)
		}
	}
	t.addPorts(tcp)
}

// reviseStreams compiles the streams again if a stream, a pool or a network has changed since the previous table.
func (c *Compiler) reviseStreams(t *edit, v *state.View) {
	changed := func(k state.Kind) bool { return len(v.Changed(c.view, k)) > 0 }
	if changed(state.KindStream) || len(t.streams) > 0 && (changed(state.KindPool) || changed(state.KindNetwork)) {
		c.addStreams(t, v)
	}
}

func (c *Compiler) compileStream(t *edit, v *state.View, spec *state.Stream) *Stream {
	r := &state.Route{}
	r.Algorithm, r.Hash, r.Retries = spec.Algorithm, state.HashKey{Source: state.HashClientIP}, spec.Retries
	r.Timeouts = state.Timeouts{Connect: spec.Timeouts.Connect}
	slot := c.reg.Slot(stats.Stream, spec.ID)
	to := func(pool string) *Target {
		first := c.withFallbacks(t, v, r, pool)
		for u := first; u != nil; u = u.fallback {
			u.RouteID, u.slot, u.Upgraded = spec.ID, slot, time.Duration(spec.Timeouts.Idle)
			u.Retry, u.Sticky = Retry{}, nil // these pool settings apply only to HTTP
		}
		return first
	}
	s := &Stream{Spec: spec, Load: &StreamLoad{}, target: to(spec.BackendPool), filter: action.CompileFilter(spec.Access, &c.env)}
	if c.table != nil && c.table.streams[spec.ID] != nil {
		s.Load = c.table.streams[spec.ID].Load
	}
	if picker := action.NewSplit(&state.RouteSpec{ID: spec.ID, Split: spec.Split, SplitBy: spec.SplitBy}); picker != nil {
		shares := &split{picker: picker}
		for _, share := range spec.Split {
			u := to(share.Pool)
			u.split = shares
			u.fallback.inherit(u)
			shares.shares = append(shares.shares, u)
		}
		s.target.split = shares
	}
	return s
}
