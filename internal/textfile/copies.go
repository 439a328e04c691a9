package textfile

import (
	"maps"
	"os"
	"slices"
	"sync"
)

// Copies reads files and remembers the contents that the caller has accepted. Another process can then start with the
// same contents, even if the files have been changed or removed. A nil *Copies reads files and remembers nothing. Copies
// is safe for concurrent use.
type Copies struct {
	mu       sync.Mutex
	restored map[string][]byte // returned instead of the files' contents
	last     map[string][]byte
	accepted map[string][]byte
}

// NewCopies returns a Copies that reads the files in restored from that map, by path, until [Copies.Settle] is called.
func NewCopies(restored map[string][]byte) *Copies {
	return &Copies{restored: restored, last: map[string][]byte{}, accepted: map[string][]byte{}}
}

func (c *Copies) readFile(path string) (b []byte, err error) {
	if c == nil {
		return os.ReadFile(path)
	}
	c.mu.Lock()
	b, ok := c.restored[path]
	c.mu.Unlock()
	if !ok {
		if b, err = os.ReadFile(path); err != nil {
			return nil, err
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last[path] = slices.Clone(b)
	return b, nil
}

// Accept records that the contents last read from the given files are in use.
func (c *Copies) Accept(paths ...string) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, path := range paths {
		c.accepted[path] = c.last[path]
	}
}

// Settle accepts everything that has been read so far. From now on, all files are read from disk.
func (c *Copies) Settle() {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	maps.Copy(c.accepted, c.last)
	c.restored = nil
}

// Accepted returns the accepted contents, by path.
func (c *Copies) Accepted() map[string][]byte {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return maps.Clone(c.accepted)
}
