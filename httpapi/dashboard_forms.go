package httpapi

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"

	"github.com/gorilla/mux"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/auth"
	"github.com/lbnode/lbnode/internal/manifest"
	"github.com/lbnode/lbnode/internal/password"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// dashboardDefaults answers with an object of each kind of which nothing was said.
func dashboardDefaults(*call) (answer, error) {
	out := map[state.Kind]json.RawMessage{}
	for _, k := range state.Kinds() {
		out[k] = wireForm(k, json.RawMessage(`{}`))
	}
	return answer{body: out}, nil
}

// previewStore applies commands to a view that nobody else sees.
type previewStore struct {
	Store
	view *state.View
}

func (s *previewStore) View() *state.View { return s.view }

func (s *previewStore) Do(_ context.Context, cmd state.Command) (res state.Result, _ error) {
	cmd.Protocol = state.CommandProtocol
	s.view, res = state.Apply(s.view, s.view.Index+1, s.view.Term, cmd)
	return res, nil
}

// previewable are the writes that do nothing but hand one command to the store.
func previewable() []endpoint {
	all := []endpoint{{method: http.MethodPost, path: "/txn", handle: runTxn}}
	for _, res := range resources() {
		for _, e := range res.serve() {
			if e.method != http.MethodGet && (e.path == res.path || e.path == res.path+"/{id}") {
				all = append(all, e)
			}
		}
	}
	return all
}

// dashboardPreview runs the handler of a write against a previewStore. So a form shows the very errors, warnings and
// differences that sending it would bring.
func dashboardPreview(c *call) (answer, error) {
	all := previewable()
	i := slices.IndexFunc(all, func(e endpoint) bool { return e.method+" "+e.path == c.params.get("of") })
	if i < 0 {
		return answer{}, badParam("of", "must be POST /txn or the write of an object, such as PATCH /pools/{id}")
	}
	if _, err := c.s.authorize(c.r, c.s.accessOf(all[i])); err != nil {
		return answer{}, err
	}
	before := c.s.cfg.Store.View()
	store, cfg := &previewStore{c.s.cfg.Store, before}, c.s.cfg
	cfg.Store = store
	r := mux.SetURLVars(c.r, map[string]string{"id": c.params.get(paramID)})
	r.Method = all[i].method
	dry := &call{s: &Server{cfg: cfg}, r: r, w: c.w, who: c.who, params: c.params}
	if _, err := all[i].handle(dry); err != nil {
		return answer{}, err
	}
	c.warnings = dry.warnings
	out := preview{Objects: []api.ObjectChange{}, Pools: c.poolEffects(before, store.view)}
	if ch, ok := store.view.Change(before.Index + 1); ok {
		out.Objects = objectChanges(ch.Objects)
	}
	return answer{body: out, view: before}, nil
}

// preview is what a write would do.
type preview struct {
	Objects []api.ObjectChange `json:"objects"`
	Pools   []*row             `json:"pools"` // those that lose usable backends, as they would be
}

func (c *call) poolEffects(before, after *state.View) []*row {
	pools, out := map[string]bool{}, []*row{}
	was, is := newRowMaker(c, before), newRowMaker(c, after)
	for _, id := range after.Changed(before, state.KindBackend) {
		b, ok := before.Backend(id)
		if !ok || pools[b.Pool] {
			continue
		}
		pools[b.Pool] = true
		if p, ok := after.Pool(b.Pool); ok && is.facts(p.ID).Usable < was.facts(p.ID).Usable {
			out = append(out, is.object(p))
		}
	}
	return out
}

// readText reads a body of the form {"text": "…"}.
func (c *call) readText() (string, error) {
	body, err := c.readBody()
	if err != nil {
		return "", err
	}
	var in struct {
		Text string `json:"text"`
	}
	if _, err := strictjson.Decode(body, &in, strictjson.Options{}); err != nil {
		return "", err
	}
	if in.Text == "" {
		return "", strictjson.Errors{{Pointer: "/text", Message: "must not be empty"}}
	}
	return in.Text, nil
}

// dashboardManifest turns YAML into the body of POST /apply, as lbctl does.
func dashboardManifest(c *call) (answer, error) {
	text, err := c.readText()
	if err != nil {
		return answer{}, err
	}
	if err := c.waitLarge(); err != nil { // the YAML parser takes up to a hundred times the size of its input
		return answer{}, err
	}
	defer func() { <-c.s.largeBody }()
	schema := manifest.Schema{}
	for _, res := range resources() {
		schema[res.path[1:]] = reflect.TypeOf(state.NewSpec(res.kind)).Elem()
	}
	m, err := manifest.Read([]manifest.Source{{Name: "configuration", Text: text}}, schema)
	if err != nil {
		return answer{}, invalid(err.Error())
	}
	body, err := m.JSON()
	if err != nil {
		return answer{}, invalid(err.Error())
	}
	return answer{body: body}, nil
}

// dashboardHash hashes a text as a password and as a key. Browsers have no bcrypt, and over plain HTTP no SHA-256.
func dashboardHash(c *call) (answer, error) {
	text, err := c.readText()
	if err != nil {
		return answer{}, err
	}
	hash, err := password.New(text)
	if err != nil {
		return answer{}, invalid(err.Error())
	}
	return answer{body: map[string]string{"password_hash": hash, "hash": fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(text)))}}, nil
}

// dashboardMint makes a token for --api-token-file. It opens nothing until a node is started with it.
func dashboardMint(c *call) (answer, error) {
	return answer{body: map[string]string{"token": auth.Mint("bootstrap")}}, c.noBody()
}
