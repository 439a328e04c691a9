package recording

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/lbnode/lbnode/bbb/former"
	"github.com/lbnode/lbnode/bbb/ids"
	"github.com/lbnode/lbnode/state"
)

// Path is the URL path prefix for recording uploads and playback.
const Path = "/bbb/-/recordings/"

// Store is the replicated state. Its methods may be called concurrently; only Do blocks.
type Store interface {
	View() *state.View
	Do(ctx context.Context, c state.Command) (state.Result, error)
}

// Remote opens files that are stored on another node.
type Remote interface {
	// Open returns an error that wraps fs.ErrNotExist if that node has no such file.
	Open(ctx context.Context, node, id, format, name string) (File, error)
}

// Config configures a Service. All fields are required except CatchUp and Former.
type Config struct {
	NodeID string
	Store  Store
	Files  Files
	Remote Remote
	Log    *slog.Logger
	Now    func() time.Time
	// MaxUpload is the maximum size of an uploaded archive, in bytes.
	MaxUpload int64
	// CatchUp blocks until Store has caught up with the leader. If it is nil, Store is assumed to be current.
	CatchUp func(ctx context.Context) error
	// Former provides the previous secrets of BigBlueButton servers, which remain valid for a while. If it is nil, a
	// previous secret is accepted only while it is in the change history.
	Former *former.Secrets
}

// Validate returns an error that lists every missing field.
func (c Config) Validate() error {
	var errs []error
	for _, f := range []struct {
		ok   bool
		name string
	}{{c.NodeID != "", "NodeID"}, {c.Store != nil, "Store"}, {c.Files != nil, "Files"}, {c.Remote != nil, "Remote"}, {c.Log != nil, "Log"}, {c.Now != nil, "Now"}, {c.MaxUpload > 0, "MaxUpload"}} {
		if !f.ok {
			errs = append(errs, fmt.Errorf("recording config: %s must be set", f.name))
		}
	}
	return errors.Join(errs...)
}

// Service handles recording API calls, uploads and playback. It is safe for concurrent use.
type Service struct {
	cfg Config

	// An upload holds a read lock on storing from when its files are in place until it is in the index.
	storing sync.RWMutex

	mu   sync.Mutex
	seen *state.View // the view at the last call of RemoveDeleted
}

// New returns a Service. It starts no goroutines.
func New(cfg Config) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.Former == nil {
		cfg.Former = &former.Secrets{}
	}
	return &Service{cfg: cfg}, nil
}

// ImportOptions overrides the owner given in a recording's metadata.
type ImportOptions struct {
	FrontendKey string
	MeetingID   string // the tenant's meeting ID
}

// ImportXML adds an externally hosted recording to the index. The error wraps ErrMetadata or ErrNoTenant, or comes from
// Store.
func (s *Service) ImportXML(ctx context.Context, doc []byte, o ImportOptions) (state.Recording, error) {
	r, err := Parse(doc)
	if err != nil {
		return r, err
	}
	if r, err = s.assignOwner(s.cfg.Store.View(), r, o, time.Time{}); err != nil {
		return r, err
	}
	if err := s.put(ctx, r); err != nil {
		return r, err
	}
	if stored, ok := s.cfg.Store.View().Recording(r.ID); ok {
		return *stored, nil
	}
	return r, nil
}

// assignOwner sets a recording's tenant and initial visibility. The written argument is the time when the recording's
// files were created, or zero if unknown.
func (s *Service) assignOwner(v *state.View, r state.Recording, o ImportOptions, written time.Time) (_ state.Recording, err error) {
	moved := s.moved(v, r, written)
	if r.Frontend, r.MeetingID, err = Owner(v, r, o.FrontendKey, o.MeetingID); err != nil {
		return r, err
	}
	if r.Metadata["meetingId"] != "" {
		r.Metadata["meetingId"] = r.MeetingID
	}
	delete(r.Metadata, ids.MetaFrontend)
	delete(r.Metadata, ids.MetaCluster)
	if f, ok := v.Frontend(r.Frontend); ok && f.BBB.RecordingVisibility != "" {
		r.Visibility = f.BBB.RecordingVisibility
		r.Published = r.Visibility != state.VisibilityUnpublished
		maps.Copy(r.Metadata, listing(r.Visibility))
	}
	r.Published = r.Published && !moved
	return r, nil
}

func (s *Service) put(ctx context.Context, r state.Recording) error {
	_, err := s.do(ctx, state.BBBOp{PutRecordings: &state.PutRecordings{Recordings: []state.Recording{r}}})
	return err
}

// do applies the operations atomically and returns the result of the first.
func (s *Service) do(ctx context.Context, ops ...state.BBBOp) (state.BBBResult, error) {
	cmd := state.BBB(ops...)
	cmd.Actor = "recording"
	res, err := s.cfg.Store.Do(ctx, cmd)
	if err != nil || len(res.BBB) == 0 {
		return state.BBBResult{}, err
	}
	return res.BBB[0], nil
}

// SetVisibility sets a recording's visibility on behalf of an operator. found is false if the recording does not exist.
func (s *Service) SetVisibility(ctx context.Context, id, visibility string) (found bool, _ error) {
	res, err := s.do(ctx, state.BBBOp{PatchRecordings: &state.PatchRecordings{IDs: []string{id}, Visibility: visibility, Metadata: listing(visibility)}})
	return res.Count > 0, err
}

// ServeHTTP handles the paths for which [Serves] returns true.
func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	rest, ok := strings.CutPrefix(r.URL.Path, Path)
	what, rest, _ := strings.Cut(rest, "/")
	switch {
	case ok && what == "upload" && rest == "" && r.Method == http.MethodPost:
		s.serveUpload(w, r, s.upload)
	case ok && what == "import" && rest == "" && r.Method == http.MethodPost:
		s.serveUpload(w, r, s.receive)
	case ok && (what == "upload" || what == "import") && rest == "":
		w.Header().Set("Allow", http.MethodPost)
		http.Error(w, "uploads must use POST", http.StatusMethodNotAllowed)
	case r.Method != http.MethodGet && r.Method != http.MethodHead:
		http.NotFound(w, r)
	case strings.HasPrefix(r.URL.Path, playerPath):
		s.servePlayer(w, r, r.URL.Path[len(playerPath):])
	case strings.HasPrefix(r.URL.Path, mediaPath):
		id, name, _ := strings.Cut(r.URL.Path[len(mediaPath):], "/")
		s.servePlay(w, r, id+"/"+presentation+"/"+name)
	case ok && what == "link":
		s.serveLink(w, r, rest)
	case ok && what == "play":
		s.servePlay(w, r, rest)
	default:
		http.NotFound(w, r)
	}
}

func (s *Service) serveUpload(w http.ResponseWriter, r *http.Request, take func(*http.Request) (state.Recording, error)) {
	rec, err := take(r)
	var bad errUpload
	var refusal *state.Refusal
	switch {
	case err == nil:
		s.cfg.Log.Info("received a recording", "recording", rec.ID, "frontend", rec.Frontend, "formats", len(rec.Formats))
		w.WriteHeader(http.StatusCreated)
		_, _ = io.WriteString(w, rec.ID+"\n")
	case errors.As(err, &bad):
		http.Error(w, bad.text, bad.status)
	case errors.Is(err, ErrNoTenant):
		http.Error(w, err.Error()+"; set frontendKey", http.StatusUnprocessableEntity)
	case errors.As(err, &refusal):
		http.Error(w, refusal.Message, http.StatusUnprocessableEntity)
	default:
		s.cfg.Log.Error("cannot store a recording", "error", err)
		http.Error(w, "the recording could not be stored; send it again", http.StatusServiceUnavailable)
	}
}
