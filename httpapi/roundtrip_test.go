package httpapi_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/httpapi/apitest"
	"github.com/lbnode/lbnode/internal/manifest"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/state/backup"
	"github.com/lbnode/lbnode/test/testenv"
)

// TestRoundTrip checks that no field is lost when the state is stored, exported or copied. It generates states that set
// every field of every object kind. If it reports a field that it never set, add a seed object or a candidate value to
// package apitest.
func TestRoundTrip(t *testing.T) {
	t.Parallel()
	configs := make([]apitest.Configuration, max(*roundTripSeeds, 2))
	first := testenv.Seed(t, 0)
	for seed := range configs {
		configs[seed] = apitest.Generate(t, first+uint64(seed), apitest.Servers{})
	}
	for seed, config := range configs {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			for name, test := range map[string]func(*site, apitest.Configuration){
				"every field is set":  checkFieldsSet,
				"snapshot":            checkSnapshot,
				"backup":              checkBackup,
				"export":              checkExport,
				"api types":           checkAPITypes,
				"delete and rollback": checkDeletions,
				"change and rollback": func(s *site, c apitest.Configuration) {
					checkChanges(s, c, configs[(seed+1)%len(configs)])
				},
			} {
				t.Run(name, func(t *testing.T) {
					s := newSite(t, 1)
					for _, o := range config.Objects {
						s.write(o, o.Body.String())
					}
					test(s, config)
				})
			}
		})
	}
}

func checkFieldsSet(s *site, _ apitest.Configuration) {
	s.addRuntimeData()
	for _, k := range state.Kinds() {
		var specs []state.Spec
		for o := range s.store.View().All(k) {
			specs = append(specs, o.Spec())
		}
		wantSet(s.t, slices.DeleteFunc(apitest.Fields(k), apitest.Field.InputOnly), specs)
	}
	bbb := bbbDataOf(s.store.View())
	wantSet(s.t, apitest.FieldsOf("bbb", reflect.TypeOf(bbb)), []bbbData{bbb})
}

func wantSet[T any](t *testing.T, fields []apitest.Field, objects []T) {
	t.Helper()
	var docs []apitest.Doc
	for _, o := range objects {
		docs = append(docs, apitest.DocOf(o))
	}
	for _, f := range fields {
		if !slices.ContainsFunc(docs, f.IsSet) {
			t.Errorf("no generated object sets %s", f.Name)
		}
	}
}

func checkSnapshot(s *site, _ apitest.Configuration) {
	s.addRuntimeData()
	v := s.store.View()
	var file bytes.Buffer
	must(s.t, state.WriteSnapshot(&file, v))
	again, err := state.ReadSnapshot(&file)
	must(s.t, err)
	for _, k := range state.Kinds() {
		wantEqual(s.t, "objects", slices.Collect(v.All(k)), slices.Collect(again.All(k)))
	}
	wantEqual(s.t, "BigBlueButton", bbbDataOf(v), bbbDataOf(again))
	wantEqual(s.t, "history", slices.Collect(v.ChangesAfter(0)), slices.Collect(again.ChangesAfter(0)))
	wantEqual(s.t, "hash", state.Hash(v), state.Hash(again))
}

func checkBackup(s *site, _ apitest.Configuration) {
	s.addRuntimeData()
	want, bbb := s.specs(), bbbDataOf(s.store.View())
	file := s.ok(http.MethodGet, "/snapshot", "")
	var result api.RestoreResult
	s.decode(withoutWarnings(s.ok(http.MethodPut, "/snapshot", file)), &result)
	wantEqual(s.t, "changes by a restore of the current state", []api.ObjectChange{}, result.Objects)
	wantEqual(s.t, "BigBlueButton after that restore", bbb, bbbDataOf(s.store.View()))

	rotated := newSite(s.t, 2, 1)
	rotated.ok(http.MethodPut, "/snapshot", file)
	wantEqual(s.t, "in a cluster that also has the key", want, rotated.specs())

	// Re-encrypt the backup, as lbctl snapshot restore --key-file does.
	b, err := backup.Read(strings.NewReader(file))
	must(s.t, err)
	var opened strings.Builder
	must(s.t, b.WriteOpened(&opened, s.keyring))
	other := newSite(s.t, 3)
	other.ok(http.MethodPut, "/snapshot", opened.String())
	wantEqual(s.t, "in a cluster with another key", want, other.specs())

	empty := newSite(s.t, 1).ok(http.MethodGet, "/snapshot", "")
	s.ok(http.MethodPut, "/snapshot?force=true", empty)
	s.rollBack(s.store.View().Index)
	wantEqual(s.t, "after the rollback of a restore", want, s.specs())
}

func checkExport(s *site, config apitest.Configuration) {
	exported := s.ok(http.MethodGet, "/apply", "")
	var yaml strings.Builder
	must(s.t, manifest.WriteYAML(&yaml, []byte(exported)))
	schema := manifest.Schema{}
	for _, k := range state.Kinds() {
		schema[apitest.PathOf(k)[1:]] = apiTypesOf(s.t, k).input
	}
	m, err := manifest.Read([]manifest.Source{{Name: "export", Text: yaml.String()}}, schema)
	must(s.t, err)
	fromYAML, err := m.JSON()
	must(s.t, err)
	var page struct{ Parts []string }
	s.decode(s.ok(http.MethodGet, "/dashboard/export", ""), &page)
	fromPage := s.ok(http.MethodPost, "/dashboard/manifest", apitest.Doc{"text": strings.Join(page.Parts, "")}.String())

	for format, document := range map[string]string{"JSON": exported, "YAML": string(fromYAML), "the dashboard's YAML": fromPage} {
		var result api.ApplyResult
		s.decode(withoutWarnings(s.ok(http.MethodPost, "/apply?prune=true&dry_run=true", document)), &result)
		wantEqual(s.t, "changes by applying "+format, []api.ObjectChange{}, result.Objects)

		other, doc := newSite(s.t, 2), apitest.DocOf(json.RawMessage(document))
		for _, o := range config.Objects {
			if o.Kind == state.KindToken || o.Kind == state.KindSource { // tokens are not part of an export, and may refer to a source
				other.write(o, o.Body.String())
			}
		}
		doc["secrets"] = other.wantMissingSecrets(document, s.secrets())
		var copied api.ApplyResult
		s.decode(withoutWarnings(other.ok(http.MethodPost, "/apply", doc.String())), &copied)
		wantEqual(s.t, "missing secrets after supplying them", nil, copied.MissingSecrets)
		wantEqual(s.t, format+" in another cluster", withoutGeneratedSecrets(s.specs()), withoutGeneratedSecrets(other.specs()))

		var again api.ApplyResult
		s.decode(withoutWarnings(other.ok(http.MethodPost, "/apply", doc.String())), &again)
		wantEqual(s.t, "changes by applying the same secrets again", []api.ObjectChange{}, again.Objects)
	}
}

// checkAPITypes checks that the types in package api preserve every field. It creates each object through its input
// type, reads it into its response type, and sends that response back.
func checkAPITypes(s *site, config apitest.Configuration) {
	other := newSite(s.t, 2)
	for _, o := range config.Objects {
		other.write(o, s.through(apiTypesOf(s.t, o.Kind).input, o.Body.String()))
	}
	wantEqual(s.t, "written through the input types", withoutGeneratedSecrets(s.specs()), withoutGeneratedSecrets(other.specs()))

	want := s.specs()
	for _, o := range config.Objects {
		if read := s.through(apiTypesOf(s.t, o.Kind).response, s.ok(http.MethodGet, o.Path(), "")); o.Kind != state.KindToken {
			s.ok(http.MethodPut, o.Path(), read)
		}
	}
	wantEqual(s.t, "read and written back", withEffectiveValues(want), withEffectiveValues(s.specs()))
}

// withEffectiveValues sets each pool's max_ejection to its effective value. Its default depends on base_ejection and is
// not stored, but responses show it, so sending a response back with PUT stores it.
func withEffectiveValues(specs map[string]state.Spec) map[string]state.Spec {
	for _, spec := range specs {
		if pool, ok := spec.(*state.PoolSpec); ok {
			pool.Outlier.MaxEjection = pool.Outlier.WithDefaults().MaxEjection
		}
	}
	return specs
}

// checkChanges checks that updates can be rolled back. It replaces each object in config with the minimal and then the
// full version of its counterpart in next, and rolls back each change.
func checkChanges(s *site, config, next apitest.Configuration) {
	want := s.specs()
	for i, o := range config.Objects {
		for _, body := range []apitest.Doc{next.Objects[i].Seed, next.Objects[i].Body} {
			before := s.store.View().Index
			if o.Kind == state.KindToken {
				s.ok(http.MethodPatch, o.Path(), body.String())
			} else {
				s.write(o, body.String())
			}
			if _, changed := s.store.View().Change(before + 1); changed {
				s.rollBack(before + 1)
			}
			wantEqual(s.t, "after the rollback of a change of "+o.ID, want, s.specs())
		}
	}
}

// checkDeletions deletes all objects one by one, and then rolls back each deletion in turn.
func checkDeletions(s *site, config apitest.Configuration) {
	want := s.specs()
	var deletions []uint64
	for _, o := range slices.Backward(config.Objects) {
		if o.Kind != state.KindSettings {
			s.ok(http.MethodDelete, o.Path()+"?force=true", "")
			deletions = append(deletions, s.store.View().Index)
		}
	}
	if left := s.specs(); len(left) != 1 {
		s.t.Errorf("%d objects are left, want only the settings", len(left))
	}
	for _, index := range slices.Backward(deletions) {
		s.rollBack(index)
	}
	wantEqual(s.t, "after the rollbacks", want, s.specs())
}

// Setting a long base_ejection raises the default value of max_ejection. The export must still omit max_ejection.
func TestExport_omitsDependentDefault(t *testing.T) {
	t.Parallel()
	for _, pool := range []string{
		`{"outlier":{"base_ejection":"1h"}}`,
		`{"outlier":{"base_ejection":"1h"},"type":"bbb","health":{"type":"http"}}`, // has no short form, because its default check differs
	} {
		h := newHarness(t)
		h.do(http.MethodPut, "/pools/p", pool).want(http.StatusCreated)
		if got := h.do(http.MethodGet, "/apply", "").want(http.StatusOK).body; !strings.Contains(got, "base_ejection") || strings.Contains(got, "max_ejection") {
			t.Errorf("export = %s, want base_ejection and no max_ejection", got)
		}
	}
}
