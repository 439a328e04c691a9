package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/lbnode/lbnode/cluster/disk"
	"github.com/lbnode/lbnode/cluster/transport"
)

// keysFile is the file that holds the cluster keys after a rotation. It has the format of a key file, so a new node can
// use a copy of it to join.
const keysFile = "cluster-keys"

// generationMark starts the line of keysFile that holds the generation number. Key file parsers treat the line as a
// comment.
const generationMark = "# generation "

// keyRing is a node's list of cluster keys. The first key is the one in use. Every change increments the generation,
// and nodes adopt the highest generation they see, so a node that was down catches up on the changes it missed.
type keyRing struct {
	generation uint64 // number of key changes; 0 if the keys still come from the configured key file
	keys       []transport.Key
}

// ids returns the fingerprints of the keys, in order.
func (r keyRing) ids() []string {
	ids := make([]string, len(r.keys))
	for i, k := range r.keys {
		ids[i] = k.Fingerprint()
	}
	return ids
}

// ringSummary identifies a key ring to other nodes without revealing the keys.
type ringSummary struct {
	Generation uint64   `json:"generation,omitempty"`
	IDs        []string `json:"ids,omitempty"`
}

func (r keyRing) summary() ringSummary { return ringSummary{r.generation, r.ids()} }

// compare orders key rings by generation. Two leaders can create different rings with the same generation, so ties are
// broken by key IDs and all nodes choose the same ring.
func (a ringSummary) compare(b ringSummary) int {
	return cmp.Or(cmp.Compare(a.Generation, b.Generation), slices.Compare(a.IDs, b.IDs))
}

// supersedes reports whether a node with key ring b must switch to key ring a. A ring with generation 0 was read from a
// node's own key file and never supersedes another.
func (a ringSummary) supersedes(b ringSummary) bool { return a.Generation > 0 && a.compare(b) > 0 }

func (r keyRing) find(id string) int {
	return slices.IndexFunc(r.keys, func(k transport.Key) bool { return k.Fingerprint() == id })
}

// with returns a copy of the key ring with k appended and the generation incremented.
func (r keyRing) with(k transport.Key) (keyRing, error) {
	if len(r.keys) == transport.MaxKeys {
		return r, fmt.Errorf("%w: the limit of %d keys has been reached: remove an unused key first", ErrNotSafe, len(r.keys))
	}
	return keyRing{r.generation + 1, append(slices.Clone(r.keys), k)}, nil
}

// using returns a copy of the key ring with the given key moved to the front and the generation incremented.
func (r keyRing) using(id string) (keyRing, error) {
	i := r.find(id)
	if i < 0 {
		return r, fmt.Errorf("%w: %s; the keys are %s", ErrUnknownKey, id, strings.Join(r.ids(), ", "))
	}
	keys := slices.Delete(slices.Clone(r.keys), i, i+1)
	return keyRing{r.generation + 1, slices.Insert(keys, 0, r.keys[i])}, nil
}

// without returns a copy of the key ring with the given key removed and the generation incremented.
func (r keyRing) without(id string) (keyRing, error) {
	switch i := r.find(id); {
	case i < 0:
		return r, fmt.Errorf("%w: %s; the keys are %s", ErrUnknownKey, id, strings.Join(r.ids(), ", "))
	case i == 0:
		return r, fmt.Errorf("%w: key %s is in use: install and use another key first", ErrNotSafe, id)
	default:
		return keyRing{r.generation + 1, slices.Delete(slices.Clone(r.keys), i, i+1)}, nil
	}
}

// encode returns the ring in the format of keysFile.
func (r keyRing) encode() []byte {
	var b strings.Builder
	b.WriteString("# Cluster keys; the first key is in use. lbnode writes this file when the keys are rotated, and reads it\n" +
		"# instead of --cluster-key-file. New nodes can use a copy of it as their key file.\n")
	fmt.Fprintf(&b, "%s%d\n", generationMark, r.generation)
	for _, k := range r.keys {
		fmt.Fprintln(&b, k)
	}
	return []byte(b.String())
}

// decodeRing parses the contents of keysFile.
func decodeRing(b []byte) (r keyRing, err error) {
	if r.keys, err = transport.ParseKeys(b); err != nil {
		return r, err
	}
	for line := range strings.Lines(string(b)) {
		if n, ok := strings.CutPrefix(strings.TrimSpace(line), generationMark); ok {
			if _, err := fmt.Sscan(n, &r.generation); err != nil {
				return r, fmt.Errorf("key file: invalid generation %q", n)
			}
		}
	}
	if r.generation == 0 {
		return r, errors.New("key file: the generation is missing")
	}
	return r, nil
}

// keyStore holds the node's current key ring.
type keyStore struct {
	mu   sync.Mutex // serializes changes to ring
	ring atomic.Pointer[keyRing]
}

func (h *keyStore) get() keyRing { return *h.ring.Load() }

// loadKeys initializes the key ring. Rotated keys in the data directory take precedence over the configured keys.
func (n *Node) loadKeys() error {
	given := &keyRing{keys: slices.Clone(n.cfg.Keys)}
	if len(given.keys) == 0 {
		given.keys = []transport.Key{transport.LabKey()}
	}
	n.keys.ring.Store(given)
	path := n.dir.File(keysFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("cluster keys: %w", err)
	}
	ring, err := decodeRing(b)
	if err != nil {
		return fmt.Errorf("%w: %s: %w: copy the file from another member, or delete it to use --cluster-key-file", ErrDamagedStore, path, err)
	}
	n.keys.ring.Store(&ring)
	n.cfg.Keys = ring.keys
	n.log.Info("using the rotated cluster keys in the data directory instead of the key file", "file", path, "generation", ring.generation, "in_use", ring.ids()[0], "key_file", given.ids()[0])
	return nil
}

// setRing saves ring to disk and starts using it, unless the current ring is the same or newer. It returns the ring
// that is in effect afterward.
func (n *Node) setRing(ring keyRing) (keyRing, error) {
	n.keys.mu.Lock()
	defer n.keys.mu.Unlock()
	has := n.keys.get()
	if !ring.summary().supersedes(has.summary()) {
		return has, nil
	}
	path := n.dir.File(keysFile)
	if err := disk.WriteFile(path, ring.encode()); err != nil {
		return has, fmt.Errorf("save the cluster keys: %w", err)
	}
	if err := n.SetKeys(ring.keys); err != nil {
		return has, err
	}
	n.keys.ring.Store(&ring)
	n.changes.notify()
	n.log.Info("cluster keys changed", "generation", ring.generation, "in_use", ring.ids()[0], "accepted", strings.Join(ring.ids(), ","), "file", path)
	return ring, nil
}

// KeyRing returns the keys that this node accepts, starting with the key in use. If no key is configured, it returns
// the publicly known default key.
func (n *Node) KeyRing() []transport.Key { return slices.Clone(n.keys.get().keys) }
