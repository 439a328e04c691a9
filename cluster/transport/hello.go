package transport

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"strings"
)

// ALPN names of the protocols on the cluster port.
const (
	ProtoRaft   = "lb-raft/1"
	ProtoFeed   = "lb-feed/1" // log entries and commit index updates, sent ahead of Raft's own replication
	ProtoRPC    = "lb-rpc/1"
	ProtoGossip = "lb-gossip/1"
)

const (
	helloMagic   = "LBN"
	helloVersion = 1
	helloHead    = len(helloMagic) + 1 + 2 // magic, version, length
	// maxHello limits the size of a hello frame.
	maxHello = 2048
	// maxID is the maximum length of a node or cluster ID, which must fit in one length byte.
	maxID = 255
	// maxReason limits the reason text, so that a hello reply never exceeds maxHello.
	maxReason = 1024
)

// Identity identifies a node. The node ID is authenticated by the node's certificate. The cluster ID is empty until the
// node joins a cluster.
type Identity struct{ NodeID, ClusterID string }

// Peer is the node at the remote end of a connection.
type Peer struct {
	Identity
	RemoteAddr string // remote host:port of the connection, which may differ from the peer's listen address
}

var errHello = errors.New("malformed hello")

// hello is the first frame that the client sends on every connection:
//
//	"LBN" version:u8 length:u16 | len:u8 node id | len:u8 cluster id | …
//
// Trailing data is ignored, so that later versions can append fields.
type hello struct {
	Identity
}

// helloReply is the server's reply to a hello:
//
//	"LBN" version:u8 length:u16 | code:u8 | len:u8 node id | len:u8 cluster id | len:u16 reason | …
type helloReply struct {
	Identity
	code   refusal
	reason string
}

func appendHead(b []byte) []byte {
	b = append(b, helloMagic...)
	return append(b, helloVersion, 0, 0)
}

func finishHead(b []byte) []byte {
	binary.BigEndian.PutUint16(b[helloHead-2:], uint16(len(b)-helloHead))
	return b
}

func appendID(b []byte, id string) []byte {
	id = clip(id, maxID)
	return append(append(b, byte(len(id))), id...)
}

func (h hello) encode() []byte {
	b := appendHead(make([]byte, 0, helloHead+2+len(h.NodeID)+len(h.ClusterID)))
	b = appendID(b, h.NodeID)
	b = appendID(b, h.ClusterID)
	return finishHead(b)
}

func (a helloReply) encode() []byte {
	reason := clip(a.reason, maxReason)
	b := appendHead(make([]byte, 0, helloHead+5+len(a.NodeID)+len(a.ClusterID)+len(reason)))
	b = append(b, byte(a.code))
	b = appendID(b, a.NodeID)
	b = appendID(b, a.ClusterID)
	b = binary.BigEndian.AppendUint16(b, uint16(len(reason)))
	b = append(b, reason...)
	return finishHead(b)
}

// readHelloFrame reads one frame and returns its payload. It never reads past the frame, because the following bytes
// belong to the negotiated protocol.
func readHelloFrame(r io.Reader) ([]byte, error) {
	var head [helloHead]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	if string(head[:len(helloMagic)]) != helloMagic || head[len(helloMagic)] == 0 {
		return nil, errHello
	}
	n := int(binary.BigEndian.Uint16(head[helloHead-2:]))
	if n > maxHello {
		return nil, fmt.Errorf("%w: %d bytes", errHello, n)
	}
	payload := make([]byte, n)
	if _, err := io.ReadFull(r, payload); err != nil {
		return nil, err
	}
	return payload, nil
}

func readHello(r io.Reader) (hello, error) {
	p, err := readHelloFrame(r)
	if err != nil {
		return hello{}, err
	}
	return decodeHello(p)
}

func readHelloReply(r io.Reader) (helloReply, error) {
	p, err := readHelloFrame(r)
	if err != nil {
		return helloReply{}, err
	}
	return decodeHelloReply(p)
}

func decodeHello(p []byte) (hello, error) {
	var h hello
	var ok bool
	if h.NodeID, p, ok = cutID(p); !ok {
		return hello{}, errHello
	}
	if h.ClusterID, _, ok = cutID(p); !ok {
		return hello{}, errHello
	}
	return h, nil
}

func decodeHelloReply(p []byte) (helloReply, error) {
	if len(p) < 1 {
		return helloReply{}, errHello
	}
	a := helloReply{code: refusal(p[0])}
	p = p[1:]
	var ok bool
	if a.NodeID, p, ok = cutID(p); !ok {
		return helloReply{}, errHello
	}
	if a.ClusterID, p, ok = cutID(p); !ok {
		return helloReply{}, errHello
	}
	if len(p) < 2 {
		return helloReply{}, errHello
	}
	n := int(binary.BigEndian.Uint16(p))
	if n > len(p)-2 {
		return helloReply{}, errHello
	}
	a.reason = printable(string(p[2 : 2+n]))
	return a, nil
}

func cutID(p []byte) (id string, rest []byte, ok bool) {
	if len(p) < 1 || len(p)-1 < int(p[0]) {
		return "", nil, false
	}
	n := int(p[0])
	return printable(string(p[1 : 1+n])), p[1+n:], true
}

// printable replaces control characters and invalid UTF-8 in a peer's text, so that it is safe to log.
func printable(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r == 0x7f || (r >= 0x80 && r < 0xa0) {
			return '?'
		}
		return r
	}, strings.ToValidUTF8(s, "?"))
}

func clip(s string, n int) string {
	if len(s) > n {
		return s[:n]
	}
	return s
}

// checkMembership verifies that both nodes are members of the same cluster. Every stream and RPC requires this, except
// methods registered with HandleOpen. The returned reason is sent to the peer, and "this node" in its text refers to
// the server.
func checkMembership(self, peer Identity) (refusal, string) {
	switch {
	case self.ClusterID == "":
		return refusedMember, fmt.Sprintf("this node (%s) is not a member of any cluster yet; it will accept requests once it has joined or bootstrapped one", self.NodeID)
	case peer.ClusterID == "":
		return refusedMember, fmt.Sprintf("%s is not a member of any cluster yet and has to join first (--join)", peer.NodeID)
	case self.ClusterID != peer.ClusterID:
		return refusedCluster, fmt.Sprintf("this node (%s) belongs to cluster %s, but %s belongs to cluster %s: correct that node's join addresses, or start it with an empty data directory to join this cluster",
			self.NodeID, self.ClusterID, peer.NodeID, peer.ClusterID)
	default:
		return accepted, ""
	}
}
