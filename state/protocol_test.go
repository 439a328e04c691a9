package state

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"
)

// paths adds the JSON path of every field of t, including nested fields, to out with the field's element type.
func paths(at string, t reflect.Type, out map[string]reflect.Type) {
	t = element(t)
	if t.Kind() != reflect.Struct || t == reflect.TypeFor[time.Time]() || reflect.PointerTo(t).Implements(reflect.TypeFor[json.Marshaler]()) {
		return
	}
	for f := range t.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case f.Anonymous && name == "":
			paths(at, f.Type, out)
		case f.IsExported() && name != "-" && out[at+"."+name] == nil:
			out[at+"."+name] = element(f.Type)
			paths(at+"."+name, f.Type, out)
		}
	}
}

// says returns the set of all command types (such as "command=7"), object kinds, field paths and enum values that can
// appear in the Raft log.
func says(t *testing.T) map[string]bool {
	t.Helper()
	types := map[string]reflect.Type{"command": reflect.TypeFor[Command]()}
	for _, k := range AllKinds() {
		types[string(k)] = reflect.TypeOf(NewSpec(k))
	}
	out, enums := map[string]bool{}, constants(t)
	for _, n := range enums["CommandType"] {
		out["command="+n] = true
	}
	delete(enums, "Kind") // kinds are listed separately
	for _, v := range HostVariables() {
		out["route.redirect.host={"+string(v)+"}"] = true
	}
	out["route.rate_limit.per="+PerUser] = true // "user" is a keyword in a free-form string field, so it has to be added manually
	for value := range newerOverrides(newer()) {
		out[value] = true
	}
	out["issuer.directory="+DirectoryLocal] = true
	for _, v := range append(CertVariables(), VarUser) {
		out["route.request_headers={"+string(v)+"}"], out["route.response_headers={"+string(v)+"}"] = true, true
	}
	for _, v := range []string{"{method}", "{scheme}", "{host}", "{uri}"} {
		out["route.auth.forward.sign_in_url="+v], out["frontend.auth.forward.sign_in_url="+v] = true, true
	}
	for kind, typ := range types {
		if kind != "command" {
			out[kind] = true
		}
		fields := map[string]reflect.Type{}
		paths(kind, typ, fields)
		for path, typ := range fields {
			out[path] = true
			for _, value := range enums[typ.Name()] {
				out[path+"="+value] = true
			}
			if typ == reflect.TypeFor[string]() && kind != "command" {
				for _, value := range choices(Kind(kind), strings.Split(path, ".")[1:]) {
					out[path+"="+value] = true
				}
			}
		}
	}
	return out
}

// constants returns the values of the constants declared in the source, by type.
func constants(t *testing.T) map[string][]string {
	t.Helper()
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	out := map[string][]string{}
	for _, name := range files {
		f, err := parser.ParseFile(token.NewFileSet(), name, nil, 0)
		if err != nil {
			t.Fatal(err)
		}
		ast.Inspect(f, func(n ast.Node) bool {
			c, ok := n.(*ast.ValueSpec)
			if !ok {
				return true
			}
			if typ, ok := c.Type.(*ast.Ident); ok && len(c.Values) > 0 {
				if v, ok := c.Values[0].(*ast.BasicLit); ok {
					out[typ.Name] = append(out[typ.Name], strings.Trim(v.Value, `"`))
				}
			}
			return true
		})
	}
	return out
}

var choice = regexp.MustCompile(`^must be one of (.*), got "\?"$`)

// choices returns the allowed values of a string field, by parsing its validation error.
func choices(k Kind, path []string) []string {
	var doc any = "?"
	for _, name := range slices.Backward(path) {
		doc = map[string]any{name: doc}
	}
	raw, err := json.Marshal(doc)
	if err != nil {
		return nil
	}
	_, errs := DecodeSpec(k, raw, nil)
	for _, e := range errs {
		if m := choice.FindStringSubmatch(e.Message); m != nil && e.Pointer == "/"+strings.Join(path, "/") {
			return strings.Split(m[1], ", ")
		}
	}
	return nil
}

// frozen returns the fields and enum values of all releases, read from testdata. Each maps to the protocol version that
// introduced it, or to 0 for versions 1 and 2.
func frozen(t *testing.T) map[string]uint8 {
	t.Helper()
	out := map[string]uint8{}
	for protocol := FirstProtocol; protocol <= releasedProtocol; protocol++ {
		maps.Copy(out, frozenLists(t, fmt.Sprint("v", protocol)))
	}
	return out
}

// releasedProtocol is the command protocol of the latest release.
const releasedProtocol = 7

func frozenLists(t *testing.T, dir string) map[string]uint8 {
	t.Helper()
	out := map[string]uint8{}
	for _, file := range []string{"fields.txt", "values.txt"} {
		raw, err := os.ReadFile(filepath.Join("testdata", dir, file))
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(raw)) {
			name, since, _ := strings.Cut(strings.TrimSpace(line), " ")
			p, _ := strconv.ParseUint(since, 10, 8)
			out[name] = uint8(p)
		}
	}
	return out
}

// Every field and enum value must either be part of a release or be tagged with an unreleased protocol version.
func TestProtocol_everythingHasOne(t *testing.T) {
	t.Parallel()
	can, known, since := says(t), frozen(t), newer()
	for _, thing := range slices.Sorted(maps.Keys(can)) {
		old, released := known[thing]
		kind, _, _ := strings.Cut(thing, ".")
		field, _, _ := strings.Cut(thing, "=")
		switch got := max(since[thing], since[field], since[kind]); { // a field inherits the protocol version of its kind, and a value that of its field
		case released && got != old:
			t.Errorf("newer[%q] = %d: this was released with protocol %d (0 = one of the first two), which stays", thing, got, old)
		case !released && got <= releasedProtocol:
			t.Errorf("%q is new: nodes of the latest release, whose protocol is %d, would drop or refuse it and come to another state.\n"+
				"Give it protocol %d in its since tag, its row of kinds or newerValues, and raise CommandProtocol to match.", thing, releasedProtocol, releasedProtocol+1)
		case !released && got > CommandProtocol:
			t.Errorf("newer[%q] = %d, but CommandProtocol is %d: raise it", thing, got, CommandProtocol)
		}
	}
	for thing := range known {
		if !can[thing] {
			t.Errorf("%q is gone: it is in logs, snapshots and backups, which every later version must read. Put it back.", thing)
		}
	}
	for thing := range since {
		if !can[thing] {
			t.Errorf("newer has %q, which there is not", thing)
		}
	}
}

func TestRequires(t *testing.T) {
	t.Parallel()
	for typ, want := range map[CommandType]uint8{TypeInit: 1, TypeTxn: 1, TypeStates: 1, TypeRestore: 1, TypeBBB: 2, TypeReseal: 2, TypeEvent: 1} {
		b, err := Encode(Command{Type: typ})
		if err != nil {
			t.Fatal(err)
		}
		if got := Requires(b); got != want || got > CommandProtocol {
			t.Errorf("Requires(type %d) = %d, want %d, at most %d", typ, got, want, CommandProtocol)
		}
	}
	if got := Requires(nil); got != 1 {
		t.Errorf("Requires(nothing) = %d, want 1", got)
	}
}

func TestNeeds(t *testing.T) {
	t.Parallel()
	newer := map[string]uint8{
		"backend.zone": 4, "pool.health.body": 5, "pool.algorithm=maglev": 6, "acme": 7, "command.dry": 8, "route.match.headers": 9,
		"command=10": 10, "route.redirect.host={sub}": 11,
	}
	for _, tc := range []struct {
		kind, value string
		want        uint8
	}{
		{"backend", `{"address":"a:1"}`, 1},
		{"backend", `{"address":"a:1","zone":"z"}`, 4},
		{"backend", `{"zone":null}`, 1},
		{"backend", `{"zone":""}`, 1},
		{"backend", `{"zone":{"a":[],"b":null,"c":"","d":false}}`, 1},
		{"backend", `{"zone":{"a":{"b":[]}}}`, 4},
		{"backend", `{"zone":{"a":[],"b":0,"c":"0s","pages":{}}}`, 1},
		{"backend", `{"zone":{"a":[],"b":1}}`, 4},
		{"backend", `{"zone":{"pages":{"a":"b"}}}`, 4},
		{"backend", `{"zone":{"basic":{}}}`, 4},
		{"backend", `{"tags":["zone"]}`, 1},
		{"backend", `{"other":{"zone":1}}`, 1},
		{"pool", `{"zone":"z"}`, 1},
		{"pool", `{"health":{"type":"http","body":"ok"}}`, 5},
		{"pool", `{"algorithm":"maglev","health":{"body":"ok"}}`, 6},
		{"pool", `{"\u0061lgorithm":"maglev"}`, 6},
		{"pool", `{"algorithm":"random"}`, 1},
		{"route", `{"match":[{"headers":{"a":"b"}}]}`, 9},
		{"route", `{"redirect":{"host":"{{www.{sub}"}}`, 11},
		{"route", `{"redirect":{"path":"{sub}"}}`, 1},
		{"acme", `{}`, 7},
		{"token", `{}`, 2},
		{"backend", ``, 1},
	} {
		c := Command{Type: TypeTxn, Ops: []Op{{Verb: VerbPut, Kind: Kind(tc.kind), ID: "x", Value: json.RawMessage(tc.value)}}}
		payload, err := json.Marshal(c)
		if err != nil {
			t.Fatal(err)
		}
		if got := c.needs(payload, additionsOf(newer)); got != tc.want {
			t.Errorf("needs(%s %s) = %d, want %d", tc.kind, tc.value, got, tc.want)
		}
		if got := objectNeeds(Kind(tc.kind), []byte(tc.value), additionsOf(newer)); tc.want > 2 && got != tc.want {
			t.Errorf("objectNeeds(%s %s) = %d, want %d", tc.kind, tc.value, got, tc.want)
		}
	}
	if got := (Command{}).needs([]byte(`{"dry":true}`), additionsOf(newer)); got != 8 {
		t.Errorf("needs of a new field of commands = %d, want 8", got)
	}
	if got := (Command{Type: 10}).needs([]byte(`{}`), additionsOf(newer)); got != 10 {
		t.Errorf("needs of a new type of commands = %d, want 10", got)
	}
	if raw, err := Encode(Command{Type: TypeTxn, Protocol: 4}); err != nil || Requires(raw) != 4 {
		t.Errorf("a command that asks for the rules of protocol 4 needs %d (%v)", Requires(raw), err)
	}
	if raw, err := Encode(orderedEnd()); err != nil || Requires(raw) != 3 {
		t.Errorf("an order that leaves an entry in the history needs %d (%v), want 3", Requires(raw), err)
	}
	if got := (Command{Restore: &Restoration{needs: 5}}).needs([]byte(`{}`), additionsOf(newer)); got != 5 {
		t.Errorf("needs of a restoration = %d, want that of its objects, 5", got)
	}
}

// A command of a future protocol must be rejected rather than partially applied.
func TestDecode_newerProtocol(t *testing.T) {
	t.Parallel()
	b, err := Encode(Command{Type: TypeTxn})
	if err != nil {
		t.Fatal(err)
	}
	b[2] = CommandProtocol + 1
	binary.BigEndian.PutUint32(b[4:], checksum(b))
	if _, err := Decode(b); err == nil || !strings.Contains(err.Error(), fmt.Sprint("version ", CommandProtocol+1)) {
		t.Errorf("Decode = %v, want an unknown command", err)
	}
	if got := Requires(b); got != CommandProtocol+1 {
		t.Errorf("Requires = %d, want %d", got, CommandProtocol+1)
	}
}

// The protocol version that a backup requires depends only on the features that its objects use, not on the commands
// that the cluster has applied.
func TestSpecsProtocol(t *testing.T) {
	t.Parallel()
	newer := map[string]uint8{"backend.tags": 5, "pool.algorithm=random": 4}
	l := newLog(t)
	l.must(parseAll(t, `put pool p {"algorithm":"random"}`)...)
	if got := l.view.specsProtocol(additionsOf(newer)); got != FirstProtocol {
		t.Errorf("a state without a newer command needs %d, want %d", got, FirstProtocol)
	}
	l.view.protocol = 6
	if got := l.view.specsProtocol(additionsOf(newer)); got != 4 {
		t.Errorf("the pool needs %d, want 4", got)
	}
	if got := l.view.SpecsProtocol(); got != FirstProtocol {
		t.Errorf("released objects need %d, want %d", got, FirstProtocol)
	}
}
