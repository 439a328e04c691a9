package recording

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"time"

	"github.com/lbnode/lbnode/bbb/sign"
	"github.com/lbnode/lbnode/state"
)

// Recording uploads and imports are signed like BigBlueButton API calls, with these call names in the checksum.
const (
	UploadCall = "uploadRecording"
	ImportCall = "importRecording"
)

// Limits on uploads.
const (
	maxFiles     = 50_000
	maxExpires   = 24 * time.Hour // how far in the future the expires parameter may be
	metadataName = "metadata.xml"
)

// errUpload is an upload error whose status and text are sent to the client.
type errUpload struct {
	status int
	text   string
}

func (e errUpload) Error() string { return e.text }

func badUpload(format string, args ...any) error {
	return errUpload{http.StatusBadRequest, fmt.Sprintf(format, args...)}
}

// upload stores a tar archive of /var/bigbluebutton/published/FORMAT/ID. The query must contain recordID, format,
// expires (Unix time) and a checksum made with the server's secret.
func (s *Service) upload(r *http.Request) (state.Recording, error) {
	v := s.cfg.Store.View()
	p, err := s.verifyUpload(r, UploadCall)
	if err != nil {
		return state.Recording{}, err
	}
	id, format := p.Get("recordID"), p.Get("format")
	if msg := state.CheckRecordingID(id); msg != "" {
		return state.Recording{}, badUpload("recordID %s", msg)
	}
	if msg := state.CheckFormat(format); msg != "" {
		return state.Recording{}, badUpload("format %s", msg)
	}
	up, err := s.cfg.Files.Begin(r.Context(), id, format)
	if err != nil {
		return state.Recording{}, err
	}
	defer s.closeUpload(up)
	got, err := unpack(r.Context(), http.MaxBytesReader(nil, r.Body, s.cfg.MaxUpload), up)
	if err != nil {
		return state.Recording{}, err
	}
	rec, err := Parse(got.metadata)
	if err != nil {
		return rec, badUpload("%s: %s", metadataName, err)
	}
	if rec.ID != id {
		return rec, badUpload("%s belongs to recording %q, not %q", metadataName, rec.ID, id)
	}
	if got.written.Unix() <= 0 { // the archive has no timestamps, so treat the files as new
		got.written = s.cfg.Now()
	}
	f, _ := rec.Format(format)
	f.Type, f.URL, f.Files, f.Bytes = format, "", got.files, got.bytes
	if !s.cfg.Files.Shared() {
		f.Node = s.cfg.NodeID
	}
	rec.Formats = []state.RecordingFormat{f}
	if rec, err = s.assignOwner(v, rec, ImportOptions{FrontendKey: p.Get("frontendKey"), MeetingID: p.Get("meetingID")}, got.written); err != nil {
		return rec, err
	}
	if err := s.store(r.Context(), up, rec); err != nil {
		return rec, err
	}
	s.RemoveDeleted(r.Context()) // it must see the recording before anyone deletes it, and watchers skip views
	return rec, nil
}

// store puts the files of an upload in place and adds its recording to the index.
func (s *Service) store(ctx context.Context, up Upload, rec state.Recording) error {
	s.storing.RLock()
	defer s.storing.RUnlock()
	if err := up.Commit(ctx); err != nil {
		return err
	}
	return s.put(ctx, rec)
}

func (s *Service) closeUpload(up Upload) {
	if err := up.Close(); err != nil {
		s.cfg.Log.Warn("cannot remove the temporary files of an upload", "error", err)
	}
}

// verifyUpload checks that a request is signed with a server's secret and has not expired.
func (s *Service) verifyUpload(r *http.Request, call string) (sign.Params, error) {
	v := s.cfg.Store.View()
	secrets := s.cfg.Former.Accepted(v, s.cfg.Now()) // previous secrets are accepted too: a deleted server may still upload recordings
	p, _, err := sign.Check(sign.Request{Call: call, Query: r.URL.RawQuery}, secrets)
	if err != nil {
		return nil, errUpload{http.StatusUnauthorized, "the checksum does not match any server's secret"}
	}
	expires, err := strconv.ParseInt(p.Get("expires"), 10, 64)
	now := s.cfg.Now()
	if at := time.Unix(expires, 0); err != nil || now.After(at) || at.After(now.Add(maxExpires)) {
		return nil, errUpload{http.StatusUnauthorized, "expires must be a Unix timestamp (in seconds) within the next 24 hours"}
	}
	return p, nil
}

// receive imports the metadata.xml of an externally hosted recording from the request body. The request is signed like
// an upload.
func (s *Service) receive(r *http.Request) (state.Recording, error) {
	p, err := s.verifyUpload(r, ImportCall)
	if err != nil {
		return state.Recording{}, err
	}
	doc, err := io.ReadAll(http.MaxBytesReader(nil, r.Body, MaxMetadata))
	if err != nil {
		return state.Recording{}, uploadError(err)
	}
	rec, err := s.ImportXML(r.Context(), doc, ImportOptions{FrontendKey: p.Get("frontendKey"), MeetingID: p.Get("meetingID")})
	if errors.Is(err, ErrMetadata) {
		err = badUpload("%s", err)
	}
	return rec, err
}

// unpacked summarizes an extracted archive.
type unpacked struct {
	files    int
	bytes    int64
	metadata []byte
	written  time.Time // when the server wrote the metadata
}

// unpack stores the regular files of a tar archive. It fails on links, devices and unsafe names.
func unpack(ctx context.Context, r io.Reader, up Upload) (unpacked, error) {
	var got unpacked
	archive := tar.NewReader(r)
	for {
		h, err := archive.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			return got, uploadError(err)
		}
		if h.Typeflag == tar.TypeDir {
			continue
		}
		name, err := CheckName(h.Name)
		switch {
		case h.Typeflag != tar.TypeReg:
			return got, badUpload("%.80q is not a regular file", h.Name)
		case err != nil:
			return got, badUpload("%s", err)
		case got.files >= maxFiles:
			return got, badUpload("there are more than %d files", maxFiles)
		}
		var body io.Reader = archive
		if name == metadataName {
			if got.metadata, err = io.ReadAll(io.LimitReader(archive, MaxMetadata+1)); err != nil {
				return got, uploadError(err)
			}
			if len(got.metadata) > MaxMetadata {
				return got, badUpload("%s has more than %d bytes", metadataName, MaxMetadata)
			}
			got.written = h.ModTime
			body = bytes.NewReader(got.metadata)
		}
		if err := up.Put(ctx, name, body, h.Size); err != nil {
			return got, uploadError(err)
		}
		got.files++
		got.bytes += h.Size
	}
	if got.metadata == nil {
		return got, badUpload("the archive has no %s; create it with tar -C /var/bigbluebutton/published/FORMAT/ID -c .", metadataName)
	}
	return got, nil
}

// uploadError converts errors caused by the client to errUpload and returns other errors unchanged.
func uploadError(err error) error {
	var large *http.MaxBytesError
	switch {
	case errors.As(err, &large):
		return errUpload{http.StatusRequestEntityTooLarge, fmt.Sprintf("the archive is larger than %d bytes", large.Limit)}
	case errors.Is(err, tar.ErrHeader), errors.Is(err, io.ErrUnexpectedEOF):
		return badUpload("the tar archive is invalid or truncated")
	}
	return err
}
