package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

func (a *app) importCmd() *cobra.Command {
	cmd := &cobra.Command{Use: "import", Short: "Take over what another balancer has", Args: cobra.ArbitraryArgs, RunE: group}
	cmd.AddCommand(a.importB3scaleCmd())
	for _, p := range proxyImports() {
		cmd.AddCommand(a.importProxyCmd(p))
	}
	return cmd
}

func (a *app) importB3scaleCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "b3scale FILE...", Short: "Take over b3scale's backends, frontends and recordings", Args: cobra.ArbitraryArgs,
		Long: `Take over b3scale's backends and frontends, in one change, and its recordings, from what its own tool prints:

  b3scalectl show --json backends  > backends.json
  b3scalectl show --json frontends > frontends.json
  b3scalectl show --json recordings --frontend KEY > recordings-KEY.json
  lbctl import b3scale --dry *.json
  lbctl import b3scale *.json
  lbctl show meetings --forecast

Ids, keys and secrets stay, so that clients notice nothing. Backends get into a pool of BigBlueButton servers, which is
made if it is not there. With --dry the plan is printed and nothing changed. What is already so is not touched, and the
admin state of a backend that is there stays, so that the import can be repeated. The files hold secrets.

The cluster only watches the servers until a tenant calls it. Recordings are as visible as in b3scale; once a tenant has
called, those that the cluster has can only become more hidden. Give all recordings of a tenant at once: what an earlier
import had and this one has not is unpublished.`,
	}
	var m b3Import
	cmd.Flags().StringVar(&m.pool, "pool", "bbb", "pool of the backends")
	cmd.Flags().BoolVar(&m.replace, "replace-recordings", false, "make recordings as visible as the files say, also those that are hidden here")
	cmd.RunE = func(cmd *cobra.Command, files []string) error {
		if len(files) == 0 {
			return usagef("%s needs the files that `b3scalectl show --json backends` and `... frontends` made; - is standard input", cmd.CommandPath())
		}
		return a.importB3scale(cmd, files, &m)
	}
	return cmd
}

// b3Object is a backend, a frontend or a recording as b3scale's API shows it.
type b3Object struct {
	ID  string `json:"id"`
	BBB struct {
		Host   string `json:"host"`
		Key    string `json:"key"`
		Secret string `json:"secret"`
	} `json:"bbb"`
	AdminState string     `json:"admin_state"`
	LoadFactor float64    `json:"load_factor"`
	AgentRef   *string    `json:"agent_ref"`
	Active     *bool      `json:"active"`
	AccountRef *string    `json:"account_ref"`
	Settings   b3Settings `json:"settings"`

	Recording  *b3Recording `json:"recording"`
	FrontendID string       `json:"frontend_id"` // of a recording

	file string
}

// name is what b3scale's operator calls it.
func (o b3Object) name() string {
	if o.BBB.Key != "" {
		return fmt.Sprintf("frontend %q", o.BBB.Key)
	}
	return "backend " + o.BBB.Host
}

type b3Settings struct {
	Tags                []string             `json:"tags"`
	RequiredTags        []string             `json:"required_tags"`
	DefaultPresentation *api.Presentation    `json:"default_presentation"`
	AttendeesLimit      *struct{ Limit int } `json:"attendees_limit"`
	CreateDefault       map[string]string    `json:"create_default_params"`
	CreateOverride      map[string]string    `json:"create_override_params"`
	JoinDefault         map[string]string    `json:"join_default_params"`
	JoinOverride        map[string]string    `json:"join_override_params"`
	Recordings          *struct {
		Visibility *string `json:"visibility_override"`
	} `json:"recordings"`
}

var errNoList = errors.New("there is no JSON list of b3scale's objects: is it the output of `b3scalectl show --json backends` or `... frontends`, or of its API?")

// parseB3scale reads what b3scalectl printed, of one call or of several in one text. It says on standard output which
// settings it uses; that is skipped.
func parseB3scale(text string) ([]b3Object, error) {
	start := strings.IndexByte(text, '[')
	if start < 0 {
		return nil, errNoList
	}
	var out []b3Object
	for rest := text[start:]; rest != ""; {
		var list []b3Object
		d := json.NewDecoder(strings.NewReader(rest))
		err := d.Decode(&list)
		if errors.As(err, new(*json.UnmarshalTypeError)) { // such as the tags in what a b3scalectl prints that knows no --json
			return nil, fmt.Errorf("%w (%w)", errNoList, err)
		}
		if err != nil {
			return nil, err
		}
		out = append(out, list...)
		_, rest, _ = strings.Cut("\n"+strings.TrimSpace(rest[d.InputOffset():]), "\n[")
		if rest != "" {
			rest = "[" + rest
		}
	}
	for i, o := range out {
		if o.Recording == nil && (o.BBB.Host == "") == (o.BBB.Key == "") {
			return nil, fmt.Errorf("object %d (%s) is no backend, frontend or recording of b3scale", i, o.ID)
		}
	}
	return out, nil
}

// existing is what the cluster has, by what tells b3scale's objects apart.
type existing struct {
	backends  map[string]api.Backend // by addressOf
	frontends map[string]string      // id by key
	pool      map[string]any         // as it is answered; nil = there is none
	bbb       bool                   // it is one of BigBlueButton servers
	old       bool                   // a member knows neither types of pools nor the watching mode
}

// addressOf is the same for all addresses that a BigBlueButton server can have here: of its host, of its path, of its API.
func addressOf(s string) string {
	s = strings.TrimSuffix(strings.TrimRight(strings.ToLower(s), "/"), "/api")
	return strings.TrimSuffix(s, "/bigbluebutton")
}

// document is what b3scale's objects are here, for /apply.
func (e existing) document(objects []b3Object, pool string) (doc map[string]any, notes []string) {
	backends, frontends := []any{}, []any{}
	for _, o := range objects {
		if o.BBB.Key != "" {
			frontends = append(frontends, e.frontend(o))
			continue
		}
		b, note := e.backend(o, pool)
		backends = append(backends, b)
		if note != "" {
			notes = append(notes, note)
		}
	}
	doc = map[string]any{"backends": backends, "frontends": frontends}
	if p := e.poolFor(pool); len(backends) > 0 && p != nil {
		doc["pools"] = []any{p}
	}
	return doc, notes
}

// poolFor is the pool for b3scale's servers; nil = it stays as it is. It is watched when it gets its first ones, and keeps
// what the operator has set.
func (e existing) poolFor(id string) map[string]any {
	if e.bbb && (e.old || len(e.backends) > 0) {
		return nil
	}
	p := map[string]any{"id": id}
	maps.Copy(p, e.pool)
	if !e.bbb {
		p["health"] = map[string]any{"type": "bbb"}
	}
	if !e.old {
		bbb := map[string]any{}
		was, _ := p["bbb"].(map[string]any)
		maps.Copy(bbb, was)
		bbb["watching"] = true
		p["type"], p["bbb"] = "bbb", bbb
	}
	return p
}

func (e existing) backend(o b3Object, pool string) (b map[string]any, note string) {
	bbb := map[string]any{"secrets": []string{o.BBB.Secret}}
	if o.AgentRef != nil {
		bbb["agent_ref"] = *o.AgentRef
	}
	b = map[string]any{"id": strings.ToLower(o.ID), "address": o.BBB.Host, "pool": pool, "load_factor": o.LoadFactor, "bbb": bbb}
	if o.LoadFactor <= 0 {
		b["load_factor"] = 1
	}
	if len(o.Settings.Tags) > 0 {
		b["tags"] = o.Settings.Tags
	}
	if old, ok := e.backends[addressOf(o.BBB.Host)]; ok {
		b["id"], b["address"] = old.ID, old.Address
		return b, ""
	}
	switch o.AdminState {
	case "ready", "stopped", "init":
		b["admin_state"] = o.AdminState
	default: // decommissioned there: it is not to be lost here before somebody has looked
		b["admin_state"] = "stopped"
		note = fmt.Sprintf("%s is %q in b3scale and gets stopped here", o.BBB.Host, o.AdminState)
	}
	return b, note
}

func (e existing) frontend(o b3Object) map[string]any {
	s := o.Settings
	bbb := map[string]any{}
	set := func(key string, v any, ok bool) {
		if ok {
			bbb[key] = v
		}
	}
	set("disabled", true, o.Active != nil && !*o.Active)
	set("default_presentation", s.DefaultPresentation, s.DefaultPresentation != nil && s.DefaultPresentation.URL != "")
	set("create_default", s.CreateDefault, len(s.CreateDefault) > 0)
	set("create_override", s.CreateOverride, len(s.CreateOverride) > 0)
	set("join_default", s.JoinDefault, len(s.JoinDefault) > 0)
	set("join_override", s.JoinOverride, len(s.JoinOverride) > 0)
	if o.AccountRef != nil {
		set("account_ref", *o.AccountRef, *o.AccountRef != "")
	}
	if s.AttendeesLimit != nil {
		set("attendees_limit", s.AttendeesLimit.Limit, s.AttendeesLimit.Limit > 0)
	}
	if s.Recordings != nil && s.Recordings.Visibility != nil {
		set("recording_visibility", *s.Recordings.Visibility, *s.Recordings.Visibility != "")
	}
	f := map[string]any{"id": strings.ToLower(o.ID), "key": o.BBB.Key, "secret": o.BBB.Secret, "bbb": bbb}
	if len(s.RequiredTags) > 0 {
		f["required_tags"] = s.RequiredTags
	}
	if id, ok := e.frontends[o.BBB.Key]; ok {
		f["id"] = id
	}
	return f
}

// maxB3File bounds a file, in bytes: b3scalectl prints some kilobytes for each recording.
const maxB3File = 512 << 20

// b3Import is one import on its way.
type b3Import struct {
	pool         string
	dry, replace bool

	objects, recordings []b3Object // the first are backends and frontends
	have                existing
}

func (a *app) importB3scale(cmd *cobra.Command, files []string, m *b3Import) (err error) {
	ctx, size := cmd.Context(), 0
	for _, file := range files {
		text, err := a.readText(file, maxB3File)
		if err != nil {
			return err
		}
		size += len(text)
		more, err := parseB3scale(text)
		if err != nil {
			return invalidError(fmt.Sprintf("%s: %s", file, err))
		}
		for _, o := range more {
			if o.file = file; o.Recording != nil {
				m.recordings = append(m.recordings, o)
			} else {
				m.objects = append(m.objects, o)
			}
		}
	}
	if !cmd.Flags().Changed("timeout") {
		a.timeout = api.RestoreTime(size)
	}
	m.dry, a.dry = a.dry, false // the request would show secrets; the plan does not
	if m.have, err = a.readExisting(ctx, m.pool); err != nil {
		return err
	}
	applied := errUnchanged
	if len(m.objects) > 0 || len(m.recordings) == 0 {
		applied = a.importObjects(ctx, m)
	}
	if len(m.recordings) == 0 || applied != nil && !errors.Is(applied, errUnchanged) {
		return applied
	}
	sum, err := a.importRecordings(ctx, m)
	if err != nil {
		return err
	}
	if err := a.saidRecordings(m, sum); !errors.Is(err, errUnchanged) {
		return err
	}
	return applied
}

func (a *app) readExisting(ctx context.Context, pool string) (existing, error) {
	have := existing{backends: map[string]api.Backend{}, frontends: map[string]string{}}
	c, err := a.connect()
	if err != nil {
		return have, err
	}
	for b, err := range c.Backends().All(ctx, api.MaxLimit) {
		if err != nil {
			return have, err
		}
		if b.Pool == pool {
			have.backends[addressOf(b.Address)] = b
		}
	}
	for f, err := range c.Frontends().All(ctx, api.MaxLimit) {
		if err != nil {
			return have, err
		}
		if f.Key != "" {
			have.frontends[f.Key] = f.ID
		}
	}
	resp, err := a.get(ctx, client.Path("pools", pool), nil)
	if errors.Is(err, client.ErrNotFound) {
		return have, nil
	}
	if err != nil {
		return have, err
	}
	p, err := client.Decode[api.Pool](resp)
	if err != nil {
		return have, err
	}
	have.bbb = p.IsBBB()
	have.pool, err = client.Decode[map[string]any](resp)
	return have, err
}

func (a *app) postImport(ctx context.Context, m *b3Import, path string, doc any) (*client.Response, error) {
	body, err := json.Marshal(doc)
	if err != nil {
		return nil, err
	}
	q := url.Values{}
	if m.dry {
		q.Set("dry_run", "true")
	}
	// A body that names its type may be as large as a backup.
	return a.do(ctx, client.Request{Method: http.MethodPost, Path: path, Query: q, Body: body, ContentType: "application/json"})
}

// importObjects applies backends and frontends. Those that the cluster refuses are taken out of m.
func (a *app) importObjects(ctx context.Context, m *b3Import) error {
	for {
		doc, notes := m.have.document(m.objects, m.pool)
		resp, err := a.postImport(ctx, m, "/apply", doc)
		if !m.have.old && tooOld(err) {
			a.notef("a node of an older version has no watching mode, and may end classes of b3scale: upgrade all nodes")
			m.have.old = true
			continue
		}
		sound, why := withoutRefused(m.objects, err)
		if len(why) > 0 && len(sound) > 0 {
			for _, text := range why {
				a.notef("%s", clean(text))
			}
			m.objects = sound
			continue
		}
		if err != nil {
			return err
		}
		for _, n := range notes {
			a.notef("%s", clean(n))
		}
		err = a.saidApply(resp)
		if err == nil && doc["pools"] != nil && !m.have.old && !m.dry {
			a.noteWatching(m.pool)
			a.notef("`lbctl show meetings --forecast` says what becomes of each running class")
		}
		return err
	}
}

// tooOld says that a node does not know what the import says of its pool.
func tooOld(err error) bool {
	failed, ok := errors.AsType[*client.Error](err)
	return ok && (failed.Problem.Code == api.CodeOldMember || slices.ContainsFunc(failed.Problem.Errors, func(e api.FieldError) bool {
		return e.Pointer == "/pools/0/type" || e.Pointer == "/pools/0/bbb/watching"
	}))
}

// withoutRefused leaves out the objects with which the cluster finds fault, and says what it was: the others are not to wait for them.
func withoutRefused(objects []b3Object, err error) (sound []b3Object, why []string) {
	failed, ok := errors.AsType[*client.Error](err)
	if !ok || failed.Problem.Code != api.CodeInvalid {
		return objects, nil
	}
	places := map[string]int{}
	for _, o := range objects {
		kind := "backends"
		if o.BBB.Key != "" {
			kind = "frontends"
		}
		pointer := fmt.Sprintf("/%s/%d", kind, places[kind])
		places[kind]++
		i := slices.IndexFunc(failed.Problem.Errors, func(e api.FieldError) bool { return strings.HasPrefix(e.Pointer+"/", pointer+"/") })
		if i < 0 {
			sound = append(sound, o)
			continue
		}
		e := failed.Problem.Errors[i]
		why = append(why, fmt.Sprintf("%s: %s is left out: its %s %s", o.file, o.name(), strings.TrimPrefix(strings.TrimPrefix(e.Pointer, pointer), "/"), e.Message))
	}
	return sound, why
}
