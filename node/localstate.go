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

// localState is what a node remembers about itself across restarts, outside the replicated state. It is stored in
// marks.json in the data directory.
type localState struct {
	// Drained is true if an operator has drained the node.
	Drained bool `json:"drained,omitempty"`
	// Fence is the latest fence_after setting that the node has acknowledged.
	Fence fence.Ack `json:"fence,omitzero"`
	// LongestLease is the duration of the longest virtual IP lease that the node has granted.
	LongestLease time.Duration `json:"longest_lease,omitzero"`
}

// localStateFile stores a localState on disk.
type localStateFile struct{ path string }

// load reads the file. It returns the zero value if the file does not exist.
func (f localStateFile) load() (m localState, err error) {
	b, err := os.ReadFile(f.path)
	if errors.Is(err, fs.ErrNotExist) {
		return m, nil
	}
	if err == nil {
		err = json.Unmarshal(b, &m)
	}
	if err != nil {
		return m, fmt.Errorf("read %s: %w; remove the file to start anyway, which also undrains the node", f.path, err)
	}
	return m, nil
}

// save replaces the file atomically. If save returns nil, the data survives a machine crash.
func (f localStateFile) save(m localState) error {
	b, err := json.Marshal(m)
	if err != nil {
		return err
	}
	if err := atomicfile.WriteFile(f.path, append(b, '\n'), atomicfile.Options{SyncDir: true}); err != nil {
		return fmt.Errorf("write %s: %w", f.path, err)
	}
	return nil
}

func (n *Node) loadLocalState() (err error) {
	n.localFile = localStateFile{n.cfg.MarksFile()}
	n.local, err = n.localFile.load()
	return err
}
