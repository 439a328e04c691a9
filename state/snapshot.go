package state

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"slices"
)

// Errors returned by ReadSnapshot.
var (
	// ErrSnapshot indicates that a snapshot is damaged or incomplete.
	ErrSnapshot = errors.New("damaged or incomplete lbnode snapshot")
	// ErrNewerSnapshot indicates that a newer version of lbnode wrote the snapshot, and this version cannot read all of
	// it.
	ErrNewerSnapshot = errors.New("written by a newer lbnode: upgrade this node")
)

// Snapshot versions. The first release reads nothing newer than version 2, so version 2 is written as long as the state
// uses no newer features. Version 3 records the required protocol in its header.
const (
	snapshotFormat       = "lbnode-snapshot"
	snapshotFirstRelease = 2
	snapshotVersion      = 3

	maxRecord       = 16 << 20
	maxChangeRecord = 2 * maxLargeChange
)

// snapshotHeader is the first line of a snapshot. A snapshot consists of JSON lines: the header; one record per object,
// cached result and history entry, in a fixed order; and a trailer with the record count and the SHA-256 of all
// preceding lines.
type snapshotHeader struct {
	Format    string `json:"format"`
	Version   int    `json:"version"`
	Index     uint64 `json:"index"`
	Term      uint64 `json:"term"`
	ClusterID string `json:"cluster_id"`
	ConfigGen uint64 `json:"config_gen"`
	StateGen  uint64 `json:"state_gen"`

	HistoryBase uint64   `json:"history_base"` // since version 2
	FormerIDs   []string `json:"former_cluster_ids,omitempty"`
	Protocol    uint8    `json:"protocol,omitzero"` // since version 3; see [View.Protocol]
}

type snapshotRecord struct {
	Kind   Kind            `json:"kind,omitempty"`
	Object json.RawMessage `json:"object,omitempty"`
	Result *cachedResult   `json:"result,omitempty"`
	Change *Change         `json:"change,omitempty"` // since version 2
	// Pending is present only while a change awaits confirmation. Versions that do not know this field reject the
	// snapshot.
	Pending *Pending `json:"pending,omitempty"`
	// The following records appear only in clusters that use BigBlueButton.
	Meeting *Meeting `json:"meeting,omitempty"`
	Stale   *Stale   `json:"stale,omitempty"`

	Hook      *Hook      `json:"hook,omitempty"`
	Callback  *Callback  `json:"callback,omitempty"`
	Recording *Recording `json:"recording,omitempty"`
	// Node appears only if the cluster tracks node status; see [View.NeedsNodes].
	Node *Node `json:"node,omitempty"`
	// Part appears only while a large command is partially received.
	Part *Part `json:"part,omitempty"`

	// The following records appear only in clusters that use sources.
	Writer *Writer `json:"writer,omitempty"`
	Group  *Group  `json:"group,omitempty"`

	End *snapshotEnd `json:"end,omitempty"`
}

type snapshotEnd struct {
	Records int    `json:"records"`
	SHA256  string `json:"sha256"`
}

type snapshotWriter struct {
	w   io.Writer
	sum hash.Hash
	n   int
	buf bytes.Buffer // the current line
	err error        // the first error encountered

	digest bool // omit refusal messages and the history, for Digest
}

func (s *snapshotWriter) line(v any) error {
	s.value(v)
	return s.end("")
}

// value appends the JSON encoding of v to the current line.
func (s *snapshotWriter) value(v any) {
	if s.err == nil {
		s.err = json.NewEncoder(&s.buf).Encode(v)
	}
	s.trim("\n")
}

// trim removes the suffix end from the current line.
func (s *snapshotWriter) trim(end string) {
	if s.err == nil {
		s.buf.Truncate(s.buf.Len() - len(end))
	}
}

func (s *snapshotWriter) flush() {
	s.sum.Write(s.buf.Bytes())
	if s.err == nil {
		_, s.err = s.w.Write(s.buf.Bytes())
	}
	s.buf.Reset()
}

// end appends text, finishes the line, and returns the first error encountered.
func (s *snapshotWriter) end(text string) error {
	s.buf.WriteString(text)
	s.buf.WriteByte('\n')
	s.flush()
	s.n++
	return s.err
}

// change writes a history entry. It produces the same output as s.line, but streams one object at a time, because an
// entry can have 100,000 objects. The objects' Before and After fields are already compact JSON and are copied as is.
func (s *snapshotWriter) change(c *Change) error {
	if len(c.Objects) == 0 {
		return s.line(snapshotRecord{Change: c})
	}
	head := *c
	head.Objects = []ObjectChange{}
	s.value(snapshotRecord{Change: &head})
	s.trim("]}}")
	for _, o := range c.Objects {
		s.flush()
		s.value(ObjectChange{Kind: o.Kind, ID: o.ID, Effect: o.Effect, Owned: o.Owned})
		s.trim("}")
		s.raw(`,"before":`, o.Before)
		s.raw(`,"after":`, o.After)
		if o.Inherited {
			s.buf.WriteString(`,"inherited":true`)
		}
		s.buf.WriteString("},")
	}
	s.trim(",")
	return s.end("]}}")
}

func (s *snapshotWriter) raw(name string, value []byte) {
	if len(value) > 0 {
		s.buf.WriteString(name)
		s.buf.Write(value)
	}
}

// WriteSnapshot writes a snapshot of v to w. Equal views produce identical bytes on every node.
func WriteSnapshot(w io.Writer, v *View) error {
	buf := bufio.NewWriterSize(w, 64<<10)
	s := &snapshotWriter{w: buf, sum: sha256.New()}
	if err := s.all(v); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	if err := buf.Flush(); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	return nil
}

func (s *snapshotWriter) all(v *View) error {
	if err := s.body(v); err != nil {
		return err
	}
	return s.line(snapshotRecord{End: &snapshotEnd{Records: s.n - 1, SHA256: hex.EncodeToString(s.sum.Sum(nil))}})
}

func (s *snapshotWriter) body(v *View) error {
	h := snapshotHeader{
		Format: snapshotFormat, Version: snapshotFirstRelease, Index: v.Index, Term: v.Term,
		ClusterID: v.ClusterID, ConfigGen: v.ConfigGen, StateGen: v.StateGen, HistoryBase: v.historyBase, FormerIDs: v.FormerIDs,
	}
	if p := v.Protocol(); p > FirstProtocol {
		h.Version, h.Protocol = snapshotVersion, p
	}
	if s.digest {
		h.HistoryBase = 0
	}
	if err := s.line(h); err != nil {
		return err
	}
	for _, k := range AllKinds() {
		for o := range v.All(k) {
			s.buf.WriteString(`{"kind":"` + string(k) + `","object":`)
			if r, ok := o.(*Route); ok && r.Site != "" {
				o = &Route{RouteSpec: r.short(), Stamp: r.Stamp, Settled: r.Settled}
			}
			s.value(o)
			if err := s.end("}"); err != nil {
				return err
			}
		}
	}
	for _, id := range v.byResult.Ascend(0) {
		if k, found := v.results.Get(id); found {
			if s.digest {
				k = k.withoutMessages()
			}
			if err := s.line(snapshotRecord{Result: k}); err != nil {
				return err
			}
		}
	}
	if err := s.history(v); err != nil {
		return err
	}
	for p := range v.Pendings() {
		if err := s.line(snapshotRecord{Pending: p}); err != nil {
			return err
		}
	}
	for _, n := range v.nodes {
		if err := s.line(snapshotRecord{Node: &n}); err != nil {
			return err
		}
	}
	for _, in := range v.incoming {
		for _, p := range in.parts {
			if err := s.line(snapshotRecord{Part: p}); err != nil {
				return err
			}
		}
	}
	if err := s.sources(v); err != nil {
		return err
	}
	return s.bbb(v)
}

func (s *snapshotWriter) history(v *View) error {
	if s.digest {
		return nil
	}
	for c := range v.ChangesAfter(0) {
		if err := s.change(c); err != nil {
			return err
		}
	}
	return nil
}

// Hash returns the SHA-256 of the view's snapshot. At a given index, it is equal on all nodes that run the same
// version.
func Hash(v *View) string { return (&snapshotWriter{w: io.Discard, sum: sha256.New()}).hash(v) }

// Digest returns a hash that is equal at a given index on all nodes, regardless of their version. It excludes refusal
// messages, whose wording may change, and the history, because older nodes skip some entries.
func Digest(v *View) string {
	return (&snapshotWriter{w: io.Discard, sum: sha256.New(), digest: true}).hash(v)
}

func (s *snapshotWriter) hash(v *View) string {
	if err := s.body(v); err != nil { // fails only if the view contains a type that JSON cannot encode
		return "error: " + err.Error()
	}
	return hex.EncodeToString(s.sum.Sum(nil))
}

// withoutMessages returns the cached result with the messages of its refusal removed.
func (k *cachedResult) withoutMessages() *cachedResult {
	if k.Result.Refusal == nil {
		return k
	}
	m, r := *k, *k.Result.Refusal
	r.Message, r.Errors = "", slices.Clone(r.Errors)
	for i := range r.Errors {
		r.Errors[i].Message = ""
	}
	m.Result.Refusal = &r
	return &m
}

// ReadSnapshot reads a snapshot written by this or any older version. For any other input, it returns an error that
// wraps [ErrSnapshot] or [ErrNewerSnapshot].
func ReadSnapshot(r io.Reader) (*View, error) { return readSnapshot(r, CommandProtocol) }

// readSnapshot is like ReadSnapshot, but takes the highest command protocol version to accept as an argument.
func readSnapshot(r io.Reader, understood uint8) (*View, error) {
	sc := bufio.NewScanner(r)
	sc.Buffer(make([]byte, 0, 64<<10), maxChangeRecord)
	sum := sha256.New()
	v := NewView()
	h, err := readHeader(sc, sum, understood)
	if err != nil {
		return nil, err
	}
	v.Index, v.Term, v.ClusterID, v.ConfigGen, v.StateGen = h.Index, h.Term, h.ClusterID, h.ConfigGen, h.StateGen
	v.historyBase, v.FormerIDs, v.protocol = h.HistoryBase, h.FormerIDs, h.Protocol
	if h.Version < 2 { // version 1 has no history
		v.historyBase = h.Index
	}
	t := v.txn()
	var newer error
	for n := 0; sc.Scan(); n++ {
		var rec snapshotRecord
		if err := json.Unmarshal(sc.Bytes(), &rec); err != nil {
			return nil, fmt.Errorf("%w: record %d: %w", ErrSnapshot, n+1, err)
		}
		if rec.End != nil {
			if got := hex.EncodeToString(sum.Sum(nil)); rec.End.Records != n || rec.End.SHA256 != got {
				return nil, fmt.Errorf("%w: %d records with checksum %s, want %d with %s", ErrSnapshot, n, got, rec.End.Records, rec.End.SHA256)
			}
			if newer != nil {
				return nil, newer
			}
			if err := t.resolveLoaded(); err != nil {
				return nil, fmt.Errorf("%w: %w", ErrSnapshot, err)
			}
			return t.commit(), nil
		}
		sum.Write(sc.Bytes())
		sum.Write([]byte{'\n'})
		if newer != nil { // keep reading, so that the checksum can rule out a damaged snapshot
			continue
		}
		if err := t.load(rec); errors.Is(err, ErrNewerSnapshot) {
			newer = fmt.Errorf("%w: record %d", err, n+1)
		} else if err != nil {
			return nil, fmt.Errorf("%w: record %d: %w", ErrSnapshot, n+1, err)
		}
	}
	if err := sc.Err(); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	return nil, fmt.Errorf("%w: unexpected end of file", ErrSnapshot)
}

func readHeader(sc *bufio.Scanner, sum hash.Hash, understood uint8) (snapshotHeader, error) {
	var h snapshotHeader
	if !sc.Scan() {
		return h, fmt.Errorf("%w: it is empty or unreadable", ErrSnapshot)
	}
	if err := json.Unmarshal(sc.Bytes(), &h); err != nil || h.Format != snapshotFormat {
		return h, fmt.Errorf("%w: it does not start with a header", ErrSnapshot)
	}
	switch {
	case h.Version < 1:
		return h, fmt.Errorf("%w: invalid version %d", ErrSnapshot, h.Version)
	case h.Version > snapshotVersion:
		return h, fmt.Errorf("%w (snapshot version %d, this lbnode reads up to %d)", ErrNewerSnapshot, h.Version, snapshotVersion)
	case h.Protocol > understood:
		return h, fmt.Errorf("%w (command protocol %d, this lbnode supports up to %d)", ErrNewerSnapshot, h.Protocol, understood)
	}
	sum.Write(sc.Bytes())
	sum.Write([]byte{'\n'})
	return h, nil
}

// load adds one snapshot record to the transaction, without normalizing it.
func (t *txn) load(rec snapshotRecord) error {
	if rec.Result != nil {
		t.v.cacheResult(t.batch, rec.Result.RequestID, rec.Result.Fingerprint, rec.Result.Result)
		return nil
	}
	if rec.Change != nil {
		if err := rec.Change.canonicalize(); err != nil {
			return err
		}
		t.v.record(t.batch, rec.Change)
		return nil
	}
	if rec.Pending != nil {
		return t.v.loadPending(rec.Pending)
	}
	if rec.Node != nil {
		return t.v.loadNode(rec.Node)
	}
	if rec.Writer != nil {
		t.v.writers.Set(t.batch, rec.Writer.key(), rec.Writer)
		return nil
	}
	if rec.Group != nil {
		t.putGroup(rec.Group)
		return nil
	}
	if rec.Part != nil {
		if !t.v.holdPart(rec.Part) {
			return fmt.Errorf("part %d of a command is out of order", rec.Part.Position)
		}
		return nil
	}
	if known, err := t.v.loadBBB(rec); known {
		return err
	}
	row, ok := rowOf(rec.Kind)
	if !ok {
		return fmt.Errorf("%w (unknown kind %q)", ErrNewerSnapshot, rec.Kind)
	}
	o := row.object()
	if err := json.Unmarshal(rec.Object, o); err != nil {
		return err
	}
	if msg := CheckID(o.ObjectID()); msg != "" {
		return fmt.Errorf("%s id %s", rec.Kind, msg)
	}
	t.put(o)
	return nil
}
