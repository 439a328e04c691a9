package state

import (
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"slices"
)

// A log entry must be small enough to be written and replicated quickly. Larger commands, such as the restore of a
// large backup, are split into parts. Every node buffers the parts and applies the whole command atomically at the
// index of the last part.
const (
	// MaxEntry is the size in bytes above which an encoded command should be split into parts.
	MaxEntry = 1 << 20

	partSize    = 640 << 10 // compressed bytes per part; base64 adds a third
	partLevel   = 7         // the lowest level of gzip that also shrinks base64
	maxIncoming = 64 << 20  // limit on the buffered compressed bytes of incomplete commands
	maxUnpacked = 160 << 20 // limit on the uncompressed size of a command
)

// TypePart is the type of a command that carries one part of a larger command.
const TypePart CommandType = 7

// Part is a piece of an encoded, gzip-compressed command.
type Part struct {
	Whole    string `json:"whole"`    // SHA-256 of the concatenated pieces
	Position int    `json:"position"` // zero-based
	Total    int    `json:"total"`
	Piece    []byte `json:"piece"`
	// Fingerprint is the fingerprint of the whole command, and is set only on the last part. It lets a retry of that
	// part find the cached result after the other parts have been discarded.
	Fingerprint string `json:"fingerprint,omitempty"`

	needs uint8 // minimum command protocol version of the reassembled command
}

func (p *Part) last() bool { return p.Position == p.Total-1 }

// Split divides the command c, whose encoding is b, into TypePart commands. They must be applied in order. The result
// of the last part is the result of c.
func Split(c Command, b []byte) ([]Command, error) { return split(c, b, partSize) }

func split(c Command, b []byte, size int) ([]Command, error) {
	var buf bytes.Buffer
	zip, err := gzip.NewWriterLevel(&buf, partLevel)
	if err != nil {
		return nil, err
	}
	if _, err := zip.Write(b); err != nil {
		return nil, err
	}
	if err := zip.Close(); err != nil {
		return nil, err
	}
	if buf.Len() > maxIncoming || len(b) > maxUnpacked {
		return nil, fmt.Errorf("%w: %d bytes (%d compressed); the limit is %d bytes (%d compressed)", ErrTooLarge, len(b), buf.Len(), maxUnpacked, maxIncoming)
	}
	sum := sha256.Sum256(buf.Bytes())
	pieces := slices.Collect(slices.Chunk(buf.Bytes(), size))
	out := make([]Command, len(pieces))
	for i, piece := range pieces {
		out[i] = Command{Type: TypePart, Actor: c.Actor, At: c.At, Part: &Part{
			Whole: hex.EncodeToString(sum[:]), Position: i, Total: len(pieces), Piece: piece, needs: Requires(b),
		}}
	}
	end := &out[len(out)-1]
	end.RequestID, end.Part.Fingerprint = c.RequestID, fingerprintOf(c)
	return out, nil
}

// incoming holds the parts of a command that have been received so far, in order.
type incoming struct {
	whole string
	parts []*Part
	size  int
}

// holdPart buffers a part. It reports false if an earlier part is missing. If the buffer is full, the oldest incomplete
// commands are discarded.
func (v *View) holdPart(p *Part) bool {
	var in incoming
	rest := slices.Clone(v.incoming)
	if i := slices.IndexFunc(rest, func(in incoming) bool { return in.whole == p.Whole }); i >= 0 {
		in = rest[i]
		rest = slices.Delete(rest, i, i+1)
	}
	if p.Position < len(in.parts) {
		return true // a duplicate of a buffered part
	}
	if p.Position > len(in.parts) {
		return false
	}
	in = incoming{whole: p.Whole, parts: append(slices.Clip(in.parts), p), size: in.size + len(p.Piece)}
	rest = append(rest, in)
	for total := v.incomingSize() + len(p.Piece); total > maxIncoming && len(rest) > 0; rest = rest[1:] {
		total -= rest[0].size
	}
	v.incoming = rest
	return true
}

func (v *View) incomingSize() int {
	n := 0
	for _, in := range v.incoming {
		n += in.size
	}
	return n
}

// takeParts removes the buffered parts of a command and returns them.
func (v *View) takeParts(whole string) []*Part {
	i := slices.IndexFunc(v.incoming, func(in incoming) bool { return in.whole == whole })
	if i < 0 {
		return nil
	}
	parts := v.incoming[i].parts
	v.incoming = slices.Delete(slices.Clone(v.incoming), i, i+1)
	return parts
}

// applyPart buffers a part or, if it is the last part, applies the whole command.
func applyPart(v *View, index, term uint64, c Command) (*View, Result) {
	next := *v
	next.Index, next.Term = index, term
	refuse := func(code Code, format string, args ...any) (*View, Result) {
		return &next, Result{Index: index, Refusal: &Refusal{Code: code, Op: noOp, Message: fmt.Sprintf(format, args...)}}
	}
	p := c.Part
	switch {
	case p == nil || p.Position < 0 || p.Position >= p.Total || len(p.Piece) == 0:
		return refuse(CodeInvalid, "there is no part in this command")
	case !p.last():
		if !next.holdPart(p) {
			return refuse(CodeIncomplete, "part %d of %d came without those before it", p.Position+1, p.Total)
		}
		return &next, Result{Index: index}
	}
	parts := next.takeParts(p.Whole)
	if again, res, ok := replayResult(&next, index, term, c.RequestID, p.Fingerprint); ok {
		return again, res
	}
	if len(parts) != p.Total-1 {
		return refuse(CodeIncomplete, "%d of %d parts are missing", p.Total-1-len(parts), p.Total)
	}
	whole, err := joinParts(append(parts[:len(parts):len(parts)], p))
	if err != nil {
		return refuse(CodeInvalid, "the parts do not make a command: %v", err)
	}
	if whole.Type != TypeTxn && whole.Type != TypeRestore {
		return refuse(CodeInvalid, "a command of type %d does not come in parts", whole.Type)
	}
	return new(Sequence).apply(&next, index, term, whole, maxLargeChange)
}

// Preview returns the view and the history entry that a command would produce, without committing it. The entry is nil
// if nothing would change. It may be as large as the entry of a command that was split into parts.
func Preview(v *View, c Command) (*View, *Change, *Refusal) {
	next, res := new(Sequence).apply(v, v.Index+1, v.Term, c, maxLargeChange)
	if res.Refusal != nil {
		return nil, nil, res.Refusal
	}
	ch, _ := next.Change(next.Index)
	return next, ch, nil
}

// joinParts reassembles and decodes a command.
func joinParts(parts []*Part) (Command, error) {
	sum, pieces := sha256.New(), make([]io.Reader, len(parts))
	for i, p := range parts {
		sum.Write(p.Piece)
		pieces[i] = bytes.NewReader(p.Piece)
	}
	if got := hex.EncodeToString(sum.Sum(nil)); got != parts[0].Whole {
		return Command{}, fmt.Errorf("%w: checksum %s, want %s", ErrCorrupt, got, parts[0].Whole)
	}
	zip, err := gzip.NewReader(io.MultiReader(pieces...))
	if err != nil {
		return Command{}, err
	}
	b, err := io.ReadAll(io.LimitReader(zip, maxUnpacked+1))
	if err != nil {
		return Command{}, err
	}
	if len(b) > maxUnpacked {
		return Command{}, ErrTooLarge
	}
	return Decode(b)
}
