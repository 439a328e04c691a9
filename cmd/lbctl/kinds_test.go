package main

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/httpapi/apitest"
	"github.com/lbnode/lbnode/state"
)

// TestKinds runs add, show, list, set, apply, delete and completion for an object of every kind. Tokens and settings
// have their own commands.
func TestKinds(t *testing.T) {
	t.Parallel()
	samples := apitest.Samples(t)
	nouns := map[string]*resource{}
	for _, n := range newApp(nil, nil, nil, nil).resources() {
		nouns[n.name] = n
	}
	for _, k := range state.Kinds() {
		if k == state.KindToken || k == state.KindSettings {
			continue
		}
		n, s := nouns[string(k)], samples[k]
		if n == nil {
			t.Errorf("cmd/lbctl/resource.go: resources lacks the kind %s", k)
			continue
		}
		t.Run(n.name, func(t *testing.T) {
			t.Parallel()
			n.hasFlags(t)
			w := newWorld(t)
			w.must("lbctl add pool default")
			add := []string{"add", n.name, "-j", `{"id":"x",` + s.Body[1:]}
			if k == state.KindProvider { // the sample's issuer does not exist
				add = append(add, "--check=false")
			}
			w.says("created", add...)
			w.says("x\n", "show", n.path, "-o", "name")
			w.says("x", "show", n.name, "x")
			w.says("x", "show", n.path, "-o", "wide")
			w.says("updated", "set", n.name, "x", "-j", s.Patch)
			w.says("x", "__complete", "show", n.name, "")
			w.says(n.name+"\n", "__complete", "add", n.name[:2])
			w.says(n.name+"\n", "__complete", "history", "--kind", "")
			w.says("updated "+n.name+" x", "history", "--kind", n.name)
			if slices.Contains(jsonNames(reflect.TypeFor[api.ApplyInput]()), n.path) && k != state.KindCertificate { // skip certificates, because the sample certificate includes a private key
				w.stdin = fmt.Sprintf(`{%q:[{"id":"x",%s]}`, n.path, s.Body[1:])
				w.says("~ "+n.name+" x", "plan", "-f", "-")
				w.says("applied", "apply", "-f", "-", "--prune")
				w.says(n.path, "apply", "--help")
				w.says(n.path+":\n  - id: x\n", "export")
			}
			w.says("deleted", "delete", n.name, "x", "--force")
		})
	}
}

// says runs lbctl and checks that it succeeds and prints text.
func (w *world) says(text string, args ...string) {
	w.t.Helper()
	if got := w.run(args...); got.code != 0 || !strings.Contains(got.stdout, text) {
		w.t.Errorf("lbctl %q = exit %d, %s%s, want %q", args, got.code, got.stdout, got.stderr, text)
	}
}

// hasFlags checks that the resource has a flag for each writable API field, and no other flags. The drain fields are
// exempt because "lbctl disable" sets them. For routes, pools and frontends, a flag is optional.
func (n *resource) hasFlags(t *testing.T) {
	t.Helper()
	var m reflect.Method
	for method := range reflect.TypeFor[*client.Client]().Methods() {
		if strings.EqualFold(method.Name, n.path) { // VIPs
			m = method
		}
	}
	if m.Name == "" {
		t.Errorf("client/collection.go has nothing for %s", n.path)
		return
	}
	if put, _ := m.Type.Out(0).MethodByName("Put"); put.Type.In(3) != n.input {
		t.Errorf("cmd/lbctl/%s.go: the input is %s, that of package client %s", n.name, n.input, put.Type.In(3))
	}
	var flags []string
	for _, f := range n.fields {
		name, _, _ := strings.Cut(f.path, ".")
		flags = append(flags, name)
	}
	names := jsonNames(n.input)
	for _, name := range names {
		isOfSite := family(n.name) == "site" // --set and -j reach every field
		isGenerated := name == "session_key" // by --end-sessions
		if name != "id" && name != "drain" && name != "maintenance" && !isOfSite && !isGenerated && !slices.Contains(flags, name) {
			t.Errorf("cmd/lbctl/%s.go: there is no flag for %s", n.name, name)
		}
	}
	for _, name := range flags {
		if !slices.Contains(names, name) {
			t.Errorf("cmd/lbctl/%s.go: there is a flag for %s, which %s has not", n.name, name, n.input)
		}
	}
}
