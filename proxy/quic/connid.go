package quic

import (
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

// connIDLen is the length of a connection ID: the node's prefix and 8 random bytes.
const connIDLen = 12

// connIDs generates connection IDs with a fixed prefix. It implements [quicgo.ConnectionIDGenerator].
type connIDs struct{ prefix [4]byte }

func (g connIDs) GenerateConnectionID() (quicgo.ConnectionID, error) {
	var id [connIDLen]byte
	_, err := rand.Read(id[copy(id[:], g.prefix[:]):])
	return quicgo.ConnectionIDFromBytes(id[:]), err
}

func (connIDs) ConnectionIDLen() int { return connIDLen }
