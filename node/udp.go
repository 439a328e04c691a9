package node

import (
	"cmp"
	"context"
	"time"

	"github.com/lbnode/lbnode/internal/handover"
	"github.com/lbnode/lbnode/internal/listen"
	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/ports"
	"github.com/lbnode/lbnode/proxy/udp"
	"github.com/lbnode/lbnode/state"
)

// udpGrace is how long a stopping process forwards the responses of its UDP sessions. Waiting longer would not keep a
// session alive, because the process no longer reads the client's datagrams.
const udpGrace = time.Second

// buildUDP creates the server for UDP streams. It returns an engine that opens both TCP and UDP ports.
func (n *Node) buildUDP() ports.Engine {
	n.udp = udp.New(udp.Config{
		Proxy: n.proxy, Limit: n.engine, Listen: listen.Config{Virtual: n.isVirtualIP, Given: n.opts.Given}, Logger: n.log,
		Paused: n.opts.Before.SendsSessions(),
	})
	n.dataPath.push(func() error { n.stopUDP(); return nil })
	return portEngines{tcp: n.engine, udp: n.udp}
}

func (n *Node) stopUDP() {
	ctx, cancel := context.WithTimeout(context.Background(), udpGrace)
	defer cancel()
	n.udp.Shutdown(ctx)
}

// handOverUDP passes the UDP sessions to the new process if that process accepts them, and then stops serving UDP.
func (n *Node) handOverUDP(next *handover.Successor) {
	defer n.stopUDP()
	if !next.AcceptsSessions() {
		return
	}
	begun := time.Now()
	adopted, ended, err := n.udp.HandOver(sessionReceiver{next}, handover.MaxBatch)
	if err != nil {
		n.log.Warn("cannot pass all UDP sessions to the new process; their clients will start new sessions", "passed", adopted, "ended", ended, "error", err)
	} else if adopted+ended > 0 {
		n.log.Info("passed the UDP sessions to the new process", "passed", adopted, "ended", ended, "took", time.Since(begun).Round(time.Millisecond))
	}
}

// sessionReceiver implements [udp.Receiver] for the new process of an upgrade.
type sessionReceiver struct{ next *handover.Successor }

func (r sessionReceiver) Send(table []byte, sockets []int) ([]int, error) {
	return r.next.SendSessions(handover.Batch{Table: table, Sockets: sockets})
}

func (r sessionReceiver) End() { r.next.EndSessions() }

// adoptUDP continues the UDP sessions of the previous process, and then starts reading the UDP ports. saved is the
// last view that the previous process stored.
func (n *Node) adoptUDP(saved *state.View) error {
	if !n.opts.Before.SendsSessions() {
		return nil
	}
	var rejection error
	err := n.opts.Before.ReceiveSessions(func(b handover.Batch) []int {
		adopted, err := n.udp.Adopt(b.Table, b.Sockets)
		rejection = cmp.Or(rejection, err)
		return adopted
	})
	if err := cmp.Or(err, rejection); err != nil {
		n.log.Warn("cannot continue all UDP sessions of the previous process; their clients will start new sessions", "error", err)
	}
	// A backend may have been voted down during the upgrade, when neither process could close its sessions.
	for _, id := range proxy.VotedDown(saved, n.fsm.View()) {
		n.udp.CutOff(id)
	}
	return n.udp.Resume()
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
