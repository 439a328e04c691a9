package engine

import (
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/upstream"
)

// CutOffBlocked closes the stream connections and the upgraded connections, such as WebSockets, of blocked clients.
// Other connections are checked with each request.
func (e *Engine) CutOffBlocked() {
	e.eachLoop(func(l *loop) {
		var all []*exchange
		add := func(x *exchange) {
			if x != nil && x.tunnel.active && l.proxy.Blocked(x.clientAddr()) {
				all = append(all, x)
			}
		}
		for bc := range l.backends.conns {
			add(bc.ex)
			if bc.h2 != nil {
				for s := range bc.h2.streams.all {
					add(s.back.backend.ex)
				}
			}
		}
		for _, x := range all {
			if x.relay != nil { // a FIN could make a truncated transfer look complete
				x.client.resetOnClose()
				x.backend.resetOnClose()
			}
			x.reason = proxy.RefuseBlocked.Code
			x.tunnel.close(upstream.OK)
		}
	})
}
