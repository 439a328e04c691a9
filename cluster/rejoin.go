package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"time"

	"github.com/lbnode/lbnode/cluster/disk"
)

// Rejoining makes room in a data directory whose node cannot go on from it, so
// that it joins again with nothing, as another member, and then takes the member
// that it was out of the cluster. It must not come back as the one it was: that
// one has voted, and acknowledged entries, which are lost.
type Rejoining struct {
	DataDir string
	Name    string // the new node id; "" = made of the old one
	OldName string // needed only if the directory does not say it any more
	Force   bool   // also if the directory is sound
	Now     time.Time
}

// Rejoined is what Rejoin did.
type Rejoined struct {
	Old, New string // node ids
	Aside    string // directory with all that was there
	Damage   error  // what was wrong; nil = nothing, and it was forced
}

// ErrSound says that there is nothing wrong with a data directory.
var ErrSound = errors.New("the data directory is sound")

// Rejoin moves everything in the data directory to a directory inside of it and
// leaves an identity that joins. Nothing is deleted. The next start needs Join.
func Rejoin(r Rejoining) (out Rejoined, err error) {
	d, err := disk.Lock(r.DataDir)
	if err != nil {
		return out, err
	}
	defer d.Close()
	if out.Damage = d.Load(); out.Damage == nil {
		_, out.Damage = survey(d)
	}
	if out.Damage == nil && !r.Force {
		return out, fmt.Errorf("%w: start lbnode on it, or force", ErrSound)
	}
	if out.Old = firstOf(d.StoredNodeID(), r.OldName); out.Old == "" {
		return out, fmt.Errorf("%s does not say any more which node it was: give the name that lbctl show nodes has for it", r.DataDir)
	}
	if out.New = r.Name; out.New == "" || out.New == out.Old {
		out.New = nextName(out.Old)
	}
	if !disk.ValidNodeID(out.New) {
		return out, fmt.Errorf("node id %q: want 1 to 63 of a-z 0-9 . _ -, beginning with a letter or digit", out.New)
	}
	if out.Aside, err = d.MoveAside(r.Now, func(aside string) error { return keepKeys(d, aside) }); err != nil {
		return out, fmt.Errorf("move the data directory's files aside: %w", err)
	}
	return out, d.Init(disk.Identity{NodeID: out.New, Phase: disk.PhaseNew, Replaces: out.Old})
}

// keepKeys copies the rotated cluster keys back, if they are readable. The other nodes use them by now.
func keepKeys(d *disk.Dir, aside string) error {
	if b, err := os.ReadFile(filepath.Join(aside, keysFile)); err == nil {
		if _, err := decodeRing(b); err == nil {
			return disk.WriteFile(d.File(keysFile), b)
		}
	}
	return nil
}

var lifePattern = regexp.MustCompile(`^(.+)-r([0-9]{1,4})$`)

// nextName is n1-r2 after n1, n1-r3 after n1-r2.
func nextName(old string) string {
	base, life := old, 1
	if m := lifePattern.FindStringSubmatch(old); m != nil {
		base = m[1]
		life, _ = strconv.Atoi(m[2]) // digits
	}
	suffix := "-r" + strconv.Itoa(life+1)
	return base[:min(len(base), 63-len(suffix))] + suffix
}

// makeRoom takes the member out that a node was before its directory was damaged.
// It has its address, and could not be removed later by a cluster of two.
func (n *Node) makeRoom(ctx context.Context, req joinRequest) error {
	if _, in := n.server(req.Replaces); !in {
		return nil
	}
	n.refresh(ctx)
	if req.Replaces == req.ID || n.live(req.Replaces) {
		return fmt.Errorf("%w: member %s, which %s is to replace, still answers", errNotTaken, req.Replaces, req.ID)
	}
	if err := n.removeHere(ctx, removeRequest{ID: req.Replaces}); err != nil {
		return fmt.Errorf("%w: member %s, which %s is to replace, cannot be removed: %w", errNotTaken, req.Replaces, req.ID, err)
	}
	return nil
}

// replace forgets the member that this node was before Rejoin once this node is a
// member itself and that one is out, for which it asks again if need be.
func (n *Node) replace() {
	old := n.dir.Identity().Replaces
	if old == "" {
		return
	}
	select {
	case <-n.joined:
	case <-n.ctx.Done():
		return
	}
	wait := n.timing.Retry
	for logged := ""; n.ctx.Err() == nil; wait = min(2*wait, 16*n.timing.Retry) {
		ctx, cancel := context.WithTimeout(n.ctx, n.timing.ApplyTimeout)
		err := n.Remove(ctx, old, false)
		cancel()
		if err == nil || errors.Is(err, ErrUnknownNode) {
			if err := n.dir.Update(func(id *disk.Identity) { id.Replaces = "" }); err != nil {
				n.fail(fmt.Errorf("%w: %w", ErrStoreFailed, err))
				return
			}
			n.log.Info("the member that this node was before is out of the cluster", "node", n.ID(), "removed", old)
			return
		}
		if err.Error() != logged {
			n.log.Warn("the member that this node was before is still in the cluster, trying again", "member", old, "error", err)
			logged = err.Error()
		}
		pause(n.ctx, wait)
	}
}
