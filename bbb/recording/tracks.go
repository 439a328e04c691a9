package recording

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/lbnode/lbnode/bbb/public"
	"github.com/lbnode/lbnode/bbb/sign"
	"github.com/lbnode/lbnode/state"
)

// A text track (subtitles or captions) that a tenant uploads is stored as an extra playback format of the recording,
// named track.KIND.LANG, so it can be stored and replaced like any other format. As in uploaded recordings,
// captions.json lists the track and caption_LANG.vtt holds its text.
const (
	trackType    = "track."
	captionsFile = "captions.json"
	maxCaptions  = 64 << 10
	maxTrack     = 8 << 20
)

// IsTrack reports whether a recording format is a tenant's text track rather than a playable format.
func IsTrack(format string) bool { return strings.HasPrefix(format, trackType) }

// caption is an entry of captions.json.
type caption struct {
	Locale     string `json:"locale"`
	LocaleName string `json:"localeName"`
	Kind       string `json:"kind,omitempty"` // empty means "captions"
}

// track is a text track in a getRecordingTextTracks response.
type track struct {
	Href   string `json:"href"`
	Kind   string `json:"kind"`
	Label  string `json:"label"`
	Lang   string `json:"lang"`
	Source string `json:"source"`
}

// serveTracks handles the text track calls, which respond with JSON instead of XML.
func (s *Service) serveTracks(w http.ResponseWriter, r *http.Request, f *state.Frontend, call string, p sign.Params) {
	out := map[string]any{"returncode": "FAILED", "messageKey": "noRecordings", "message": "No recording found"}
	rec, ok := s.cfg.Store.View().Recording(p.Get("recordID"))
	switch {
	case p.Get("recordID") == "":
		out["messageKey"], out["message"] = "missingParameter", "param recordID is missing"
	case !ok || rec.Frontend != f.ID:
	case call == "putRecordingTextTrack":
		out = map[string]any{"returncode": "SUCCESS", "messageKey": "upload_text_track_success", "message": "Text track uploaded successfully", "recordId": rec.ID}
		var no refusal
		if err := s.addTrack(r, rec, p); errors.As(err, &no) {
			out = map[string]any{"returncode": "FAILED", "messageKey": no.key, "message": no.message, "recordId": rec.ID}
		} else if err != nil {
			s.cfg.Log.Warn("cannot store a text track", "recording", rec.ID, "frontend", f.ID, "error", err)
			out = map[string]any{"returncode": "FAILED", "messageKey": "upload_text_track_failed", "message": "Text track upload failed.", "recordId": rec.ID}
		}
	default:
		out = map[string]any{"returncode": "SUCCESS", "tracks": s.tracks(r, rec)}
	}
	w.Header().Set("Content-Type", "application/json;charset=utf-8")
	_ = json.NewEncoder(w).Encode(map[string]any{"response": out})
}

func (s *Service) tracks(r *http.Request, rec *state.Recording) []track {
	out := []track{}
	for _, format := range rec.Formats {
		file, err := s.open(r.Context(), rec, format.Type, captionsFile)
		if err != nil {
			continue
		}
		b, err := io.ReadAll(io.LimitReader(file, maxCaptions))
		_ = file.Close()
		var captions []caption
		if err != nil || json.Unmarshal(b, &captions) != nil {
			continue
		}
		for _, c := range captions {
			if c.Kind == "" {
				c.Kind = "captions"
			}
			href := public.Base(s.cfg.Store.View(), r) + Path + "play/" + rec.ID + "/" + format.Type + "/" + url.PathEscape(vttName(c.Locale))
			out = append(out, track{Href: href, Kind: c.Kind, Label: c.LocaleName, Lang: c.Locale, Source: "upload"})
		}
	}
	return out
}

func vttName(lang string) string { return "caption_" + lang + ".vtt" }

var language = regexp.MustCompile(`^[A-Za-z]{2,8}([-_][A-Za-z0-9]{1,8}){0,3}$`) //nolint:gochecknoglobals // compiled once, never changed

// addTrack validates and stores a text track uploaded in a multipart form.
func (s *Service) addTrack(r *http.Request, rec *state.Recording, p sign.Params) error {
	c := caption{Locale: p.Get("lang"), LocaleName: p.Get("label"), Kind: p.Get("kind")}
	if c.LocaleName == "" {
		c.LocaleName = c.Locale
	}
	switch {
	case c.Kind != "subtitles" && c.Kind != "captions":
		return refusal{"invalidKind", "Invalid kind parameter, expected=subtitles|captions"}
	case !language.MatchString(c.Locale):
		return refusal{"invalidLang", "Malformed lang param, expected a language tag such as en or pt-BR"}
	case len(c.LocaleName) > 256:
		return refusal{"invalidLabel", "The label is too long."}
	}
	r.Body = http.MaxBytesReader(nil, r.Body, maxTrack)
	file, _, err := r.FormFile("file")
	if err != nil {
		return refusal{"empty_uploaded_text_track", "Empty uploaded text track: send it in the \"file\" field of a multipart form, up to 8 MiB."}
	}
	defer r.MultipartForm.RemoveAll()
	text, err := io.ReadAll(file)
	if err != nil {
		return err
	}
	vtt, ok := webVTT(text)
	if !ok {
		return refusal{"invalidTextTrack", "The text track must be WebVTT or SubRip."}
	}
	return s.storeTrack(r.Context(), rec, c, vtt)
}

func (s *Service) storeTrack(ctx context.Context, rec *state.Recording, c caption, vtt []byte) error {
	index, err := json.Marshal([]caption{c})
	if err != nil {
		return err
	}
	format := state.RecordingFormat{Type: trackType + c.Kind + "." + c.Locale, Files: 2, Bytes: int64(len(index) + len(vtt))}
	if !s.cfg.Files.Shared() {
		format.Node = s.cfg.NodeID
	}
	up, err := s.cfg.Files.Begin(ctx, rec.ID, format.Type)
	if err != nil {
		return err
	}
	defer s.closeUpload(up)
	err = errors.Join(up.Put(ctx, captionsFile, bytes.NewReader(index), int64(len(index))), up.Put(ctx, vttName(c.Locale), bytes.NewReader(vtt), int64(len(vtt))))
	if err == nil {
		err = up.Commit(ctx)
	}
	if err != nil {
		return err
	}
	now, ok := s.cfg.Store.View().Recording(rec.ID) // the recording may have changed during the upload
	if !ok {
		return refusal{"noRecordings", "No recording found"}
	}
	next := *now
	next.Formats = []state.RecordingFormat{format}
	return s.put(ctx, next)
}

var subRipTime = regexp.MustCompile(`(?m)^(\d{2,}:\d\d:\d\d),(\d{3}) --> (\d{2,}:\d\d:\d\d),(\d{3})`) //nolint:gochecknoglobals // compiled once, never changed

// webVTT converts a WebVTT or SubRip track to WebVTT. The formats differ only in the header and the timestamp syntax.
// ok is false for any other input.
func webVTT(text []byte) (vtt []byte, ok bool) {
	text = bytes.ReplaceAll(bytes.TrimPrefix(text, []byte("\xef\xbb\xbf")), []byte("\r\n"), []byte("\n"))
	if rest, is := bytes.CutPrefix(text, []byte("WEBVTT")); is && (len(rest) == 0 || strings.ContainsRune(" \t\n", rune(rest[0]))) {
		return text, true
	}
	if !subRipTime.Match(text) {
		return nil, false
	}
	return append([]byte("WEBVTT\n\n"), subRipTime.ReplaceAll(text, []byte("$1.$2 --> $3.$4"))...), true
}
