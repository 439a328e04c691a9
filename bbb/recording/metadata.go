package recording

import (
	"bytes"
	"cmp"
	"encoding/xml"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/bbb/ids"
	"github.com/lbnode/lbnode/state"
)

// MaxMetadata is the maximum size of a metadata.xml, in bytes.
const MaxMetadata = 1 << 20

// maxKept is the size of the largest metadata.xml that is stored verbatim in the index.
const maxKept = 64 << 10

// ErrMetadata means that a document is not a valid BigBlueButton metadata.xml.
var ErrMetadata = errors.New("not a valid BigBlueButton metadata.xml")

// metadata is the part of a metadata.xml that the index needs.
type metadata struct {
	XMLName      xml.Name `xml:"recording"`
	ID           string   `xml:"id"`
	State        string   `xml:"state"`
	Published    string   `xml:"published"`
	Start        string   `xml:"start_time"`
	End          string   `xml:"end_time"`
	Participants string   `xml:"participants"`
	Meeting      struct {
		ID       string `xml:"id,attr"`
		External string `xml:"externalId,attr"`
		Name     string `xml:"name,attr"`
	} `xml:"meeting"`
	Meta struct {
		All []struct {
			XMLName xml.Name
			Text    string `xml:",chardata"`
		} `xml:",any"`
	} `xml:"meta"`
	Playback []playback `xml:"playback"`
}

type playback struct {
	Format     string `xml:"format"`
	Link       string `xml:"link"`
	Processing string `xml:"processing_time"`
	Duration   string `xml:"duration"` // milliseconds
	Size       string `xml:"size"`
	Images     []struct {
		URL    string `xml:",chardata"`
		Alt    string `xml:"alt,attr"`
		Width  string `xml:"width,attr"`
		Height string `xml:"height,attr"`
	} `xml:"extensions>preview>images>image"`
}

// maxPreview limits the number of thumbnails per format.
const maxPreview = 16

// Parse parses a metadata.xml. The returned recording has no tenant yet, and its MeetingID is the server-side ID.
func Parse(doc []byte) (state.Recording, error) {
	var r state.Recording
	if len(doc) > MaxMetadata {
		return r, fmt.Errorf("%w: it has more than %d bytes", ErrMetadata, MaxMetadata)
	}
	var m metadata
	d := xml.NewDecoder(bytes.NewReader(doc))
	d.Strict = true
	if err := d.Decode(&m); err != nil {
		return r, fmt.Errorf("%w: %w", ErrMetadata, err)
	}
	r.ID = strings.TrimSpace(m.ID)
	if msg := state.CheckRecordingID(r.ID); msg != "" {
		return r, fmt.Errorf("%w: the id %s", ErrMetadata, msg)
	}
	r.Metadata = map[string]string{}
	for _, e := range m.Meta.All {
		r.Metadata[e.XMLName.Local] = strings.TrimSpace(e.Text)
	}
	r.InternalMeetingID = m.Meeting.ID
	r.MeetingID = firstOf(r.Metadata["meetingId"], m.Meeting.External, m.Meeting.ID, r.ID)
	r.Name = firstOf(r.Metadata["meetingName"], m.Meeting.Name)
	r.Start, r.End = millis(m.Start), millis(m.End)
	r.Participants = int(number(m.Participants))
	r.Visibility = state.VisibilityOf(r.Metadata)
	r.Published = (m.State == "" || m.State == "published") && m.Published != "false" // metadata.xml records whether the recording was unpublished or deleted
	for _, p := range m.Playback {
		f, err := p.format()
		if err != nil {
			return r, err
		}
		r.Formats = append(r.Formats, f)
	}
	if len(doc) <= maxKept {
		r.XML = string(doc)
	}
	return r, nil
}

// metadataKey returns the key in metadata that matches name case-insensitively, or name if there is none. BigBlueButton
// preserves the case of stored keys, such as meetingName, but lowercases the keys in API calls.
func metadataKey(metadata map[string]string, name string) string {
	if _, ok := metadata[name]; ok {
		return name
	}
	found := ""
	for k := range metadata {
		if strings.EqualFold(k, name) && (found == "" || k < found) {
			found = k
		}
	}
	return cmp.Or(found, name)
}

// IsBreakout reports whether r is a recording of a breakout room.
func IsBreakout(r *state.Recording) bool {
	return r.Metadata[metadataKey(r.Metadata, "isBreakout")] == "true"
}

func (p playback) format() (state.RecordingFormat, error) {
	f := state.RecordingFormat{
		Type: strings.TrimSpace(p.Format), URL: strings.TrimSpace(p.Link), Processing: number(p.Processing),
		Length: int(number(p.Duration) / 60_000), Size: number(p.Size),
	}
	if msg := state.CheckFormat(f.Type); msg != "" {
		return f, fmt.Errorf("%w: the format %s", ErrMetadata, msg)
	}
	for _, i := range p.Images[:min(len(p.Images), maxPreview)] {
		f.Preview = append(f.Preview, state.Image{URL: strings.TrimSpace(i.URL), Alt: i.Alt, Width: int(number(i.Width)), Height: int(number(i.Height))})
	}
	return f, nil
}

func firstOf(s ...string) string {
	for _, v := range s {
		if v = strings.TrimSpace(v); v != "" {
			return v
		}
	}
	return ""
}

// number parses a non-negative integer. It returns 0 for invalid or out-of-range input.
func number(s string) int64 {
	n, err := strconv.ParseInt(strings.TrimSpace(s), 10, 64)
	if err != nil || n < 0 || n > 1<<50 {
		return 0
	}
	return n
}

func millis(s string) time.Time {
	if n := number(s); n > 0 {
		return time.UnixMilli(n).UTC()
	}
	return time.Time{}
}

// ErrNoTenant means that a recording's tenant cannot be determined.
var ErrNoTenant = errors.New("cannot determine which frontend the recording belongs to")

// Owner returns a recording's frontend and the tenant's meeting ID. It tries the explicit arguments, the rewritten
// meeting ID, the metadata and the meeting's reservation, in that order.
func Owner(v *state.View, r state.Recording, key, meetingID string) (frontend, meeting string, _ error) {
	meeting = r.MeetingID
	encodedKey, own, rewritten := ids.Decode(r.MeetingID)
	if rewritten {
		meeting = own
	}
	if meetingID != "" {
		meeting = meetingID
	}
	for _, k := range []string{key, encodedKey, r.Metadata[ids.MetaFrontend]} {
		if k == "" {
			continue
		}
		if f, ok := byKey(v, k); ok {
			return f.ID, meeting, nil
		}
		if k == key {
			return "", "", fmt.Errorf("%w: there is no frontend with key %q", ErrNoTenant, key)
		}
	}
	if m, ok := v.MeetingByInternal(firstOf(r.InternalMeetingID, r.ID)); ok {
		return m.Frontend, firstOf(meetingID, m.ID), nil
	}
	return "", "", ErrNoTenant
}

func byKey(v *state.View, key string) (*state.Frontend, bool) {
	for f := range v.Frontends() {
		if f.Key == key {
			return f, true
		}
	}
	return v.Frontend(key)
}
