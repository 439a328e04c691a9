package state

import (
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/internal/btree"
)

// KindBlock is the kind of a [Block]. Like rollouts, blocks are replicated and appear in the history, but they are not
// configuration: documents, sources, backups and restores leave them alone.
const KindBlock Kind = "block"

// Limits of blocks.
const (
	maxBlocks = 10_000
	// maxBlockChanges limits the history entries about blocks, so that a busy fail2ban cannot displace the changes of the
	// configuration.
	maxBlockChanges = 100
	maxBlockFor     = Duration(365 * 24 * time.Hour)
)

// BlockSpec bars an IP address or a CIDR range from all sites and streams for some time.
type BlockSpec struct {
	ID      string    `json:"id"` // see [BlockID]
	Address string    `json:"address"`
	Until   time.Time `json:"until,omitzero"`
	For     Duration  `json:"for,omitzero"` // input only: converted to Until when the change is applied
	Reason  string    `json:"reason,omitempty"`
}

// Block is a stored block. It stays in the view after it has ended, until the next operation on any block.
type Block struct {
	BlockSpec
	Stamp
}

// BlockID returns the id of the block of a range, such as 192.0.2.0_24 or 2001-db8--1.
func BlockID(p netip.Prefix) string {
	id := strings.NewReplacer(":", "-", "/", "_").Replace(addressesText(p))
	if strings.HasPrefix(id, "-") {
		return "0" + id
	}
	return id
}

// Blocks yields the blocks that are in effect at a time, in id order.
func (v *View) Blocks(now time.Time) iter.Seq[*Block] {
	return func(yield func(*Block) bool) {
		for o := range v.All(KindBlock) {
			if b, ok := o.(*Block); ok && now.Before(b.Until) && !yield(b) {
				return
			}
		}
	}
}

// Prefix returns the blocked range. It is invalid if the address is.
func (s *BlockSpec) Prefix() netip.Prefix {
	p, _ := ParseAddresses(s.Address) // Validate reports the error
	return p
}

// Kind implements [Spec] and [Object].
func (*BlockSpec) Kind() Kind { return KindBlock }

// ObjectID implements [Spec] and [Object].
func (s *BlockSpec) ObjectID() string { return s.ID }

// SetID implements [Spec].
func (s *BlockSpec) SetID(id string) { s.ID = id }

// Inherit implements [Spec].
func (s *BlockSpec) Inherit(old Object) {
	if o, ok := old.(*Block); ok {
		setDefault(&s.Reason, o.Reason)
	}
}

// Spec implements [Object].
func (b *Block) Spec() Spec { s := b.BlockSpec; return &s }

// Normalize implements [Spec].
func (s *BlockSpec) Normalize() {
	s.Address, s.Reason, s.Until = canonicalAddresses([]string{s.Address})[0], strings.TrimSpace(s.Reason), s.Until.UTC()
}

// Validate implements [Spec].
func (s *BlockSpec) Validate() []FieldError {
	var c checks
	if p, err := ParseAddresses(s.Address); err != nil {
		c.add("/address", "%s", err)
	} else if s.ID != BlockID(p) {
		c.add("/id", "must be %q for this address, or be omitted", BlockID(p))
	}
	if s.For != 0 || s.Until.IsZero() {
		c.duration("/for", s.For, Duration(time.Second), maxBlockFor)
	}
	c.description("/reason", s.Reason)
	return c.errs
}

func (s *BlockSpec) check(a *applier, old Object) *Refusal {
	if old == nil && a.t.trees[KindBlock].Len() >= maxBlocks {
		return &Refusal{Code: CodeInvalid, Message: fmt.Sprintf("there are already %d blocks; block a whole range, or put the addresses in a network and deny it", maxBlocks)}
	}
	return nil
}

// stored never lets For shorten a block, so that each of two writers gets at least the time that it asked for.
func (s *BlockSpec) stored(a *applier, stamp Stamp, old Object) Object {
	b := &Block{BlockSpec: *s, Stamp: stamp}
	if s.For != 0 {
		b.Until, b.For = a.at.UTC().Add(time.Duration(s.For)).Round(time.Second), 0
		if o, ok := old.(*Block); ok && o.Until.After(b.Until) {
			b.BlockSpec = o.BlockSpec
		}
	}
	return b
}

// dropEndedBlocks removes the blocks that have ended. They have no effect any more, so the history does not record it.
func (a *applier) dropEndedBlocks() {
	var ended []string
	for o := range a.t.all(KindBlock) {
		if b, ok := o.(*Block); ok && !a.at.Before(b.Until) {
			ended = append(ended, b.ID)
		}
	}
	for _, id := range ended {
		a.t.delete(KindBlock, id)
	}
}

func (c *Change) onlyBlocks() bool {
	return len(c.Objects) > 0 && !c.Truncated && !c.large() && !slices.ContainsFunc(c.Objects, func(o ObjectChange) bool { return o.Kind != KindBlock })
}

// limitBlockChanges drops the oldest history entry about blocks if there are too many. The history of the configuration
// stays complete.
func (v *View) limitBlockChanges(batch *btree.Batch) {
	count := 0
	for c := range v.ChangesBefore(0) {
		if !c.onlyBlocks() {
			continue
		}
		if count++; count > maxBlockChanges {
			v.history.Delete(batch, c.Index)
			v.historySize -= c.weight()
			return
		}
	}
}
