package udp

import (
	"github.com/lbnode/lbnode/internal/contain"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats"
)

// taskSession names the task in reports of panics.
const taskSession = "UDP session"

// try calls step, and ends the flow's session if it panics. The caller must hold f.mu.
func (f *flow) try(step func()) {
	if p := contain.Call(step); p != nil {
		f.recovered(p)
	}
}

// recovered reports a panic and ends the flow's session, so that the client's next datagram starts a new one. The caller
// must hold f.mu.
func (f *flow) recovered(p *contain.Panic) {
	log := f.port.server.cfg.Logger
	p.Log(log, taskSession)
	s := f.session
	if s == nil || f.waiting {
		return
	}
	contain.Run(log, taskSession, func() {
		if s.link != nil {
			s.endTwoWay(upstream.ClientGone) // does not count against the backend's health
		} else {
			s.end(refused(&proxy.Refusal{Kind: stats.Internal}))
		}
	})
	if f.session == s {
		s.detach()
	}
}
