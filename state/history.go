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

// Bounds of the history: by position and size, so that every node forgets alike.
const (
	maxHistory      = 1000
	maxHistoryBytes = 8 << 20
	maxTruncated    = 1000 // objects that a change which is too large still names

	// maxLargeChange bounds a change that came in parts. Beside the others one such change is kept whole, the newest,
	// so that it can be undone.
	maxLargeChange = 96 << 20
)

// Change is one entry of the history: what one log entry changed of what operators say. Verdicts are none.
type Change struct {
	Index     uint64         `json:"index"`
	At        time.Time      `json:"at"`
	Actor     string         `json:"actor,omitempty"`
	RequestID string         `json:"request_id,omitempty"`
	Note      string         `json:"note,omitempty"` // as in [Command]
	Summary   string         `json:"summary"`
	Truncated bool           `json:"truncated,omitempty"` // too large: objects lack Before and After, and some may be missing
	Objects   []ObjectChange `json:"objects"`             // in the order of kind and id

	size int
}

// ObjectChange is what a change did to one object. Before and After are specs as JSON; nil = not there. They
// hold secrets.
type ObjectChange struct {
	Kind   Kind            `json:"kind"`
	ID     string          `json:"id"`
	Effect Effect          `json:"effect"`
	Before json.RawMessage `json:"before,omitempty"`
	After  json.RawMessage `json:"after,omitempty"`
}

// NoteSeparator stands in notes between what a change is part of and why somebody makes it.
const NoteSeparator = "\n"

// NoteOf is the note of a change: what it is part of, and why somebody makes it. Either may be "".
func NoteOf(part, why string) string {
	if why == "" {
		return part
	}
	return part + NoteSeparator + why
}

// Cause is what [NoteOf] has put together.
func (c *Change) Cause() (part, why string) {
	part, why, _ = strings.Cut(c.Note, NoteSeparator)
	return part, why
}

// Change returns the entry of the history at a log index.
func (v *View) Change(index uint64) (*Change, bool) {
	return v.history.Get(index)
}

// HistoryBase is the index after which the history is complete: changes up to it have been forgotten.
func (v *View) HistoryBase() uint64 { return v.historyBase }

// ChangesBefore goes through the history from the newest entry below an index; 0 = from the newest.
func (v *View) ChangesBefore(index uint64) iter.Seq[*Change] {
	return btree.Values(v.history.Descend(index - 1)) // 0 wraps around
}

// ChangesAfter goes through the history from the oldest entry above an index.
func (v *View) ChangesAfter(index uint64) iter.Seq[*Change] {
	if index == math.MaxUint64 {
		return func(func(*Change) bool) {}
	}
	return btree.Values(v.history.Ascend(index + 1))
}

// ResultOf returns what came of the command with a request id, as far as it is remembered.
func (v *View) ResultOf(requestID string) (Result, bool) {
	k, ok := v.results.Get(requestID)
	if !ok {
		return Result{}, false
	}
	return k.Result, true
}

// Compose puts changes that follow each other together: what they did as one. Objects that end as they began
// are left out; the others come in the order of kind and id. A truncated change cannot be put together.
func Compose(changes iter.Seq[*Change]) (objects []ObjectChange, truncated *Change) {
	all := map[ref]ObjectChange{}
	for c := range changes {
		if c.Truncated {
			return nil, c
		}
		for _, o := range c.Objects {
			if first, ok := all[ref{o.Kind, o.ID}]; ok {
				o.Before = first.Before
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

// ref names an object.
type ref struct {
	kind Kind
	id   string
}

func (r ref) compare(o ref) int {
	if r.kind != o.kind {
		return position(r.kind) - position(o.kind)
	}
	return strings.Compare(r.id, o.id)
}

// journal notes what a command touches.
type journal struct {
	most    int // bytes of a change that is kept whole
	seen    map[ref]bool
	touched []touched // documents are mostly in order, which is cheap to sort
}

// newJournal has room for so many objects.
func newJournal(most, objects int) journal {
	return journal{most: most, seen: make(map[ref]bool, objects), touched: make([]touched, 0, objects)}
}

type touched struct {
	ref
	before Object // nil = was not there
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

// change is what was touched and is different now, or nil.
func (j *journal) change(t *txn, index uint64, c Command) *Change {
	out := &Change{Index: index, At: c.At, Actor: c.Actor, RequestID: c.RequestID, Note: c.Note, Objects: make([]ObjectChange, 0, len(j.touched))}
	slices.SortFunc(j.touched, func(a, b touched) int { return a.compare(b.ref) })
	for _, r := range j.touched {
		before, after := specOrNil(r.before), specOrNil(t.get(r.kind, r.id))
		if reflect.DeepEqual(before, after) {
			continue
		}
		o := ObjectChange{Kind: r.kind, ID: r.id}
		if out.size <= j.most || len(out.Objects) < maxTruncated { // else it is only counted, and then cut off
			o.Before, o.After = encodeSpec(before), encodeSpec(after)
			o.Effect = effectOf(o.Before, o.After)
			out.size += o.size()
		}
		out.Objects = append(out.Objects, o)
	}
	if len(out.Objects) == 0 && c.Confirm == nil { // who confirmed a change is worth knowing
		return nil
	}
	out.Summary = summarize(out.Note, out.Objects)
	out.measure()
	if out.size > j.most {
		out.truncate()
	}
	return out
}

// happened is the entry for what changed no object. It must leave the view as it was otherwise: older nodes have none.
func happened(c Command, res Result) *Change {
	out := &Change{Index: res.Index, At: c.At, Actor: c.Actor, Note: c.Note, Summary: c.Event, Objects: []ObjectChange{}}
	out.measure()
	return out
}

func specOrNil(o Object) Spec {
	if o == nil {
		return nil
	}
	return o.Spec()
}

func encodeSpec(s Spec) json.RawMessage {
	if s == nil {
		return nil
	}
	b, err := json.Marshal(s)
	if err != nil { // specs are plain structs: nothing in them can fail
		return json.RawMessage(`{}`)
	}
	return b
}

// measure counts what an entry holds, in bytes.
func (c *Change) measure() {
	const fixed = 256
	c.size = fixed + len(c.Actor) + len(c.RequestID) + len(c.Note) + len(c.Summary)
	for _, o := range c.Objects {
		c.size += o.size()
	}
}

func (o ObjectChange) size() int { return 64 + len(o.ID) + len(o.Before) + len(o.After) }

// truncate keeps the names only.
func (c *Change) truncate() {
	c.Truncated = true
	c.Objects = slices.Clone(c.Objects[:min(len(c.Objects), maxTruncated)])
	for i := range c.Objects {
		c.Objects[i].Before, c.Objects[i].After = nil, nil
	}
	c.measure()
}

func (c *Change) large() bool { return c.size > maxHistoryBytes }

// Names is the change, or all objects of it without what they were and are if that is a lot.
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

// weight is what a change counts towards the bound of all.
func (c *Change) weight() int {
	if c.large() {
		return 0
	}
	return c.size
}

// Brief is the change, or only the names in it if it is large.
func (c *Change) Brief() *Change {
	if !c.large() {
		return c
	}
	b := *c
	b.truncate()
	return &b
}

// cutLarge leaves only the names in the large change that was kept whole so far.
func (v *View) cutLarge() {
	c, ok := v.Change(v.largeChange)
	if !ok || !c.large() {
		return
	}
	b := c.Brief()
	v.history.Set(nil, b.Index, b)
	v.historySize += b.weight()
}

// summarize says in a line what a change did.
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
			s += ": " + joinSome(fields)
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

func joinSome(fields []string) string {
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

// record adds an entry to the history, and forgets the oldest ones beyond the bounds.
func (v *View) record(batch *btree.Batch, c *Change) {
	if c == nil {
		return
	}
	if old, ok := v.Change(c.Index); ok {
		v.historySize -= old.weight()
	}
	if c.large() {
		v.cutLarge()
		v.largeChange = c.Index
	}
	v.history.Set(batch, c.Index, c)
	v.historySize += c.weight()
	for v.history.Len() > maxHistory || v.historySize > maxHistoryBytes && v.history.Len() > 0 {
		at, oldest := v.history.Min()
		v.history.Delete(batch, at)
		v.historySize -= oldest.weight()
		v.historyBase = max(v.historyBase, oldest.Index)
	}
}

// loaded makes an entry that was read the same as the one that was written.
func (c *Change) loaded() error {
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
