package state

import (
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/internal/btree"
)

// Limits of the recording index.
const (
	maxRecordingXML    = 64 << 10
	maxRecordingBytes  = 160 << 10 // per recording
	maxRecordingsBytes = 512 << 20 // for the whole index
	maxRecordings      = 100_000
	maxRecordingID     = 128
	maxFormats         = 16
)

// Recording is an entry in the recording index. It holds the owner, the visibility and the data that getRecordings
// returns. The media files are stored separately.
type Recording struct {
	ID                string `json:"id"`
	Frontend          string `json:"frontend"`
	MeetingID         string `json:"meeting_id"` // the meeting id that the tenant uses
	InternalMeetingID string `json:"internal_meeting_id,omitempty"`
	Name              string `json:"name,omitempty"`

	Published  bool   `json:"published"`
	Visibility string `json:"visibility"` // one of [Visibilities]; applies only while Published is true

	Start        time.Time         `json:"start"`
	End          time.Time         `json:"end"`
	Participants int               `json:"participants,omitzero"`
	Metadata     map[string]string `json:"metadata,omitempty"` // keys are lowercase
	Formats      []RecordingFormat `json:"formats,omitempty"`  // sorted by type

	XML   string    `json:"xml,omitempty"` // the original XML element
	At    time.Time `json:"at"`            // time of the first import
	Index uint64    `json:"index"`         // log index of the last change
}

// RecordingFormat is one playback format of a recording.
type RecordingFormat struct {
	Type       string  `json:"type"`                // such as "presentation" or "video"
	URL        string  `json:"url,omitempty"`       // imported playback URL; empty if the cluster stores the files
	Node       string  `json:"node,omitempty"`      // node that stores the files; empty if they are on shared storage or there are none
	Files      int     `json:"files,omitzero"`      // number of files that the cluster stores
	Bytes      int64   `json:"bytes,omitzero"`      // total size of the stored files
	Length     int     `json:"length,omitzero"`     // duration in minutes, as reported by BigBlueButton
	Size       int64   `json:"size,omitzero"`       // size in bytes, as reported by BigBlueButton
	Processing int64   `json:"processing,omitzero"` // processing time in milliseconds
	Preview    []Image `json:"preview,omitempty"`
}

// Image is a thumbnail.
type Image struct {
	URL    string `json:"url"`
	Alt    string `json:"alt,omitempty"`
	Width  int    `json:"width,omitzero"`
	Height int    `json:"height,omitzero"`
}

// Effective returns the recording's visibility, taking Published into account.
func (r *Recording) Effective() string {
	if !r.Published {
		return VisibilityUnpublished
	}
	return r.Visibility
}

// Protected reports whether playback requires a link issued by the cluster.
func (r *Recording) Protected() bool {
	return r.Visibility == VisibilityProtected || r.Visibility == VisibilityPublicProtected
}

// Listed reports whether the tenant's application lists the recording publicly.
func (r *Recording) Listed() bool {
	return r.Visibility == VisibilityPublic || r.Visibility == VisibilityPublicProtected
}

// The metadata keys that b3scale and Greenlight use for a recording's visibility.
const (
	MetaProtect = "protect"
	MetaListed  = "gl-listed"
)

// VisibilityOf returns the visibility of a published recording with the given metadata.
func VisibilityOf(metadata map[string]string) string {
	switch listed, protected := metadata[MetaListed] == "true", metadata[MetaProtect] == "true"; {
	case listed && protected:
		return VisibilityPublicProtected
	case listed:
		return VisibilityPublic
	case protected:
		return VisibilityProtected
	}
	return VisibilityPublished
}

// Format returns the playback format of the given type.
func (r *Recording) Format(kind string) (RecordingFormat, bool) {
	for _, f := range r.Formats {
		if f.Type == kind {
			return f, true
		}
	}
	return RecordingFormat{}, false
}

func (r *Recording) size() int {
	n := len(r.ID) + len(r.Frontend) + len(r.MeetingID) + len(r.InternalMeetingID) + len(r.Name) + len(r.XML)
	for k, v := range r.Metadata {
		n += len(k) + len(v)
	}
	for _, f := range r.Formats {
		n += len(f.Type) + len(f.URL) + len(f.Node)
		for _, i := range f.Preview {
			n += len(i.URL) + len(i.Alt)
		}
	}
	return n
}

// Check returns a description of why the recording is invalid, or "" if it is valid.
func (r *Recording) Check() string {
	switch {
	case CheckRecordingID(r.ID) != "":
		return "id " + CheckRecordingID(r.ID)
	case CheckID(r.Frontend) != "":
		return "frontend " + CheckID(r.Frontend)
	case checkMeetingID(r.MeetingID) != "":
		return "meeting_id " + checkMeetingID(r.MeetingID)
	case !contains(Visibilities(), r.Visibility):
		return fmt.Sprintf("visibility must be one of %s, got %q", strings.Join(Visibilities(), ", "), r.Visibility)
	case len(r.XML) > maxRecordingXML:
		return fmt.Sprintf("xml must have at most %d bytes, got %d", maxRecordingXML, len(r.XML))
	case len(r.Metadata) > maxParams:
		return fmt.Sprintf("metadata must have at most %d entries, got %d", maxParams, len(r.Metadata))
	case len(r.Formats) > maxFormats:
		return fmt.Sprintf("formats must be at most %d, got %d", maxFormats, len(r.Formats))
	case r.size() > maxRecordingBytes:
		return fmt.Sprintf("size must be at most %d bytes, got %d", maxRecordingBytes, r.size())
	}
	for _, f := range r.Formats {
		if msg := CheckFormat(f.Type); msg != "" {
			return "format " + msg
		}
	}
	return ""
}

// CheckRecordingID returns a description of why id is not a valid recording id, or "". Recording ids appear in file
// paths and URLs.
func CheckRecordingID(id string) string {
	if id == "" || len(id) > maxRecordingID || !isPathWord(id) {
		return fmt.Sprintf("must be 1 to %d of a-z, A-Z, 0-9, '-', '_' and '.', and begin with a letter or digit", maxRecordingID)
	}
	return ""
}

// CheckFormat returns a description of why kind is not a valid format type, or "". Format types appear in file paths
// and URLs.
func CheckFormat(kind string) string {
	if kind == "" || len(kind) > maxRef || !isPathWord(kind) {
		return fmt.Sprintf("%q must be 1 to %d of a-z, A-Z, 0-9, '-', '_' and '.', and begin with a letter or digit", kind, maxRef)
	}
	return ""
}

func isPathWord(s string) bool {
	for i, r := range s {
		word := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9'
		if !word && (i == 0 || !strings.ContainsRune("-_.", r)) {
			return false
		}
	}
	return true
}

// PutRecordings imports recordings. An existing recording keeps its owner and visibility, and the new formats are
// merged into it.
type PutRecordings struct {
	Recordings []Recording `json:"recordings"`
}

// PatchRecordings updates recordings. It skips recordings that do not exist or belong to another tenant.
type PatchRecordings struct {
	IDs        []string          `json:"ids"`
	Frontend   string            `json:"frontend,omitempty"` // required owner; empty matches any tenant
	Published  *bool             `json:"published,omitempty"`
	Visibility string            `json:"visibility,omitempty"` // empty leaves the visibility unchanged
	Metadata   map[string]string `json:"metadata,omitempty"`   // merged into the existing metadata; an empty value deletes the key
}

// DeleteRecordings removes recordings from the index, selecting them like [PatchRecordings]. Each node then deletes
// their files.
type DeleteRecordings struct {
	IDs      []string `json:"ids"`
	Frontend string   `json:"frontend,omitempty"`
}

// recordingTree is the recording index.
type recordingTree struct {
	byID     btree.Map[string, *Recording]
	byTenant btree.Map[string, *Recording] // keyed by frontend and recording id, separated by NUL
	bytes    int
}

func (t *recordingTree) put(r *Recording) {
	t.remove(r.ID)
	t.byID.Set(nil, r.ID, r)
	t.byTenant.Set(nil, r.Frontend+"\x00"+r.ID, r)
	t.bytes += r.size()
}

func (t *recordingTree) remove(id string) {
	old, ok := t.byID.Get(id)
	if !ok {
		return
	}
	t.byID.Delete(nil, id)
	t.byTenant.Delete(nil, old.Frontend+"\x00"+id)
	t.bytes -= old.size()
}

// Recording returns a recording by id.
func (v *View) Recording(id string) (*Recording, bool) { return v.bbb.recordings.byID.Get(id) }

// Recordings yields all recordings in id order.
func (v *View) Recordings() iter.Seq[*Recording] { return prefixed(v.bbb.recordings.byID, "") }

// RecordingsOf yields a tenant's recordings whose ids start with prefix, in id order.
func (v *View) RecordingsOf(frontend, prefix string) iter.Seq[*Recording] {
	return prefixed(v.bbb.recordings.byTenant, frontend+"\x00"+prefix)
}

// LenRecordings returns the number of recordings.
func (v *View) LenRecordings() int { return v.bbb.recordings.byID.Len() }

// DeletedRecordings returns the sorted ids of the recordings that old has and v lacks. Its cost is proportional to the
// number of changes.
func (v *View) DeletedRecordings(old *View) []string {
	return slices.DeleteFunc(btree.Diff(old.bbb.recordings.byID, v.bbb.recordings.byID), func(id string) bool {
		_, ok := v.Recording(id)
		return ok
	})
}

func (a *applier) putRecordings(op *PutRecordings) (BBBResult, *Refusal) {
	t := &a.t.v.bbb.recordings
	res := BBBResult{Won: true}
	for _, in := range op.Recordings {
		next := in
		next.At, next.Index = a.at, a.index
		old, known := t.byID.Get(in.ID)
		if known {
			if old.Frontend != in.Frontend {
				return BBBResult{}, &Refusal{Code: CodeExists, Message: fmt.Sprintf("recording %q belongs to another frontend", in.ID)}
			}
			next.At, next.Published, next.Visibility = old.At, old.Published, old.Visibility
			next.Formats = mergeFormats(old.Formats, in.Formats)
			if in.XML == "" {
				next.XML = old.XML
			}
		} else {
			next.Formats = mergeFormats(nil, in.Formats)
		}
		if msg := next.Check(); msg != "" {
			return BBBResult{}, &Refusal{Code: CodeInvalid, Message: "the recording's " + msg}
		}
		if a.t.get(KindFrontend, in.Frontend) == nil {
			return BBBResult{}, &Refusal{Code: CodeNotFound, Message: fmt.Sprintf("there is no frontend %q", in.Frontend)}
		}
		if !known && t.byID.Len() >= maxRecordings || t.bytes+next.size() > maxRecordingsBytes {
			return BBBResult{}, &Refusal{Code: CodeQuota, Message: fmt.Sprintf("the index of recordings is full: %d, %d bytes", t.byID.Len(), t.bytes)}
		}
		t.put(&next)
		res.Recordings = append(res.Recordings, next.ID)
	}
	res.Count = len(res.Recordings)
	return res, nil
}

// mergeFormats merges new playback formats into old, replacing formats of the same type. If a new format has no files,
// it keeps the file information of the format that it replaces.
func mergeFormats(old, in []RecordingFormat) []RecordingFormat {
	byType := map[string]RecordingFormat{}
	for _, f := range old {
		byType[f.Type] = f
	}
	for _, f := range in {
		if was, ok := byType[f.Type]; ok {
			if f.Files == 0 {
				f.Node, f.Files, f.Bytes = was.Node, was.Files, was.Bytes
			}
			if f.URL == "" && f.Length == 0 && f.Preview == nil { // only files were uploaded, so keep the old metadata
				f.URL, f.Length, f.Size, f.Processing, f.Preview = was.URL, was.Length, was.Size, was.Processing, was.Preview
			}
		}
		byType[f.Type] = f
	}
	return slices.SortedFunc(maps.Values(byType), func(a, b RecordingFormat) int { return strings.Compare(a.Type, b.Type) })
}

// findRecordings returns the recordings with the given ids that belong to frontend, or to any tenant if frontend is
// empty.
func (a *applier) findRecordings(ids []string, frontend string) []*Recording {
	var out []*Recording
	for _, id := range ids {
		if r, ok := a.t.v.Recording(id); ok && (frontend == "" || r.Frontend == frontend) {
			out = append(out, r)
		}
	}
	return out
}

func (a *applier) patchRecordings(op *PatchRecordings) (BBBResult, *Refusal) {
	res := BBBResult{Won: true}
	for _, r := range a.findRecordings(op.IDs, op.Frontend) {
		next := *r
		if op.Published != nil {
			next.Published = *op.Published
			if next.Published && next.Visibility == VisibilityUnpublished {
				next.Visibility = VisibilityPublished
			}
		}
		if op.Visibility != "" {
			next.Visibility, next.Published = op.Visibility, op.Visibility != VisibilityUnpublished
		}
		if len(op.Metadata) > 0 {
			next.Metadata = maps.Clone(r.Metadata)
			if next.Metadata == nil {
				next.Metadata = map[string]string{}
			}
			for k, v := range op.Metadata {
				if next.Metadata[k] = v; v == "" {
					delete(next.Metadata, k)
				}
			}
		}
		next.Index = a.index
		if msg := next.Check(); msg != "" {
			return BBBResult{}, &Refusal{Code: CodeInvalid, Message: "the recording's " + msg}
		}
		a.t.v.bbb.recordings.put(&next)
		res.Recordings = append(res.Recordings, r.ID)
	}
	res.Count = len(res.Recordings)
	return res, nil
}

func (a *applier) deleteRecordings(op *DeleteRecordings) BBBResult {
	res := BBBResult{Won: true}
	for _, r := range a.findRecordings(op.IDs, op.Frontend) {
		a.t.v.bbb.recordings.remove(r.ID)
		res.Recordings = append(res.Recordings, r.ID)
	}
	res.Count = len(res.Recordings)
	return res
}
