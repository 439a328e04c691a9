package main

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/state"
)

const (
	someHash   = "$2y$10$abcdefghijklmnopqrstuuOQiyCxlgf/oeuTqixKmWdcYUh4Hjl0a"
	strictly   = "apply -f - --fail-on-warning"
	fromAFile  = "a.test comes from a file"
	undoesText = "the file undoes change"
)

func sharedFile(more string, users ...string) string {
	var list []string
	for _, name := range users {
		list = append(list, fmt.Sprintf("{name: %s, password_hash: %q}", name, someHash))
	}
	return fmt.Sprintf(`sites: {a.test: {backends: ["h:1", "h:2"], access: {allow: [10.0.0.1, 10.0.0.2]}, auth: {basic: {users: [%s]}}, paths: {/p: {auth: {none: true}}}, %s}}`,
		strings.Join(list, ", "), more)
}

func newSharedWorld(t *testing.T) *world {
	t.Helper()
	w := newWorld(t)
	w.stdin = sharedFile("", "ann", "bob")
	w.must("lbctl apply -f -")
	return w
}

func TestApply_warnsBeforeItUndoes(t *testing.T) {
	t.Parallel()
	for edit, what := range map[string]string{
		"set site a.test --remove-user bob":                                                   "auth of frontend a.test",
		"set site a.test --add-user 'bob:" + strings.Replace(someHash, "abc", "cba", 1) + "'": "auth of frontend a.test",
		"set site a.test --allow 10.0.0.1":                                                    "access of frontend a.test",
		"set frontend a.test --rate-limit 5":                                                  "rate_limit of frontend a.test",
		"set route a.test --max-body 1MB":                                                     "UTC: max_body of route a.test;",
		"set pool a.test --slow-start 5s":                                                     "slow_start of pool a.test",
		"set backend h:1 --weight 5":                                                          "weight of backend h:1",
		"set site a.test h:1 --wait=false":                                                    "UTC: backend h:2",
		"set site a.test/p --set omit_via=true --set retries=1":                               "omit_via and retries of route a.test/p",
		"add site a.test/q":                                                                   "UTC: route a.test/q",
		"delete site a.test/p":                                                                "UTC: route a.test/p",
	} {
		newSharedWorld(t).follow([]siteStep{
			{edit + " --fail-on-warning", 0, texts(fromAFile, "`lbctl export --sites`")},
			{"plan -f -", 0, texts(undoesText)},
			{strictly, exitConflict, texts(undoesText, "which local made at 2026-05-04 10:00 UTC", what)},
			{"apply -f -", 0, texts(undoesText)},
			{strictly, exitUnchanged, nil},
		})
	}
}

func TestApply_undoesNothing(t *testing.T) {
	t.Parallel()
	w := newSharedWorld(t)
	apply := func(file string, code int) {
		t.Helper()
		w.stdin = file
		w.follow([]siteStep{{strictly, code, nil}})
	}
	w.follow([]siteStep{
		{"disable backend h:2", 0, texts("!" + fromAFile)},
		{"maintenance on a.test/p", 0, texts("!" + fromAFile)},
		{"add backend h:7 --pool a.test", 0, texts("!" + fromAFile)},
		{"set site a.test --remove-user bob --set max_body=5", 0, nil},
		{"set site a.test --set max_body=null", 0, nil},
	})
	w.must("lbctl add route up --site a.test --path /p/up --max-body 1MB")
	apply(sharedFile("max_body: 9, retries: 3", "ann", "cy"), 0)

	w.must("lbctl set site a.test --set max_body=7")
	apply(sharedFile("max_body: 7, retries: 3", "ann", "cy"), exitUnchanged) // the file has caught up
	index := w.store.View().Index
	apply(sharedFile("max_body: 7, retries: 3", "ann", "cy"), exitUnchanged)
	if w.store.View().Index != index {
		t.Error("a repeated apply has written to the log")
	}
	apply(sharedFile("max_body: 9", "ann", "bob"), 0)
}

func TestApply_undoesWithoutFullRecord(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.fake.ProtocolErr = state.ErrOldMember
	w.stdin = sharedFile("", "ann", "bob")
	w.must("lbctl apply -f -")
	w.fake.ProtocolErr = nil
	w.follow([]siteStep{
		{"set site a.test --remove-user bob", 0, texts(fromAFile)},
		{"apply -f -", 0, texts(undoesText)},
		{"delete site a.test", 0, texts(fromAFile)},
		{strictly, 0, nil},
		{"set site a.test --remove-user bob", 0, nil},
	})
	for removal := w.store.View().Index; w.store.View().HistoryBase() < removal; {
		if _, err := w.store.Do(t.Context(), state.Command{Type: state.TypeEvent, Event: "something else"}); err != nil {
			t.Fatal(err)
		}
	}
	w.follow([]siteStep{{strictly, exitConflict, texts("the history no longer has: auth of frontend a.test;")}})
}

// Neither another file nor an apply that the cluster has taken back hides a change from the site's file.
func TestApply_undoesAfterOtherApplies(t *testing.T) {
	t.Parallel()
	w := newSharedWorld(t)
	applyOther := func(text string, code int) {
		t.Helper()
		other := filepath.Join(t.TempDir(), "other.yaml")
		if err := os.WriteFile(other, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		w.follow([]siteStep{{"apply -f " + other, code, nil}})
	}
	refused := []siteStep{{strictly, exitConflict, texts("auth of frontend a.test")}, {"apply -f -", 0, nil}}

	w.must("lbctl set site a.test --remove-user bob")
	applyOther(w.must("lbctl export --sites").stdout, exitUnchanged)
	w.follow(refused)

	applyOther(sharedFile("", "ann"), 0)
	w.follow(refused)

	w.must("lbctl set site a.test --remove-user bob")
	w.must("lbctl apply -f -")
	undo := state.Op{Verb: state.VerbPatch, Kind: state.KindFrontend, ID: "site-a.test", Value: []byte(`{"auth":{"remove":{"users":["bob"]}}}`)}
	if _, err := w.store.Do(t.Context(), state.Command{Type: state.TypeTxn, Actor: "lbnode@n1", Ops: []state.Op{undo}}); err != nil {
		t.Fatal(err)
	}
	w.follow(refused)

	w.stdin += "\nnetworks: [{id: office, addresses: [10.0.0.1, 10.0.0.2]}]"
	w.follow([]siteStep{
		{strictly, 0, nil},
		{`set network office -j '{"addresses":["10.0.0.1"]}'`, 0, nil},
		{strictly, exitConflict, texts("addresses of network office")},
		{"set site a.test --main-host b.test --remove-alias a.test --wait=false", 0, nil},
		{strictly, exitConflict, texts("the new name of a.test")},
	})
}

func TestApply_undoesOwnApply(t *testing.T) {
	t.Parallel()
	w := newSharedWorld(t)
	renamed := filepath.Join(t.TempDir(), "renamed.yaml")
	if err := os.WriteFile(renamed, []byte(sharedFile("max_body: 5", "ann", "bob")), 0o600); err != nil {
		t.Fatal(err)
	}
	w.must("lbctl apply -f " + renamed)
	w.follow([]siteStep{{strictly, 0, texts("by applying a file: max_body of route a.test")}})
}

func TestApply_guessDoesNotFail(t *testing.T) {
	t.Parallel()
	w := newSharedWorld(t)
	w.must("lbctl maintenance on a.test")
	w.must("lbctl maintenance off a.test")
	for last := w.store.View().Index; w.store.View().HistoryBase() < last; {
		if _, err := w.store.Do(t.Context(), state.Command{Type: state.TypeEvent, Event: "something else"}); err != nil {
			t.Fatal(err)
		}
	}
	w.stdin = sharedFile("aliases: [b.test]", "ann", "bob")
	w.follow([]siteStep{{strictly, 0, texts("may undo a change")}})
}

// A response has room for ten warnings.
func TestApply_manyUndoneChangesHideNoHarm(t *testing.T) {
	t.Parallel()
	original := sharedFile("", "ann", "bob")
	for _, tt := range []struct{ lastEdit, file, want string }{
		{"add site a.test/q", `sites: {a.test: {redirect: "https://b.test"}, b.test: {backends: ["h:1", "h:2"]}}`, "b.test/ is open"},
		{"add site a.test/q", strings.Replace(original, `"h:1", "h:2"`, `{address: "h:1", weight: 0}`, 1), "no longer served"},
		{"set site a.test --remove-user bob", original, "auth of frontend a.test"},
	} {
		w := newSharedWorld(t)
		for i := range 10 {
			w.must(fmt.Sprint("lbctl add site a.test/", i))
		}
		w.must("lbctl " + tt.lastEdit)
		w.stdin = tt.file
		w.follow([]siteStep{{"apply -f -", 0, texts(tt.want, "more warnings")}})
	}
}
