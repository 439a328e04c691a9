package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/bbb/b3import"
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

// maxB3File bounds a file, in bytes: b3scalectl prints some kilobytes for each recording.
const maxB3File = 512 << 20

// b3Import is one import on its way.
type b3Import struct {
	pool         string
	dry, replace bool

	objects, recordings []b3import.Object // the first are backends and frontends
	have                b3import.Existing
}

func (a *app) importB3scale(cmd *cobra.Command, files []string, m *b3Import) (err error) {
	ctx, size := cmd.Context(), 0
	for _, file := range files {
		text, err := a.readText(file, maxB3File)
		if err != nil {
			return err
		}
		size += len(text)
		more, err := b3import.Parse(text)
		if err != nil {
			return invalidError(fmt.Sprintf("%s: %s", file, err))
		}
		for _, o := range more {
			if o.File = file; o.Recording != nil {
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

func (a *app) readExisting(ctx context.Context, pool string) (b3import.Existing, error) {
	have := b3import.Existing{Backends: map[string]api.Backend{}, Frontends: map[string]string{}}
	c, err := a.connect()
	if err != nil {
		return have, err
	}
	for b, err := range c.Backends().All(ctx, api.MaxLimit) {
		if err != nil {
			return have, err
		}
		if b.Pool == pool {
			have.Backends[b3import.AddressOf(b.Address)] = b
		}
	}
	for f, err := range c.Frontends().All(ctx, api.MaxLimit) {
		if err != nil {
			return have, err
		}
		if f.Key != "" {
			have.Frontends[f.Key] = f.ID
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
	have.BBB = p.IsBBB()
	have.Pool, err = client.Decode[map[string]any](resp)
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
		doc, notes := m.have.Document(m.objects, m.pool)
		resp, err := a.postImport(ctx, m, "/apply", doc)
		if !m.have.Old && tooOld(err) {
			a.notef("a node of an older version has no watching mode, and may end classes of b3scale: upgrade all nodes")
			m.have.Old = true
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
		if err == nil && doc["pools"] != nil && !m.have.Old && !m.dry {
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
func withoutRefused(objects []b3import.Object, err error) (sound []b3import.Object, why []string) {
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
		why = append(why, fmt.Sprintf("%s: %s is left out: its %s %s", o.File, o.Name(), strings.TrimPrefix(strings.TrimPrefix(e.Pointer, pointer), "/"), e.Message))
	}
	return sound, why
}
