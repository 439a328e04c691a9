package state

import (
	"bytes"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"math"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/internal/btree"
)

// Limits of the history. They depend on count and size, not on time, so that every node drops the same entries.
const (
	maxHistory      = 1000
	maxHistoryBytes = 8 << 20
	maxTruncated    = 1000 // maximum number of objects listed in a truncated change

	// maxLargeChange is the size limit for a change that was split across several log entries. The history keeps the
	// newest such change in full, without counting it toward maxHistoryBytes, so that it can be undone.
	maxLargeChange = 96 << 20
)

// Change is an entry of the history. It records how one log entry changed the configuration. Health verdicts are not
// recorded.
type Change struct {
	Index     uint64    `json:"index"`
	At        time.Time `json:"at"`
	Actor     string    `json:"actor,omitempty"`
	RequestID string    `json:"request_id,omitempty"`
	Note      string    `json:"note,omitempty"` // copied from [Command]
	Summary   string    `json:"summary"`
	Truncated bool      `json:"truncated,omitempty"` // Objects lack Before and After, and the list may be incomplete

	// Judgment is nil unless the command had UndoOnFailure. It does not count toward the size of the history.
	Judgment *Judgment `json:"judgment,omitempty"`

	Objects []ObjectChange `json:"objects"` // sorted by kind and id; snapshots need this to be the last member

	size int
}

// ObjectChange records the change to one object. Before and After are JSON specs, or nil if the object did not exist.
// They contain secrets. A route of a site is in the effective form; see [Change.Own].
type ObjectChange struct {
	Kind   Kind            `json:"kind"`
	ID     string          `json:"id"`
	Effect Effect          `json:"effect"`
	Owned  bool            `json:"owned,omitempty"` // a restore changed an object of a source; an undo skips the object
	Before json.RawMessage `json:"before,omitempty"`
	After  json.RawMessage `json:"after,omitempty"`
	// Inherited marks a route that has only followed its site or its parent. In a large change, it lacks Before and After.
	Inherited bool `json:"inherited,omitempty"`

	// formerIndex is the modify index that a route had before an inherited change. Snapshots omit it, so it may be 0, and
	// only [View.Rebase] may use it.
	formerIndex uint64
}

// NoteSeparator separates the two parts of a Change.Note: a description of the operation that the change was part of,
// and the reason that the user gave.
const NoteSeparator = "\n"

// RestoreNote begins the Change.Note of a restore.
const RestoreNote = "restore of the backup"

// NoteOf builds a Change.Note from a description of the operation that the change was part of, and the reason that the
// user gave. Either may be empty.
func NoteOf(part, why string) string {
	if why == "" {
		return part
	}
	return part + NoteSeparator + why
}

// Cause splits the change's note into the two parts that were passed to [NoteOf].
func (c *Change) Cause() (part, why string) {
	part, why, _ = strings.Cut(c.Note, NoteSeparator)
	return part, why
}

// Change returns the history entry at a log index.
func (v *View) Change(index uint64) (*Change, bool) {
	return v.history.Get(index)
}

// HistoryBase returns the log index after which the history is complete. Earlier changes have been dropped.
func (v *View) HistoryBase() uint64 { return v.historyBase }

// ChangesBefore yields the history entries below index, newest first. An index of 0 yields all entries.
func (v *View) ChangesBefore(index uint64) iter.Seq[*Change] {
	return btree.Values(v.history.Descend(index - 1)) // if index is 0, the subtraction wraps around, so all entries are yielded
}

// ChangesAfter yields the history entries above index, oldest first.
func (v *View) ChangesAfter(index uint64) iter.Seq[*Change] {
	if index == math.MaxUint64 {
		return func(func(*Change) bool) {}
	}
	return btree.Values(v.history.Ascend(index + 1))
}

// ResultOf returns the cached result of the command with the given request id, if it is still cached.
func (v *View) ResultOf(requestID string) (Result, bool) {
	k, ok := v.results.Get(requestID)
	if !ok {
		return Result{}, false
	}
	return k.Result, true
}

// Compose combines consecutive changes into their net effect, sorted by kind and id. It omits objects that end up
// unchanged. If any change is truncated, Compose returns only that change.
func Compose(changes iter.Seq[*Change]) (objects []ObjectChange, truncated *Change) {
	all := map[ref]ObjectChange{}
	for c := range changes {
		if c.Truncated {
			return nil, c
		}
		for _, o := range c.Objects {
			if o.Inherited && o.After == nil {
				continue
			}
			if first, ok := all[ref{o.Kind, o.ID}]; ok {
				o.Before = first.Before
				o.Inherited = o.Inherited && first.Inherited
			}
			all[ref{o.Kind, o.ID}] = o
		}
	}
	for _, r := range slices.SortedFunc(maps.Keys(all), ref.compare) {
		o := all[r]
		if o.Effect = effectOf(o.Before, o.After); o.Effect != EffectUnchanged {
			objects = append(objects, o)
		}
	}
	return objects, nil
}

func effectOf(before, after json.RawMessage) Effect {
	switch {
	case bytes.Equal(before, after):
		return EffectUnchanged
	case before == nil:
		return EffectCreated
	case after == nil:
		return EffectDeleted
	}
	return EffectUpdated
}

// ref identifies an object by kind and id.
type ref struct {
	kind Kind
	id   string
}

func (r ref) compare(o ref) int {
	if r.kind != o.kind {
		return kindIndex(r.kind) - kindIndex(o.kind)
	}
	return strings.Compare(r.id, o.id)
}

// journal records the objects that a command modifies.
type journal struct {
	maxBytes int // larger changes are truncated
	seen     map[ref]bool
	touched  []touched // in order of modification, which is usually almost sorted
}

// newJournal returns a journal with capacity for the given number of objects. The first argument is the size in bytes
// above which a change is truncated.
func newJournal(most, objects int) journal {
	return journal{maxBytes: most, seen: make(map[ref]bool, objects), touched: make([]touched, 0, objects)}
}

type touched struct {
	ref
	before Object // nil if the object did not exist
}

func (j *journal) touch(t *txn, k Kind, id string) {
	r := ref{k, id}
	if j.seen[r] {
		return
	}
	if j.seen == nil {
		j.seen = map[ref]bool{}
	}
	j.seen[r], j.touched = true, append(j.touched, touched{r, t.get(k, id)})
}

// change returns the history entry for the modified objects, or nil if nothing changed.
func (j *journal) change(t *txn, index uint64, c Command) *Change {
	out := &Change{Index: index, At: c.At, Actor: c.Actor, RequestID: c.RequestID, Note: c.Note, Objects: make([]ObjectChange, 0, len(j.touched))}
	slices.SortFunc(j.touched, func(a, b touched) int { return a.compare(b.ref) })
	for _, r := range j.touched {
		before, after := specOrNil(r.before), specOrNil(t.get(r.kind, r.id))
		if reflect.DeepEqual(before, after) {
			continue
		}
		if onlyInherits(r.before, t.get(r.kind, r.id)) {
			out.Objects = append(out.Objects, ObjectChange{Kind: r.kind, ID: r.id, Effect: EffectUpdated, Inherited: true, formerIndex: r.before.Stamps().ModifyIndex})
			continue
		}
		o := ObjectChange{Kind: r.kind, ID: r.id, Owned: c.Type == TypeRestore && (ownerOf(r.before) != nil || ownerOf(t.get(r.kind, r.id)) != nil)}
		if out.size <= j.maxBytes || len(out.Objects) < maxTruncated { // skip encoding objects that will be truncated anyway
			o.Before, o.After = encodeSpec(before), encodeSpec(after)
			o.Effect = effectOf(o.Before, o.After)
			out.size += o.size()
		}
		out.Objects = append(out.Objects, o)
	}
	if len(out.Objects) == 0 && c.Confirm == nil { // a confirmation is recorded even if no object changed
		return nil
	}
	j.describeInherited(t, out)
	if c.UndoOnFailure {
		out.Judgment = &Judgment{Index: index, State: JudgmentWatching}
	}
	out.Summary = summarize(out.Note, out.Objects)
	out.measure()
	if out.size > j.maxBytes {
		out.truncate()
	}
	return out
}

// eventChange returns the history entry for a TypeEvent command. Events must not change anything else in the view,
// because older nodes skip them.
func eventChange(c Command, res Result) *Change {
	out := &Change{Index: res.Index, At: c.At, Actor: c.Actor, Note: c.Note, Summary: c.Event, Objects: []ObjectChange{}}
	out.measure()
	return out
}

func specOrNil(o Object) Spec {
	if o == nil {
		return nil
	}
	return EffectiveSpec(o)
}

func encodeSpec(s Spec) json.RawMessage {
	if s == nil {
		return nil
	}
	b, err := json.Marshal(s)
	if err != nil { // specs are plain structs, so Marshal cannot fail
		return json.RawMessage(`{}`)
	}
	return b
}

// measure sets c.size to the entry's approximate size in bytes.
func (c *Change) measure() {
	const fixed = 256
	c.size = fixed + len(c.Actor) + len(c.RequestID) + len(c.Note) + len(c.Summary)
	for _, o := range c.Objects {
		c.size += o.size()
	}
}

func (o ObjectChange) size() int { return 64 + len(o.ID) + len(o.Before) + len(o.After) }

// truncate drops the objects' contents and keeps at most maxTruncated of their ids.
func (c *Change) truncate() {
	c.Truncated = true
	c.Objects = slices.Clone(c.Objects[:min(len(c.Objects), maxTruncated)])
	for i := range c.Objects {
		c.Objects[i].Before, c.Objects[i].After = nil, nil
	}
	c.measure()
}

func (c *Change) large() bool { return c.size > maxHistoryBytes }

// Names returns c or, if c is large, a copy that lists all objects without their Before and After.
func (c *Change) Names() *Change {
	if !c.large() {
		return c
	}
	n := *c
	n.Objects = slices.Clone(c.Objects)
	for i := range n.Objects {
		n.Objects[i].Before, n.Objects[i].After = nil, nil
	}
	return &n
}

// weight returns the number of bytes that c counts toward maxHistoryBytes.
func (c *Change) weight() int {
	if c.large() {
		return 0
	}
	return c.size
}

// Brief returns c, or a truncated copy if c is large.
func (c *Change) Brief() *Change {
	if !c.large() {
		return c
	}
	b := *c
	b.truncate()
	return &b
}

// truncateLargeChange truncates the previous large change, because only the newest is kept in full.
func (v *View) truncateLargeChange() {
	c, ok := v.Change(v.largeChange)
	if !ok || !c.large() {
		return
	}
	b := c.Brief()
	v.history.Set(nil, b.Index, b)
	v.historySize += b.weight()
}

// summarize returns a one-line summary of a change. Apply stores the summary in the history, so its wording is part of
// the stored format.
func summarize(note string, objects []ObjectChange) string {
	const most = 3
	s := ""
	for i, o := range objects {
		if i == most {
			s += fmt.Sprintf(" and %d more", len(objects)-most)
			break
		}
		if i > 0 {
			s += ", "
		}
		s += fmt.Sprintf("%s %s %s", o.Effect, o.Kind, o.ID)
		if len(objects) > 1 {
			continue
		}
		if fields := o.Fields(); len(fields) > 0 {
			s += ": " + summarizeFields(fields)
		}
	}
	switch {
	case note == "":
		return s
	case s == "":
		return note
	}
	return note + ": " + s
}

func summarizeFields(fields []string) string {
	const most = 5
	s := ""
	for i, f := range fields {
		if i == most {
			return fmt.Sprintf("%s and %d more", s, len(fields)-most)
		}
		if i > 0 {
			s += ", "
		}
		s += f[1:]
	}
	return s
}

// record adds an entry to the history, and drops the oldest entries if the history exceeds its limits.
func (v *View) record(batch *btree.Batch, c *Change) {
	if c == nil {
		return
	}
	if old, ok := v.Change(c.Index); ok {
		v.historySize -= old.weight()
	}
	if c.large() {
		v.truncateLargeChange()
		v.largeChange = c.Index
	}
	v.history.Set(batch, c.Index, c)
	v.historySize += c.weight()
	if c.onlyBlocks() {
		v.limitBlockChanges(batch)
	}
	for v.history.Len() > maxHistory || v.historySize > maxHistoryBytes && v.history.Len() > 0 {
		at, oldest := v.history.Min()
		v.history.Delete(batch, at)
		v.historySize -= oldest.weight()
		v.historyBase = max(v.historyBase, oldest.Index)
	}
}

// canonicalize restores the compact JSON and the size of an entry that was read from a snapshot.
func (c *Change) canonicalize() error {
	for i := range c.Objects {
		for _, raw := range []*json.RawMessage{&c.Objects[i].Before, &c.Objects[i].After} {
			if *raw == nil {
				continue
			}
			b, err := json.Marshal(*raw)
			if err != nil {
				return err
			}
			*raw = b
		}
	}
	c.measure()
	return nil
}
