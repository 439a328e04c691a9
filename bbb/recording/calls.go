package recording

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/bbb/public"
	"github.com/lbnode/lbnode/bbb/sign"
	"github.com/lbnode/lbnode/bbb/xml"
	"github.com/lbnode/lbnode/state"
)

// Limits on recording API calls.
const (
	maxListed    = 100  // maximum value of the getRecordings limit parameter
	maxIDs       = 1000 // maximum number of IDs per call
	defaultLimit = -1   // getRecordings returns all recordings by default
)

// refusal is a BigBlueButton API error.
type refusal struct{ key, message string }

func (r refusal) Error() string { return r.message }

func missing(name string) error {
	return refusal{xml.KeyMissingRecordID, "You must specify one or more " + name + "."}
}

// Serve handles a tenant's recording API call. The caller must have verified the checksum.
func (s *Service) Serve(w http.ResponseWriter, r *http.Request, f *state.Frontend, call string, p sign.Params) {
	if call == "getRecordingTextTracks" || call == "putRecordingTextTrack" {
		s.serveTracks(w, r, f, call, p)
		return
	}
	body, err := s.answer(r, f, call, p)
	var no refusal
	var stored *state.Refusal
	switch {
	case errors.As(err, &no):
		body = xml.Failed(no.key, no.message)
	case errors.As(err, &stored):
		body = xml.Failed(xml.KeyValidation, "The change was rejected.")
	case err != nil:
		s.cfg.Log.Warn("recording API call failed", "call", call, "frontend", f.ID, "error", err)
		body = xml.Failed(xml.KeyInternal, "The change could not be made; try again.")
	}
	w.Header().Set("Content-Type", xml.ContentType)
	_, _ = w.Write(body)
}

func (s *Service) answer(r *http.Request, f *state.Frontend, call string, p sign.Params) ([]byte, error) {
	if call == "getRecordings" {
		return s.list(r, f, p)
	}
	ids := split(p.Get("recordID"))
	if len(ids) == 0 {
		return nil, missing("recordID")
	}
	v, behind := s.latestView(r.Context())
	for _, id := range ids[:min(len(ids), maxIDs)] { // reject the whole call if any ID is unknown
		if rec, ok := v.Recording(id); !ok || rec.Frontend != f.ID {
			return nil, refusal{xml.KeyNotFound, "We could not find recordings"}
		}
	}
	if len(ids) > maxIDs {
		return nil, refusal{xml.KeyValidation, fmt.Sprintf("At most %d recordings at a time.", maxIDs)}
	}
	switch call {
	case "publishRecordings":
		publish, err := strconv.ParseBool(p.Get("publish"))
		if err != nil {
			return nil, refusal{"missingParamPublish", "You must specify a publish value true or false."}
		}
		_, err = s.do(r.Context(), state.BBBOp{PatchRecordings: &state.PatchRecordings{IDs: ids, Frontend: f.ID, Published: &publish}})
		return xml.Answer(xml.Field{Name: "published", Text: strconv.FormatBool(publish)}), err
	case "updateRecordings":
		if behind != nil && p.Get("protect") != "" { // if this node lags, changing the protection could republish a hidden recording
			return nil, behind
		}
		return s.update(r, f, v, ids, p)
	case "deleteRecordings":
		if _, err := s.do(r.Context(), state.BBBOp{DeleteRecordings: &state.DeleteRecordings{IDs: ids, Frontend: f.ID}}); err != nil {
			return nil, err
		}
		if _, err := s.removeFiles(r.Context(), v, ids); err != nil { // the other nodes call RemoveDeleted
			s.cfg.Log.Warn("cannot remove the files of deleted recordings", "error", err)
		}
		return xml.Answer(xml.Field{Name: "deleted", Text: "true"}), nil
	}
	return nil, refusal{xml.KeyUnsupported, "This request is not supported."}
}

// update implements updateRecordings, which changes metadata and protection. It never publishes or unpublishes a
// recording.
func (s *Service) update(r *http.Request, f *state.Frontend, v *state.View, ids []string, p sign.Params) ([]byte, error) {
	metadata, protect := map[string]string{}, p.Get("protect")
	for _, param := range p {
		if name, ok := strings.CutPrefix(param.Name, "meta_"); ok {
			metadata[strings.ToLower(name)] = param.Value
		}
	}
	if len(metadata) == 0 && protect == "" {
		return nil, refusal{"missingParamMeta", "You must specify at least one meta parameter."}
	}
	_, err := s.do(r.Context(), changes(f.ID, v, ids, metadata, protect)...)
	return xml.Answer(xml.Field{Name: "updated", Text: "true"}), err
}

// changes returns the operations that set the recordings' metadata and protection. Existing metadata keys keep their
// case, and the protection is unchanged if the protect argument is empty. Identical patches are combined into one
// operation.
func changes(frontend string, v *state.View, ids []string, metadata map[string]string, protect string) []state.BBBOp {
	var ops []state.BBBOp
	add := func(id string, patch state.PatchRecordings) {
		same := func(op state.BBBOp) bool {
			p := op.PatchRecordings
			return p.Visibility == patch.Visibility && (p.Published == nil) == (patch.Published == nil) && maps.Equal(p.Metadata, patch.Metadata)
		}
		if i := slices.IndexFunc(ops, same); i >= 0 {
			ops[i].PatchRecordings.IDs = append(ops[i].PatchRecordings.IDs, id)
			return
		}
		patch.IDs, patch.Frontend = []string{id}, frontend
		ops = append(ops, state.BBBOp{PatchRecordings: &patch})
	}
	var hidden []string
	for _, id := range ids {
		rec, ok := v.Recording(id)
		if !ok {
			continue
		}
		patch := state.PatchRecordings{Metadata: map[string]string{}}
		for name, value := range metadata {
			patch.Metadata[metadataKey(rec.Metadata, name)] = value
		}
		if next := protection(rec.Visibility, protect); next != rec.Visibility {
			patch.Visibility = next
			if !rec.Published {
				hidden = append(hidden, id)
			}
		}
		add(id, patch)
	}
	for _, id := range hidden { // changing the visibility publishes a recording, so unpublish the hidden ones again
		add(id, state.PatchRecordings{Published: new(false)})
	}
	return ops
}

func split(s string) []string {
	var out []string
	for part := range strings.SplitSeq(s, ",") {
		if part = strings.TrimSpace(part); part != "" && !slices.Contains(out, part) {
			out = append(out, part)
		}
	}
	return out
}

// filter holds the parameters of a getRecordings call.
type filter struct {
	records, meetings, states []string
	meta                      map[string]string
	offset, limit             int
}

func parseFilter(p sign.Params) (filter, error) {
	f := filter{records: split(p.Get("recordID")), meetings: split(p.Get("meetingID")), states: split(p.Get("state")), meta: map[string]string{}, limit: defaultLimit}
	if len(f.records) > 0 { // recordID takes precedence over meetingID
		f.meetings = nil
	}
	if len(f.records)+len(f.meetings) > maxIDs {
		return f, refusal{xml.KeyValidation, fmt.Sprintf("You can specify at most %d recordings or meetings at a time.", maxIDs)}
	}
	for _, param := range p {
		if name, ok := strings.CutPrefix(param.Name, "meta_"); ok {
			f.meta[strings.ToLower(name)] = param.Value
		}
	}
	for _, n := range []struct {
		name     string
		min, max int
		to       *int
	}{{"offset", 0, 1 << 30, &f.offset}, {"limit", 1, maxListed, &f.limit}} {
		text, ok := p.Lookup(n.name)
		if !ok || text == "" {
			continue
		}
		v, err := strconv.Atoi(text)
		if err != nil || v < n.min || v > n.max {
			return f, refusal{xml.KeyValidation, fmt.Sprintf("%s must be a number from %d to %d.", n.name, n.min, n.max)}
		}
		*n.to = v
	}
	return f, nil
}

func (f filter) matches(r *state.Recording) bool {
	st := "published"
	if !r.Published {
		st = "unpublished"
	}
	if len(f.states) > 0 && !slices.Contains(f.states, "any") && !slices.Contains(f.states, st) {
		return false
	}
	if len(f.meetings) > 0 && !slices.Contains(f.meetings, r.MeetingID) {
		return false
	}
	if len(f.records) > 0 && !slices.ContainsFunc(f.records, func(id string) bool { return strings.HasPrefix(r.ID, id) }) {
		return false
	}
	for k, v := range f.meta {
		if m := Metadata(r); m[metadataKey(m, k)] != v {
			return false
		}
	}
	return true
}

func (s *Service) list(r *http.Request, f *state.Frontend, p sign.Params) ([]byte, error) {
	want, err := parseFilter(p)
	if err != nil {
		return nil, err
	}
	var found []*state.Recording
	for rec := range s.cfg.Store.View().RecordingsOf(f.ID, "") {
		if want.matches(rec) {
			found = append(found, rec)
		}
	}
	slices.SortStableFunc(found, func(a, b *state.Recording) int {
		return cmp.Or(b.Start.Compare(a.Start), strings.Compare(a.ID, b.ID))
	})
	total := len(found)
	found = found[min(want.offset, total):]
	if want.limit > 0 {
		found = found[:min(want.limit, len(found))]
	}
	if len(found) == 0 {
		return xml.Answer(xml.Field{Name: "recordings"}, xml.Field{Name: "messageKey", Text: xml.KeyNoRecordings}, xml.Field{Name: "message", Text: "There are no recordings for the meeting(s)."}), nil
	}
	var all bytes.Buffer
	base := public.Base(s.cfg.Store.View(), r)
	for _, rec := range found {
		s.element(&all, f, rec, base)
	}
	fields := []xml.Field{{Name: "recordings", Raw: all.Bytes()}}
	if want.limit > 0 || want.offset > 0 {
		fields = append(fields, xml.Field{Name: "pagination", Raw: fmt.Appendf(nil, "<pageable><offset>%d</offset><limit>%d</limit></pageable><totalElements>%d</totalElements>", want.offset, max(want.limit, 0), total)})
	}
	return xml.Answer(fields...), nil
}

// element writes a recording in BigBlueButton's XML format.
func (s *Service) element(b *bytes.Buffer, f *state.Frontend, r *state.Recording, base string) {
	text := func(name, value string) { fmt.Fprintf(b, "<%s>%s</%s>", name, xml.Escape(value), name) }
	b.WriteString("<recording>")
	text("recordID", r.ID)
	text("meetingID", r.MeetingID)
	text("internalMeetingID", r.InternalMeetingID)
	text("name", r.Name)
	text("isBreakout", strconv.FormatBool(IsBreakout(r)))
	text("published", strconv.FormatBool(r.Published))
	text("protected", strconv.FormatBool(r.Protected()))
	text("state", map[bool]string{true: "published", false: "unpublished"}[r.Published])
	text("startTime", strconv.FormatInt(r.Start.UnixMilli(), 10))
	text("endTime", strconv.FormatInt(r.End.UnixMilli(), 10))
	text("participants", strconv.Itoa(r.Participants))
	b.WriteString("<metadata>")
	metadata := Metadata(r)
	for _, k := range slices.Sorted(maps.Keys(metadata)) {
		if isXMLName(k) {
			text(k, metadata[k])
		}
	}
	b.WriteString("</metadata><playback>")
	for _, format := range r.Formats {
		if IsTrack(format.Type) {
			continue
		}
		b.WriteString("<format>")
		text("type", format.Type)
		text("url", s.playURL(f, r, format, base))
		text("processingTime", strconv.FormatInt(format.Processing, 10))
		text("length", strconv.Itoa(format.Length))
		text("size", strconv.FormatInt(max(format.Size, format.Bytes), 10))
		if images := preview(s.cfg.Store.View(), r, format, base); len(images) > 0 {
			b.WriteString("<preview><images>")
			for _, i := range images {
				fmt.Fprintf(b, `<image alt="%s" height="%d" width="%d">%s</image>`, xml.Escape(i.Alt), i.Height, i.Width, xml.Escape(i.URL))
			}
			b.WriteString("</images></preview>")
		}
		b.WriteString("</format>")
	}
	b.WriteString("</playback></recording>")
}

// isXMLName reports whether s is a valid XML element name.
func isXMLName(s string) bool {
	for i, r := range s {
		letter := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r == '_'
		if !letter && (i == 0 || (r < '0' || r > '9') && r != '-' && r != '.') {
			return false
		}
	}
	return s != ""
}
