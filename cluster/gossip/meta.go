package gossip

import (
	"errors"
	"fmt"
)

// Meta is the metadata that a node publishes about itself. It must stay small, because it is included in every gossip
// message about the node.
type Meta struct {
	API      string   // address of the admin API, at most 128 bytes
	Proxy    string   // address of the proxy, at most 128 bytes
	Version  string   // lbnode version, at most 64 bytes
	Proto    [2]uint8 // lowest and highest supported command protocol
	Voter    bool     // the node is a Raft voter
	Draining bool     // the node is draining and should get no new traffic
	Insecure bool     // the node runs with --insecure
	Started  int64    // process start time in Unix milliseconds, or 0 if unknown
}

const (
	metaVersion = 1
	maxAddr     = 128
	maxVersion  = 64
	// maxMeta is the maximum encoded size of a valid Meta. memberlist panics on metadata larger than 512 bytes.
	maxMeta = 1 + 1 + 2 + 8 + 3 + 2*maxAddr + maxVersion + 8

	flagVoter    = 1 << 0
	flagDraining = 1 << 1
	flagInsecure = 1 << 2
)

var errMeta = errors.New("malformed member metadata")

// Validate returns an error if a field is too long or the protocol range is empty.
func (m Meta) Validate() error {
	for _, f := range []struct {
		name, value string
		limit       int
	}{
		{"API", m.API, maxAddr},
		{"Proxy", m.Proxy, maxAddr},
		{"Version", m.Version, maxVersion},
	} {
		if len(f.value) > f.limit {
			return fmt.Errorf("gossip metadata: %s is %d bytes long, but the limit is %d", f.name, len(f.value), f.limit)
		}
	}
	if m.Proto[0] > m.Proto[1] {
		return fmt.Errorf("gossip metadata: protocol range %d..%d is empty", m.Proto[0], m.Proto[1])
	}
	return nil
}

// wireMeta is a Meta plus the random ID of the sending process. The ID distinguishes a restarted node from its previous
// process, which may have left.
type wireMeta struct {
	Meta
	instance uint64
}

// encode returns m in its wire format:
//
//	version:u8=1 | flags:u8 | proto min:u8 | proto max:u8 | instance:u64 | 3 × (len:u8 string) | started:u64
//
// Later versions may append fields, and decoders ignore trailing data. m must be valid.
func (m wireMeta) encode() []byte {
	var flags byte
	if m.Voter {
		flags |= flagVoter
	}
	if m.Draining {
		flags |= flagDraining
	}
	if m.Insecure {
		flags |= flagInsecure
	}
	b := make([]byte, 0, maxMeta)
	b = append(b, metaVersion, flags, m.Proto[0], m.Proto[1])
	b = appendUint64(b, m.instance)
	b = appendString(b, m.API)
	b = appendString(b, m.Proxy)
	b = appendString(b, m.Version)
	return appendUint64(b, uint64(m.Started))
}

func decodeMeta(b []byte) (wireMeta, error) {
	if len(b) < 12 || b[0] == 0 {
		return wireMeta{}, errMeta
	}
	m := wireMeta{
		Meta: Meta{
			Proto:    [2]uint8{b[2], b[3]},
			Voter:    b[1]&flagVoter != 0,
			Draining: b[1]&flagDraining != 0,
			Insecure: b[1]&flagInsecure != 0,
		},
		instance: readUint64(b[4:]),
	}
	b = b[12:]
	var ok bool
	for _, s := range []*string{&m.API, &m.Proxy, &m.Version} {
		if *s, b, ok = cutString(b); !ok {
			return wireMeta{}, errMeta
		}
	}
	switch {
	case len(b) >= 8:
		m.Started = int64(readUint64(b))
	case len(b) > 0: // the Started field is truncated; it may be missing entirely (version 0.1.0), but not in part
		return wireMeta{}, errMeta
	}
	if err := m.Validate(); err != nil {
		return wireMeta{}, fmt.Errorf("%w: %w", errMeta, err)
	}
	return m, nil
}
