package backup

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
	"iter"
	"strings"

	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

type writer struct {
	w   *bufio.Writer
	sum hash.Hash
}

func newWriter(w io.Writer) *writer {
	return &writer{w: bufio.NewWriterSize(w, 64<<10), sum: sha256.New()}
}

func (w *writer) line(v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	b = append(b, '\n')
	w.sum.Write(b)
	_, err = w.w.Write(b)
	return err
}

// records is what a backup holds in addition to the objects.
type records struct {
	deployed []state.Deployed
	settled  state.SettledGuards
}

// Write writes a backup of v to w. The caller sets Lbnode, Time, Node, OpenKey, OmitDeployed and Reader in h; Write sets the other fields.
func Write(w io.Writer, h Header, v *state.View, keyring *seal.Keyring) error {
	protocol := max(v.SpecsProtocol(), userinfoProtocol(v))
	var more records
	if protocol >= state.SettledProtocol { // otherwise, they alone would keep older nodes from restoring the backup
		more.settled = v.SettledGuards()
	}
	if !h.OmitDeployed {
		more.deployed = v.DeployedPools()
	}
	if len(more.deployed) > 0 {
		protocol = max(protocol, state.DeployedProtocol)
	}
	h.setVersion(protocol)
	h.ClusterID, h.FormerIDs, h.Index, h.Term, h.ConfigGen = v.ClusterID, v.FormerIDs, v.Index, v.Term, v.ConfigGen
	h.SealedWith, h.Time = keyring.KeyID(), h.Time.UTC()
	if Wraps(v, h.Reader) {
		h.setVersion(h.Reader)
		if h.Reader >= state.DeployedProtocol {
			return write(w, h, records{deployed: more.deployed}, wrappedSpecs(v, records{settled: more.settled}, h.Reader, keyring))
		}
		return write(w, h, records{}, wrappedSpecs(v, more, h.Reader, keyring))
	}
	return write(w, h, more, func(yield func(state.Spec, error) bool) {
		for s := range v.Specs() {
			if !yield(sealSpec(s, keyring)) {
				return
			}
		}
	})
}

// setVersion selects the oldest file format that can represent objects of the given protocol.
func (h *Header) setVersion(protocol uint8) {
	h.Format, h.Version, h.Protocol = format, versionFirstRelease, 0
	if protocol > state.FirstProtocol {
		h.Version, h.Protocol = version, protocol
	}
}

// WriteOpened writes the backup with its secrets decrypted by keyring, for restoring into a cluster with a different
// key. The output must only be sent to the admin API, like any other secret that an operator sets.
func (b *Backup) WriteOpened(w io.Writer, keyring *seal.Keyring) error {
	if b.Newer != nil {
		return b.Newer
	}
	h := b.Header
	h.SealedWith, h.OpenKey = "", false
	return write(w, h, records{b.Deployed, b.Settled}, func(yield func(state.Spec, error) bool) {
		for _, s := range b.sealed {
			if !yield(b.openSpec(s, keyring)) {
				return
			}
		}
	})
}

func write(w io.Writer, h Header, more records, specs iter.Seq2[state.Spec, error]) error {
	out := newWriter(w)
	err := out.line(h)
	n := 0
	for s, serr := range specs {
		if err == nil {
			err = serr
		}
		if err == nil {
			err = out.line(line{Kind: s.Kind(), Spec: s})
		}
		if err != nil {
			break
		}
		n++
	}
	if err == nil && len(more.settled) > 0 {
		err = out.line(line{Settled: more.settled})
		n++
	}
	for _, d := range more.deployed {
		if err == nil {
			err = out.line(line{Deployed: &d})
		}
		n++
	}
	if err == nil {
		err = out.line(line{End: &trailer{Objects: n, SHA256: hex.EncodeToString(out.sum.Sum(nil))}})
	}
	if err == nil {
		err = out.w.Flush()
	}
	if err != nil {
		return fmt.Errorf("write backup: %w", err)
	}
	return nil
}

// sealSpec returns a copy of s with all secrets encrypted.
func sealSpec(s state.Spec, keyring *seal.Keyring) (state.Spec, error) {
	copied, secrets := withSecrets(s)
	for _, secret := range secrets {
		if *secret.text == "" || secret.inState {
			continue
		}
		text, err := keyring.Seal(secret.purpose, []byte(*secret.text))
		if err != nil {
			return nil, err
		}
		*secret.text = text
	}
	return copied, sealUserinfo(copied, keyring)
}

// reader reads a backup line by line and tracks its position for error messages.
type reader struct {
	in   *bufio.Scanner
	sum  hash.Hash
	n    int // number of lines consumed
	size int64
}

func newReader(in io.Reader) *reader {
	r := &reader{in: bufio.NewScanner(io.LimitReader(in, MaxSize+1)), sum: sha256.New()}
	r.in.Buffer(make([]byte, 0, 64<<10), maxLine)
	r.in.Split(wholeLines)
	return r
}

func (r *reader) damaged(f string, args ...any) error {
	return fmt.Errorf("%w: line %d (byte offset %d): %s", ErrDamaged, r.n+1, r.size, fmt.Sprintf(f, args...))
}

// next returns the next line, including its newline.
func (r *reader) next() ([]byte, error) {
	if !r.in.Scan() {
		if err := r.in.Err(); err != nil {
			return nil, r.damaged("%s", err)
		}
		return nil, r.damaged("the file is truncated")
	}
	b := r.in.Bytes()
	if len(b) == 0 || b[len(b)-1] != '\n' {
		return nil, r.damaged("the file is truncated in the middle of this line")
	}
	return b, nil
}

// consume adds a verified line to the checksum and advances the position.
func (r *reader) consume(b []byte) {
	r.sum.Write(b)
	r.n++
	r.size += int64(len(b))
}

// wholeLines is like bufio.ScanLines but keeps the newline, so that a truncated last line can be detected.
func wholeLines(data []byte, atEOF bool) (advance int, token []byte, err error) {
	if i := bytes.IndexByte(data, '\n'); i >= 0 {
		return i + 1, data[:i+1], nil
	}
	if atEOF && len(data) > 0 {
		return len(data), data, nil
	}
	return 0, nil, nil
}

// Read reads a backup and verifies its structure, its checksum and each object. It does not need the cluster key.
func Read(in io.Reader) (*Backup, error) {
	r, b := newReader(in), &Backup{counts: map[state.Kind]int{}}
	if err := r.header(&b.Header); err != nil {
		return nil, err
	}
	seen := map[string]bool{}
	for {
		raw, err := r.next()
		if err != nil {
			return nil, err
		}
		var l struct {
			Kind     state.Kind          `json:"kind"`
			Spec     json.RawMessage     `json:"spec"`
			Deployed *state.Deployed     `json:"deployed"`
			Settled  state.SettledGuards `json:"settled"`
			End      *trailer            `json:"end"`
		}
		if err := decodeStrict(raw, &l); err != nil {
			return nil, r.damaged("%s", err)
		}
		if l.End != nil {
			return b, r.end(b, raw, *l.End)
		}
		if l.Settled != nil {
			b.Settled = l.Settled
			b.objects++
			r.consume(raw)
			continue
		}
		if l.Deployed != nil {
			b.Deployed = append(b.Deployed, *l.Deployed)
			b.objects++
			r.consume(raw)
			continue
		}
		s, err := b.object(l.Kind, l.Spec)
		if err != nil {
			return nil, r.damaged("%s", err)
		}
		name := string(l.Kind) + "/" + s.ObjectID()
		if seen[name] {
			return nil, r.damaged("%s appears twice", name)
		}
		seen[name] = true
		b.counts[listedKind(s)]++
		b.sealed, b.objects = append(b.sealed, s), b.objects+1
		r.consume(raw)
	}
}

// Verify is like [Read], but accepts a backup from a newer version if its checksum is correct. See [Backup.Newer].
func Verify(file io.ReaderAt) (*Backup, error) {
	b, newer := Read(io.NewSectionReader(file, 0, MaxSize+1))
	if !errors.Is(newer, ErrNewer) {
		return b, newer
	}
	b, err := readNewer(io.NewSectionReader(file, 0, MaxSize+1))
	if err != nil {
		return nil, err
	}
	b.Newer = newer
	return b, nil
}

// readNewer verifies the checksum of a backup for which Read has returned ErrNewer. It does not decode the objects.
func readNewer(in io.Reader) (*Backup, error) {
	r, b := newReader(in), &Backup{counts: map[state.Kind]int{}}
	for {
		raw, err := r.next()
		if err != nil {
			return nil, err
		}
		var l struct {
			Kind state.Kind `json:"kind"`
			End  *trailer   `json:"end"`
		}
		if r.n == 0 {
			err = json.Unmarshal(raw, &b.Header)
		} else {
			err = json.Unmarshal(raw, &l)
		}
		if err != nil {
			return nil, r.damaged("%s", err)
		}
		if l.End != nil {
			b.objects = r.n - 1
			return b, r.end(b, raw, *l.End)
		}
		if l.Kind != "" {
			b.counts[l.Kind]++
		}
		r.consume(raw)
	}
}

func (r *reader) header(h *Header) error {
	raw, err := r.next()
	if err != nil {
		return err
	}
	if err := json.Unmarshal(raw, h); err != nil || h.Format != format {
		return r.damaged("the file does not start with a backup header")
	}
	if h.Version > version {
		return fmt.Errorf("%w: the backup has format %d from lbnode %s, but this version reads up to format %d; upgrade first", ErrNewer, h.Version, h.Lbnode, version)
	}
	if h.Protocol > state.CommandProtocol {
		return newerProtocol(h.Lbnode, h.Protocol)
	}
	if err := decodeStrict(raw, h); err != nil || h.Version < 1 || h.ClusterID == "" && h.Index > 0 {
		return r.damaged("invalid header: version %d, cluster id %q, %v", h.Version, h.ClusterID, err)
	}
	r.consume(raw)
	return nil
}

func newerProtocol(lbnode string, protocol uint8) error {
	return fmt.Errorf("%w: the backup from lbnode %s requires command protocol %d, but this version supports up to %d; upgrade first",
		ErrNewer, lbnode, protocol, state.CommandProtocol)
}

// end verifies the trailer and checks that nothing follows it. The checksum cannot cover the trailer itself, so the
// line must match Write's output exactly.
func (r *reader) end(b *Backup, raw []byte, e trailer) error {
	b.SHA256 = hex.EncodeToString(r.sum.Sum(nil))
	want, err := json.Marshal(line{End: &trailer{Objects: b.objects, SHA256: b.SHA256}})
	switch {
	case err != nil:
		return err
	case e.Objects != b.objects:
		return r.damaged("the file has %d objects, but its trailer lists %d", b.objects, e.Objects)
	case !bytes.Equal(raw, append(want, '\n')):
		return r.damaged("the checksum is %s, but the trailer has %.80s: the file was modified", b.SHA256, e.SHA256)
	}
	r.consume(raw)
	b.Size = r.size
	if r.in.Scan() {
		return r.damaged("unexpected data after the trailer")
	}
	if err := r.in.Err(); err != nil {
		return r.damaged("%s", err)
	}
	return nil
}

// object decodes one object and validates everything except its encrypted secrets. The result is not normalized,
// because that could alter a ciphertext. [Backup.Open] normalizes and validates it after decryption.
func (b *Backup) object(k state.Kind, raw json.RawMessage) (state.Spec, error) {
	s, err := decodeObject(k, raw)
	if err != nil {
		return nil, err
	}
	if _, isWrapper := wrappedText(s); isWrapper && b.SealedWith == "" {
		return s, nil
	}
	check, secrets := withSecrets(s)
	for _, secret := range secrets {
		if *secret.text == "" || b.SealedWith == "" && !secret.inState {
			continue
		}
		if !secret.inState && !seal.Is(*secret.text) {
			return nil, fmt.Errorf("%s %q: %s is not encrypted", k, s.ObjectID(), secret.pointer)
		}
		*secret.text = placeholder(secret.pointer)
	}
	check.Normalize()
	if err := validate(check); err != nil {
		return nil, err
	}
	s.SetID(check.ObjectID())
	return s, nil
}

func decodeObject(k state.Kind, raw json.RawMessage) (state.Spec, error) {
	s := state.NewSavedSpec(k, raw)
	if s == nil {
		return nil, fmt.Errorf("unknown kind %q; the backup may be from a newer lbnode", k)
	}
	if err := strictjson.Check(raw, strictjson.Options{MaxEntries: state.MaxEntries}); err != nil {
		return nil, fmt.Errorf("%s: %w", k, err)
	}
	if err := decodeStrict(raw, s); err != nil {
		return nil, fmt.Errorf("%s: %w", k, err)
	}
	return s, nil
}

// placeholder returns a dummy value that passes validation for the secret field at the given JSON Pointer. It stands in
// for the encrypted value.
func placeholder(pointer string) string {
	switch pointer {
	case "/hash":
		return strings.Repeat("0", sha256.Size*2)
	case "/auth":
		return "" // an empty value is valid, because accounts may omit their credential hashes
	}
	return "sealed"
}

// validate returns the first validation error of a normalized object.
func validate(s state.Spec) error {
	if errs := s.Validate(); len(errs) > 0 {
		return fmt.Errorf("%s %q: %s %s", s.Kind(), s.ObjectID(), errs[0].Pointer, errs[0].Message)
	}
	return nil
}

// decodeStrict decodes exactly one JSON value and rejects unknown fields.
func decodeStrict(raw []byte, v any) error {
	d := json.NewDecoder(bytes.NewReader(raw))
	d.DisallowUnknownFields()
	if err := d.Decode(v); err != nil {
		return err
	}
	if rest, err := io.ReadAll(io.MultiReader(d.Buffered())); err != nil || len(bytes.TrimSpace(rest)) > 0 {
		return fmt.Errorf("unexpected data after the JSON value")
	}
	return nil
}
