package node

import (
	"context"
	"time"

	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/proxy/ports"
	"github.com/lbnode/lbnode/proxy/udp"
)

// udpGrace is how long a stopping process forwards the responses of its UDP sessions. Waiting longer would not keep a
// session alive, because the process no longer reads the client's datagrams.
const udpGrace = time.Second

// buildUDP creates the server for UDP streams. It returns an engine that opens both TCP and UDP ports.
func (n *Node) buildUDP() ports.Engine {
	n.udp = udp.New(udp.Config{Proxy: n.proxy, Limit: n.engine, Listen: listen.Config{Virtual: n.isVirtualIP, Given: n.opts.Given}, Logger: n.log})
	n.dataPath.push(func() error { n.stopUDP(); return nil })
	return portEngines{tcp: n.engine, udp: n.udp}
}

func (n *Node) stopUDP() {
	ctx, cancel := context.WithTimeout(context.Background(), udpGrace)
	defer cancel()
	n.udp.Shutdown(ctx)
}

// portEngines is a [ports.Engine] that selects an engine by the protocol of each socket.
type portEngines struct{ tcp, udp ports.Engine }

func (e portEngines) of(s ports.Socket) ports.Engine {
	if s.Protocol == ports.UDP {
		return e.udp
	}
	return e.tcp
}

func (e portEngines) OpenPort(s ports.Socket) error { return e.of(s).OpenPort(s) }

func (e portEngines) ClosePort(s ports.Socket) { e.of(s).ClosePort(s) }
