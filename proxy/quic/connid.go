package quic

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"

	quicgo "github.com/quic-go/quic-go"
)

// IDPrefix returns the bytes with which the connection IDs of a node begin. After a virtual IP has moved, the new holder
// recognizes the packets for the previous holder by this prefix, so all versions must compute the same result.
func IDPrefix(node string) [4]byte {
	sum := sha256.Sum256([]byte("lbnode QUIC connection ID " + node))
	return [4]byte(sum[:])
}

// connIDLen is the length of a connection ID: the node's prefix, the port's tag and 6 random bytes.
const connIDLen = 12

// portTag tells a port from the ports of the node's old processes. It is random.
type portTag [2]byte

// connIDs generates the connection IDs of a port. It implements [quicgo.ConnectionIDGenerator].
type connIDs struct {
	prefix [4]byte
	tag    portTag
}

func (g connIDs) GenerateConnectionID() (quicgo.ConnectionID, error) {
	var id [connIDLen]byte
	n := copy(id[:], g.prefix[:])
	n += copy(id[n:], g.tag[:])
	_, err := rand.Read(id[n:])
	return quicgo.ConnectionIDFromBytes(id[:]), err
}

func (connIDs) ConnectionIDLen() int { return connIDLen }

// tagOf returns the tag in a packet's destination connection ID, and reports whether the ID has this node's prefix.
func (g connIDs) tagOf(packet []byte) (portTag, bool) {
	start := 1
	if len(packet) > 0 && packet[0]&0x80 != 0 {
		start = 6 // a long header has the version and the ID's length first
	}
	if len(packet) < start+connIDLen {
		return portTag{}, false
	}
	id, ok := bytes.CutPrefix(packet[start:], g.prefix[:])
	return portTag(id), ok
}

// newConnIDs returns a generator whose tag no other port of the node has. The caller holds s.mu.
func (s *Server) newConnIDs() connIDs {
	for {
		var tag portTag
		rand.Read(tag[:])
		taken := s.older[tag] != nil
		for _, p := range s.ports {
			taken = taken || p.socket.ids.tag == tag
		}
		if !taken {
			return connIDs{IDPrefix(s.cfg.NodeID), tag}
		}
	}
}
