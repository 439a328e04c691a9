package b3api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"runtime/debug"
	"strings"
	"unicode/utf8"

	"github.com/lbnode/lbnode/bbb/place"
	"github.com/lbnode/lbnode/state"
)

// Path is the URL path prefix of the API.
const Path = "/api/v1"

// maxBody is the maximum request body size in bytes.
const maxBody = 1 << 20

// Server serves b3scale's API. It is safe for concurrent use.
type Server struct {
	cfg      Config
	mux      *http.ServeMux
	commands *commands
	servers  place.Servers
}

// New returns a Server. It starts no goroutines.
func New(cfg Config) (*Server, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	s := &Server{cfg: cfg, mux: http.NewServeMux(), commands: newCommands()}
	for _, e := range s.endpoints() {
		s.mux.Handle(e.method+" "+Path+e.path, s.handler(e))
	}
	for _, method := range []string{http.MethodGet, http.MethodPost} {
		s.mux.HandleFunc(method+" "+Path+"/callbacks/proxy/{token}", s.callback)
	}
	s.mux.Handle("/", s.handler(endpoint{handle: func(*call) (any, error) { return nil, errNotFound }, open: true}))
	return s, nil
}

// Close cancels running commands and waits for them to return.
func (s *Server) Close() { s.commands.close() }

// endpoint describes one API route.
type endpoint struct {
	method, path string
	scopes       []scope // the caller needs one of these scopes; if empty, any valid token is accepted
	handle       func(*call) (any, error)
	status       int  // status code on success; 0 means 200
	open         bool // no token is required
	frequent     bool // the endpoint is called often, so it does not wait for the node to catch up with the leader
}

func (s *Server) endpoints() []endpoint {
	admin, either, node, user := []scope{scopeAdmin}, []scope{scopeAdmin, scopeNode}, []scope{scopeNode}, []scope{scopeAdmin, scopeUser}
	return []endpoint{
		{method: "GET", path: "", handle: (*call).status},
		{method: "GET", path: "/{$}", handle: (*call).status},
		{method: "GET", path: "/status", handle: (*call).status},
		{method: "POST", path: "/ctrl/migrate", scopes: admin, handle: func(*call) (any, error) { return schema(), nil }},

		{method: "GET", path: "/backends", scopes: admin, handle: (*call).listBackends},
		{method: "POST", path: "/backends", scopes: either, handle: (*call).createBackend},
		{method: "GET", path: "/backends/{id}", scopes: either, handle: (*call).showBackend},
		{method: "PATCH", path: "/backends/{id}", scopes: either, handle: (*call).patchBackend},
		{method: "DELETE", path: "/backends/{id}", scopes: admin, handle: (*call).deleteBackend},

		{method: "GET", path: "/frontends", scopes: user, handle: (*call).listFrontends},
		{method: "POST", path: "/frontends", scopes: admin, handle: (*call).createFrontend},
		{method: "GET", path: "/frontends/{id}", scopes: user, handle: (*call).showFrontend},
		{method: "PATCH", path: "/frontends/{id}", scopes: user, handle: (*call).patchFrontend},
		{method: "DELETE", path: "/frontends/{id}", scopes: admin, handle: (*call).deleteFrontend},

		{method: "GET", path: "/meetings", scopes: admin, handle: (*call).listMeetings},
		{method: "GET", path: "/meetings/{id}", scopes: either, handle: (*call).showMeeting},
		{method: "PATCH", path: "/meetings/{id}", scopes: either, handle: (*call).patchMeeting},
		{method: "DELETE", path: "/meetings/{id}", scopes: either, handle: (*call).deleteMeeting},

		{method: "GET", path: "/commands", scopes: admin, handle: (*call).listCommands},
		{method: "GET", path: "/commands/{id}", scopes: admin, handle: (*call).showCommand},
		{method: "POST", path: "/commands", scopes: admin, handle: (*call).createCommand, status: http.StatusAccepted},

		{method: "GET", path: "/recordings", scopes: admin, handle: (*call).listRecordings},
		{method: "GET", path: "/recordings/{id}", scopes: admin, handle: (*call).showRecording},
		{method: "POST", path: "/recordings-visibility", scopes: admin, handle: (*call).setVisibility},
		{method: "POST", path: "/recordings-import", scopes: either, handle: (*call).importRecording},
		{method: "GET", path: "/protected/recordings/auth", handle: (*call).authRecording, open: true},

		{method: "GET", path: "/agent/backend", scopes: node, handle: (*call).agentBackend},
		{method: "POST", path: "/agent/heartbeat", scopes: node, handle: (*call).heartbeat, frequent: true},
		{method: "POST", path: "/agent/rpc", scopes: node, handle: (*call).rpc, frequent: true},
	}
}

// ServeHTTP implements [http.Handler].
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	h := w.Header()
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	defer func() {
		p := recover()
		if p == nil {
			return
		}
		if p == http.ErrAbortHandler { // compare with == rather than errors.Is, as net/http does
			panic(p)
		}
		s.cfg.Logger.Error("bug: b3scale API handler panicked", "panic", p, "method", r.Method, "path", r.URL.EscapedPath(), "stack", string(debug.Stack()))
		writeJSON(w, http.StatusInternalServerError, message("Internal Server Error"))
	}()
	s.mux.ServeHTTP(w, r)
}

// call holds the state of one request.
type call struct {
	s   *Server
	r   *http.Request
	w   http.ResponseWriter // used only for http.MaxBytesReader
	who principal
}

func (c *call) view() *state.View { return c.s.cfg.Store.View() }

func (s *Server) handler(e endpoint) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), s.cfg.Timeout)
		defer cancel()
		c := &call{s: s, r: r.WithContext(ctx), w: w}
		if !e.open {
			var f *failure
			if c.who, f = s.identify(r); f == nil {
				f = c.who.allow(r.Method, e.scopes)
			}
			if f != nil {
				writeJSON(w, f.status, f.body)
				return
			}
		}
		if !e.open && !e.frequent {
			s.catchUp(ctx)
		}
		out, err := e.handle(c)
		if err != nil {
			f := s.failure(r, err)
			writeJSON(w, f.status, f.body)
			return
		}
		status := e.status
		if status == 0 {
			status = http.StatusOK
		}
		writeJSON(w, status, out)
	})
}

// catchUp waits until changes made through other nodes are visible on this node.
func (s *Server) catchUp(ctx context.Context) {
	if s.cfg.CatchUp == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, s.cfg.CatchUpWithin)
	defer cancel()
	if err := s.cfg.CatchUp(ctx); err != nil {
		s.cfg.Logger.Debug("cannot catch up with the leader; the b3scale API is using this node's local state", "error", err)
	}
}

func writeJSON(w http.ResponseWriter, status int, body any) {
	b, err := json.Marshal(body)
	if err != nil { // Marshal can fail here only on a NaN or infinite float
		status, b = http.StatusInternalServerError, []byte(`{"message":"Internal Server Error"}`)
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_, _ = w.Write(append(b, '\n'))
}

// body reads the request body, up to limit bytes.
func (c *call) body(limit int64) ([]byte, error) {
	b, err := io.ReadAll(http.MaxBytesReader(c.w, c.r.Body, limit))
	var large *http.MaxBytesError
	if errors.As(err, &large) {
		return nil, fail(http.StatusRequestEntityTooLarge, fmt.Sprintf("the body exceeds %d bytes", limit))
	}
	return b, err
}

// decode unmarshals the JSON request body into an existing value. Fields missing from the body keep their values.
func (c *call) decode(into any) error {
	b, err := c.body(maxBody)
	if err != nil {
		return err
	}
	return decodeOnto(b, into)
}

func decodeOnto(b []byte, into any) error {
	if !utf8.Valid(b) {
		return fail(http.StatusBadRequest, "the body is not UTF-8")
	}
	err := json.Unmarshal(b, into)
	var syntax *json.SyntaxError
	var typ *json.UnmarshalTypeError
	switch {
	case errors.As(err, &syntax):
		return fail(http.StatusBadRequest, fmt.Sprintf("Syntax error: offset=%d, error=%s", syntax.Offset, syntax))
	case errors.As(err, &typ):
		return fail(http.StatusBadRequest, fmt.Sprintf("Unmarshal type error: expected=%s, got=%s, field=%s, offset=%d", typ.Type, typ.Value, typ.Field, typ.Offset))
	case err != nil:
		return fail(http.StatusBadRequest, err.Error())
	}
	return nil
}

// txn commits operations on behalf of the caller.
func (c *call) txn(ops ...state.Op) error {
	_, err := c.s.cfg.Store.Do(c.r.Context(), state.Command{
		Type: state.TypeTxn, RequestID: c.s.cfg.NewID(), Actor: c.who.actor, At: c.s.cfg.Now().UTC(), Ops: ops, Open: c.who.open,
	})
	return err
}

// flag reports whether a boolean query parameter is true.
func (c *call) flag(name string) bool {
	switch strings.ToLower(c.r.URL.Query().Get(name)) {
	case "1", "true", "yes":
		return true
	}
	return false
}
