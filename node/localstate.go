package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"time"

	"github.com/lbnode/lbnode/cluster/fence"
	"github.com/lbnode/lbnode/internal/atomicfile"
)

// local is what a node must remember about itself across a restart, beyond its state and its place in the
// cluster. It is kept in the data dir, as marks.json.
type localState struct {
	// Drained says that an operator has taken the node out of use.
	Drained bool `json:"drained,omitempty"`
	// Fence is the newest fence_after that the node has promised to keep.
	Fence fence.Ack `json:"fence,omitzero"`
	// LongestLease is how long a lease of a virtual address may last that the node has granted.
	LongestLease time.Duration `json:"longest_lease,omitzero"`
}

// localStateFile keeps marks on disk.
type localStateFile struct{ path string }

// load returns the zero value if there is no file.
func (f localStateFile) load() (m localState, err error) {
	b, err := os.ReadFile(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return m, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &m)
	}
	if err != nil {
		return m, fmt.Errorf("read %s: %w; a node without it is not drained: remove it to start anyway", f.path, err)
	}
	return m, nil
}

// save replaces the file; when it returns nil, the marks outlive a crash of the machine.
func (f localStateFile) save(m localState) error {
	b, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if err := atomicfile.WriteFile(f.path, append(b, '\n'), atomicfile.Options{SyncDir: true}); err != nil {
		return fmt.Errorf("keep %s: %w", f.path, err)
	}
	return nil
}
