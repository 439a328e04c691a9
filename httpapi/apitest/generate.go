package apitest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/certtest"
)

// Servers holds the test servers' addresses. A node that runs a generated configuration connects to no other address.
type Servers struct {
	HTTP string // IP address and port
	DNS  string
}

// Object is one generated object, as the API accepts it.
type Object struct {
	Kind state.Kind
	ID   string
	Body Doc
	Seed Doc     // the minimal valid object that Body was derived from
	URLs []Field // the fields of Body that accept only URLs
}

// PathOf returns the API path of the collection for kind k.
func PathOf(k state.Kind) string { return "/" + strings.TrimSuffix(string(k), "s") + "s" }

// Path returns the API path of the object.
func (o Object) Path() string {
	if o.Kind == state.KindSettings {
		return PathOf(o.Kind)
	}
	return PathOf(o.Kind) + "/" + o.ID
}

// Request returns the method and path that create the object.
func (o Object) Request() (method, path string) {
	if o.Kind == state.KindToken { // tokens have no PUT
		return http.MethodPost, PathOf(o.Kind)
	}
	return http.MethodPut, o.Path()
}

// Configuration is the result of [Generate].
type Configuration struct {
	Objects []Object          // referenced objects come first
	Markers map[string]string // field names, keyed by the unique string placed in each secret
}

// Generate returns a valid configuration that sets as many fields of every kind as it can. It starts from the [seeds] and
// tries generic values for every field that reflection finds, so a new field usually needs no change here.
//
// The same seed gives the same values, except for certificates and times. Every seed gives the same IDs. Pass the zero
// Servers only if no node will act on the configuration: then any field may get any host name.
func Generate(t testing.TB, seed uint64, servers Servers) Configuration {
	t.Helper()
	g := &generator{
		rand: rand.New(rand.NewPCG(seed, 0)), ca: certtest.New(t, "ca"), offline: servers == Servers{},
		server: cmp.Or(servers.HTTP, "192.0.2.1:8443"), dns: cmp.Or(servers.DNS, "192.0.2.53:53"),
		view: state.NewView(), markers: map[string]string{}, covered: map[string]bool{},
	}
	_, port, err := net.SplitHostPort(g.server)
	if err != nil {
		t.Fatal(err)
	}
	g.port = json.Number(port)
	leaf := g.ca.Leaf("site.example.org")
	g.markers[keyLine(leaf.Key)] = "certificate.private_key"
	escape := func(s string) string { return strings.ReplaceAll(s, "\n", `\n`) }
	variables := strings.NewReplacer("$server", g.server, "$port", port, "$dns", g.dns,
		"$ca", escape(g.ca.PEM()), "$certificate", escape(leaf.Cert), "$key", escape(leaf.Key), "$time", g.time())

	var out Configuration
	for _, g.kind = range state.KindsByDependency() {
		g.fields = slices.DeleteFunc(Fields(g.kind), func(f Field) bool { return f.InputOnly() || f.ReadOnly() })
		texts := seeds()[g.kind]
		if len(texts) == 0 {
			texts = []string{`{}`}
		}
		for i, text := range texts {
			doc := Doc{"id": fmt.Sprintf("%s-%d", g.kind, i)}
			if err := json.Unmarshal([]byte(variables.Replace(text)), &doc); err != nil {
				t.Fatalf("seed %d of kind %s: %v", i, g.kind, err)
			}
			o := Object{Kind: g.kind, ID: fmt.Sprint(doc["id"]), Seed: g.withSecrets(doc)}
			if errs := g.check(o.Seed); len(errs) > 0 {
				t.Fatalf("seed %d of kind %s is not valid: %v", i, g.kind, errs)
			}
			o.Body = g.fill(o.Seed)
			o.URLs = g.urlFields(o.Body)
			o.Body = g.withPasswords(o.Body, o.URLs)
			spec, _ := g.decode(o.Body)
			g.view, _ = g.apply(spec)
			out.Objects = append(out.Objects, o)
		}
	}
	out.Markers = g.markers
	return out
}

type generator struct {
	rand    *rand.Rand
	ca      *certtest.Authority
	server  string
	port    json.Number // the port in g.server
	dns     string
	offline bool

	view    *state.View // contains the objects generated so far
	markers map[string]string
	covered map[string]bool // names of the fields that are set in at least one generated object

	kind   state.Kind // the kind being generated
	fields []Field    // the fields of the kind being generated
}

// fill sets every unset field of doc for which it finds a valid value.
func (g *generator) fill(doc Doc) Doc {
	var order, later []Field // set not-yet-covered fields first, so that a mutually exclusive field cannot block them
	for _, f := range shuffled(g, g.fields) {
		if g.covered[f.Name] {
			later = append(later, f)
		} else {
			order = append(order, f)
		}
	}
	order = append(order, later...)
	for pass, helpers := range []int{0, 0, 2} { // several passes, because a field may depend on a later field
		for _, f := range order {
			if len(doc.Get(f)) > 0 || pass > 0 && g.covered[f.Name] {
				continue
			}
			if next, ok := g.set(doc, f, helpers); ok {
				doc = g.lengthen(next, f)
			}
		}
	}
	for _, f := range g.fields {
		g.covered[f.Name] = g.covered[f.Name] || f.IsSet(doc)
	}
	return doc
}

// set assigns to f the first candidate value that is valid and changes the stored object. If validation requires other
// fields, set fills them in too, up to the number given by helpers.
func (g *generator) set(doc Doc, f Field, helpers int) (Doc, bool) {
	before, _ := g.decode(doc)
	for _, value := range g.values(doc, f) {
		next := doc.With(f, value)
		if !g.covered[f.Name] && !f.IsSet(next) { // the first object to set a field must give it a non-zero value
			continue
		}
		after, errs := g.decode(next)
		if len(errs) == 0 {
			if reflect.DeepEqual(before, after) {
				continue
			}
			if _, errs = g.apply(after); len(errs) == 0 {
				return next, true
			}
		}
		if helpers == 0 || slices.ContainsFunc(errs, f.concerns) {
			continue
		}
		for _, other := range g.fields {
			if other.concerns(errs[0]) && len(next.Get(other)) == 0 {
				if next, ok := g.set(next, other, helpers-1); ok {
					return next, true
				}
			}
		}
	}
	return doc, false
}

// concerns reports whether an error is about the field or one of its entries.
func (f Field) concerns(e state.FieldError) bool {
	parts := strings.Split(strings.TrimPrefix(e.Pointer, "/"), "/")
	return len(parts) >= len(f.Path) && slices.EqualFunc(f.Path, parts[:len(f.Path)], func(a, b string) bool { return a == b || a == each })
}

// lengthen adds a second element to a list, so that its order matters.
func (g *generator) lengthen(doc Doc, f Field) Doc {
	first, isList := doc.Get(f)[0].([]any)
	if !isList {
		return doc
	}
	for _, value := range g.values(doc, f) {
		second, _ := value().([]any)
		next := doc.With(f, func() any { return slices.Concat(first, second) })
		if !reflect.DeepEqual(first, second) && len(g.check(next)) == 0 {
			return next
		}
	}
	return doc
}

// withSecrets replaces each "$secret" placeholder in doc with a valid secret.
func (g *generator) withSecrets(doc Doc) Doc {
	for _, f := range g.fields {
		if !slices.Contains(doc.Get(f), any("$secret")) {
			continue
		}
		for _, value := range g.values(doc, f) {
			next := doc.With(f, value)
			if _, errs := g.decode(next); !slices.ContainsFunc(errs, f.concerns) {
				doc = next
				break
			}
		}
	}
	return doc
}

// urlFields returns the fields of an object that accept only URLs.
func (g *generator) urlFields(doc Doc) (out []Field) {
	for _, f := range g.fields {
		values := doc.Get(f)
		if len(values) > 0 && strings.HasPrefix(fmt.Sprint(values[0]), "https://") && len(g.check(doc.With(f, constant("other://"+g.server)))) > 0 {
			out = append(out, f)
		}
	}
	return out
}

// withPasswords puts a password into each of the URL fields that accepts one.
func (g *generator) withPasswords(doc Doc, urls []Field) Doc {
	for _, f := range urls {
		url := strings.Replace(fmt.Sprint(doc.Get(f)[0]), "://", "://user:"+g.marker(f)+"@", 1)
		if next := doc.With(f, constant(url)); len(g.check(next)) == 0 {
			doc = next
		}
	}
	return doc
}

// decode validates an object in isolation, and returns it as it would be stored in the log.
func (g *generator) decode(doc Doc) (state.Spec, []state.FieldError) {
	spec := state.NewSpec(g.kind)
	if err := json.Unmarshal(marshal(doc), spec); err != nil {
		return nil, []state.FieldError{{Message: err.Error()}}
	}
	var errs []state.FieldError
	for _, f := range state.SecretsOf(spec) {
		if !f.Sealed || *f.Texts[0] == "" {
			continue
		}
		if checker, ok := spec.(state.SecretChecker); ok {
			if message := checker.CheckSecret(f.Pointer, *f.Texts[0]); message != "" {
				errs = append(errs, state.FieldError{Pointer: f.Pointer, Message: message})
			}
		}
		*f.Texts[0] = "sealed"
	}
	if token, ok := spec.(*state.TokenSpec); ok {
		token.Hash = strings.Repeat("0", 64)
	}
	spec.Normalize()
	return spec, append(errs, spec.Validate()...)
}

// check is like decode, but also validates the object against the ones generated so far.
func (g *generator) check(doc Doc) []state.FieldError {
	spec, errs := g.decode(doc)
	if len(errs) == 0 {
		_, errs = g.apply(spec)
	}
	return errs
}

// apply returns the current view with spec added.
func (g *generator) apply(spec state.Spec) (*state.View, []state.FieldError) {
	op := state.Op{Verb: state.VerbPut, Kind: g.kind, ID: spec.ObjectID(), Value: marshal(spec)}
	next, res := state.Apply(g.view, g.view.Index+1, 1, state.Command{Type: state.TypeTxn, At: time.Now(), Protocol: state.CommandProtocol, Ops: []state.Op{op}})
	if res.Refusal != nil {
		return g.view, append(res.Refusal.Errors, state.FieldError{Message: res.Refusal.Message})
	}
	if next.Objects() > g.view.Objects()+1 {
		return g.view, []state.FieldError{{Message: "it creates a pool that has no seed"}}
	}
	return next, nil
}
