package httpapi

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"slices"

	"github.com/gorilla/mux"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/internal/auth"
	"github.com/lbnode/lbnode/internal/manifest"
	"github.com/lbnode/lbnode/internal/password"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// dashboardDefaults returns the default field values for each object kind.
func dashboardDefaults(*call) (response, error) {
	out := map[state.Kind]json.RawMessage{}
	for _, k := range state.Kinds() {
		out[k] = wireForm(k, json.RawMessage(`{}`))
	}
	return response{body: out}, nil
}

// previewStore is a Store that applies commands to a private copy of the state.
type previewStore struct {
	Store
	view          *state.View
	checkProtocol func(cmd []byte) error
}

func (s *previewStore) View() *state.View { return s.view }

func (s *previewStore) Do(_ context.Context, cmd state.Command) (res state.Result, _ error) {
	encoded, err := state.Encode(cmd)
	if err != nil {
		return res, err
	}
	if err := s.checkProtocol(encoded); err != nil {
		return res, err
	}
	s.view, res = change.Try(s.view, cmd)
	return res, nil
}

// previewable returns the write endpoints whose only side effect is to submit one command to the store.
func previewable() []endpoint {
	all := []endpoint{{method: http.MethodPost, path: "/txn", handle: runTxn}}
	for _, res := range resources() {
		for _, e := range res.allEndpoints() {
			if e.method != http.MethodGet && (e.path == res.Path || e.path == res.Path+"/{id}") {
				all = append(all, e)
			}
		}
	}
	return all
}

// dashboardPreview runs a write handler against a previewStore, so that a form shows exactly the errors, warnings and
// differences that submitting it would produce.
func dashboardPreview(c *call) (response, error) {
	if c.params.get("of") == patchSite {
		return previewSite(c)
	}
	all := previewable()
	i := slices.IndexFunc(all, func(e endpoint) bool { return e.method+" "+e.path == c.params.get("of") })
	if i < 0 {
		return response{}, badParam("of", "must be POST /txn or a write to an object, such as PATCH /pools/{id}")
	}
	if _, err := c.s.authorize(c.r, c.s.accessOf(all[i])); err != nil {
		return response{}, err
	}
	before := c.s.cfg.Store.View()
	store, cfg := &previewStore{c.s.cfg.Store, before, c.s.cfg.Cluster.CheckProtocol}, c.s.cfg
	cfg.Store, cfg.Probe = store, DefaultConfig().Probe // do not connect to a half-typed address
	r := mux.SetURLVars(c.r, map[string]string{"id": c.params.get(paramID)})
	r.Method = all[i].method
	dry := &call{s: &Server{cfg: cfg, sessions: c.s.sessions}, r: r, w: c.w, caller: c.caller, params: c.params}
	if _, err := all[i].handle(dry); err != nil {
		return response{}, err
	}
	c.warnings = dry.warnings
	out := preview{Objects: []api.ObjectChange{}, Pools: c.poolEffects(before, store.view)}
	if ch, ok := store.view.Change(before.Index + 1); ok {
		forms := defaultForms{}
		for _, o := range ch.Objects {
			out.Objects = append(out.Objects, namedChange(forms, o, naming.Names{before, store.view}))
		}
	}
	return response{body: out, view: before}, nil
}

const patchSite = "PATCH /sites/{site}"

// sitePreview adds the effects on pools to the dry run of a site's change.
type sitePreview struct {
	api.ExposeResult
	Pools []*row `json:"pools"`
}

// previewSite previews a change of the site or path in the parameter id.
func previewSite(c *call) (response, error) {
	const dry = true
	if _, err := c.s.authorize(c.r, c.s.access[patchSite]); err != nil {
		return response{}, err
	}
	c.r = mux.SetURLVars(c.r, map[string]string{"site": url.PathEscape(c.params.get(paramID))})
	edit, err := c.readEdit(site.Set)
	if err != nil {
		return response{}, err
	}
	plan, err := c.planEdit(edit, dry)
	if err != nil {
		return response{}, relocated(err, edit.Locate)
	}
	out, next, err := c.commitSite(plan, partOf(edit), dry, 0)
	if err != nil {
		return response{}, relocated(err, edit.Locate)
	}
	return response{body: sitePreview{out, c.poolEffects(plan.View, next)}}, nil
}

// preview describes the effects that a write would have.
type preview struct {
	Objects []api.ObjectChange `json:"objects"`
	Pools   []*row             `json:"pools"` // post-write status of the pools that would lose usable backends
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
		if p, ok := after.Pool(b.Pool); ok && is.poolFacts(p.ID).Usable < was.poolFacts(p.ID).Usable {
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

// dashboardManifest converts a YAML document to the body of POST /apply, as lbctl does.
func dashboardManifest(c *call) (response, error) {
	text, err := c.readText()
	if err != nil {
		return response{}, err
	}
	if err := c.acquireLargeBodySlot(); err != nil { // the YAML parser can use 100 times the input's size in memory
		return response{}, err
	}
	defer func() { <-c.s.largeBody }()
	schema := manifest.Schema{"secrets": reflect.TypeFor[map[string]string](), sectionUploaded: reflect.TypeFor[api.UploadedCertificate]()}
	for _, res := range resources() {
		schema[res.Path[1:]] = reflect.TypeOf(state.NewSpec(res.Kind)).Elem()
	}
	m, err := manifest.Read([]manifest.Source{{Name: "configuration", Text: text}}, schema)
	if err != nil {
		return response{}, invalid(err.Error())
	}
	for _, text := range m.Warnings() {
		c.warnings.Add(text)
	}
	body, err := m.JSON()
	if err != nil {
		return response{}, invalid(err.Error())
	}
	return response{body: body}, nil
}

// dashboardHash returns the password hash and the API key hash of the submitted text. The browser cannot compute them:
// it lacks bcrypt, and offers SHA-256 only over HTTPS.
func dashboardHash(c *call) (response, error) {
	text, err := c.readText()
	if err != nil {
		return response{}, err
	}
	hash, err := password.New(text)
	if err != nil {
		return response{}, invalid(err.Error())
	}
	return response{body: map[string]string{"password_hash": hash, "hash": fmt.Sprintf("sha256:%x", sha256.Sum256([]byte(text)))}}, nil
}

// dashboardMint generates a token for --api-token-file. The token grants no access until a node is started with it.
func dashboardMint(c *call) (response, error) {
	return response{body: map[string]string{"token": auth.Mint("bootstrap")}}, c.noBody()
}
