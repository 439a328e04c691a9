package httpapi

import (
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// fillListenerRow fills in a listener's row of the dashboard.
func fillListenerRow(r *row, l api.Listener) {
	r.Text, r.Detail = l.Protocol+"://"+l.HostPort(), strings.Join(l.Hosts, ", ")
	r.setPortState(l.NodeStates)
}

// stream fills in a stream's row of the dashboard.
func (m *rowMaker) stream(r *row, o *state.Stream) {
	s := m.c.s.streamWithStates(o)
	r.Text, r.Detail, r.Pools = s.Protocol+"://"+s.HostPort(), strings.Join(slices.Concat(s.SNI, s.ALPN), ", "), o.Pools()
	if r.setPortState(s.NodeStates); r.Tone != toneBad {
		m.markEmptyPools(r)
	}
}

// setPortState sets the state of a listener's or stream's row. A port that some nodes cannot open is only a warning
// while another node listens on it.
func (r *row) setPortState(nodes []api.PortState) {
	first := func(state string) int {
		return slices.IndexFunc(nodes, func(n api.PortState) bool { return n.State == state })
	}
	switch failed := first(api.PortFailed); {
	case failed >= 0:
		if r.setState(toneBad, api.PortFailed); first(api.PortListening) >= 0 {
			r.setState(toneWarn, "partly open")
		}
		r.Why = nodes[failed].Node + ": " + nodes[failed].Why
	case first(api.PortPending) >= 0:
		r.setState(toneWarn, api.PortPending)
	default:
		r.setState(toneOK, api.PortListening)
	}
}

// portsAreHealthy reports whether the cluster has an open HTTPS port, and no listener needs attention.
func (m *siteMaker) portsAreHealthy() bool {
	for l := range m.v.Listeners() {
		if m.rowOf(l).severity() > 0 {
			return false
		}
	}
	ports := m.clusterPorts()
	return len(ports) > 0 && ports[0].scheme == "https"
}

// adoptPorts updates a site's row if clients cannot reach the site on some or all nodes. The healthiest port decides.
// For a site that redirects to HTTPS, only HTTPS ports count.
func (m *siteMaker) adoptPorts(r *row, s *siteGroup) {
	var best *row
	ports := m.portsOf(s)
	for _, p := range ports {
		switch {
		case s.redirects(p):
		case p.listener == nil:
			return
		case best == nil || m.rowOf(p.listener).severity() < best.severity():
			best = m.rowOf(p.listener)
		}
	}
	if best != nil {
		r.adopt(best, "listener")
	} else if len(ports) > 0 && len(m.certificatesOf(s)) > 0 && r.severity() == 0 {
		r.setState(toneWarn, "closed")
		r.Why = noHTTPSPort
	}
}

const noHTTPSPort = "no node accepts HTTPS; add a listener on port 443"
