package main

import (
	"encoding/json"
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/change/site"
)

// A first file, as a new user would write it, works for staging and for production.
func TestApply_eightSites(t *testing.T) {
	t.Parallel()
	const file = " -f testdata/eight-sites/sites.yaml"
	w := newWorld(t)
	got := w.line("lbctl validate" + file)
	if got.code != exitInvalid || !strings.Contains(got.stderr, "sites.yaml line 13: the variable DOMAIN is not set") || !strings.Contains(got.stderr, "variable API_TOKEN") {
		t.Errorf("validate without variables = %+v", got)
	}
	for domain, rate := range map[string]string{"staging.test": "", "prod.test": "2.5"} {
		w := newWorld(t)
		w.env = append(w.env, "DOMAIN="+domain, "API_TOKEN=a: b # c", "RATE="+rate)
		w.must("lbctl validate" + file)
		w.must("lbctl apply --fail-on-warning" + file)
		if got := w.line("lbctl apply --fail-on-warning --prune" + file); got.code != exitUnchanged {
			t.Errorf("the second apply = %+v", got)
		}
		export := w.must("lbctl export --sites").stdout
		w.wantUnchanged(export, "--prune")
		if rate == "" {
			golden(t, "eight-sites", export)
		} else if f, _ := w.store.View().Frontend("site-shop.prod.test"); f.RateLimit.RequestsPerSecond != 2.5 {
			t.Errorf("the rate limit is %+v, want the variable's value", f.RateLimit)
		}
	}
}

// fieldsBelow returns the keys that lead to each field of a type, and to the fields of its objects.
func fieldsBelow(typ reflect.Type) (all [][]string) {
	for typ.Kind() == reflect.Pointer {
		typ = typ.Elem()
	}
	if typ.Kind() != reflect.Struct || typ == reflect.TypeFor[time.Time]() {
		return nil
	}
	for f := range typ.Fields() {
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		all = append(all, []string{name})
		for _, keys := range fieldsBelow(f.Type) {
			all = append(all, append([]string{name}, keys...))
		}
	}
	return all
}

func TestValidate_showsFormOfEveryField(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	showsForm := regexp.MustCompile(`; write \S|such as|must be (an integer|a number|true or false)`)
	paths, _ := site.EntryType().FieldByName("Paths")
	for _, level := range []struct {
		typ         reflect.Type
		site, place string
	}{{site.EntryType(), "%s", ""}, {paths.Type.Elem(), `{"paths": {"/a.txt": %s}}`, "paths: /a.txt: "}} {
		for batch := range slices.Chunk(fieldsBelow(level.typ), 20) {
			file := "sites:\n"
			for i, keys := range batch {
				value := "[[true]]" // the wrong type for every field
				for _, key := range slices.Backward(keys) {
					value = fmt.Sprintf("{%q: %s}", key, value)
				}
				if keys[0] != "backends" {
					value = `{"backends": "h:1", ` + value[1:]
				}
				file += fmt.Sprintf("  s%d.test: "+level.site+"\n", i, value)
			}
			lines := strings.Split(w.withFile("validate", file).stderr, "\n")
			for i, keys := range batch {
				host := fmt.Sprintf("s%d.test", i)
				place := "lbctl: sites: " + host + ": " + level.place + strings.Join(keys, ": ") + " "
				explains := func(line string) bool {
					return strings.HasPrefix(line, place) && showsForm.MatchString(line) && strings.HasSuffix(line, fmt.Sprintf("(- line %d)", i+2))
				}
				if !slices.ContainsFunc(lines, explains) {
					t.Errorf("no error shows the form of %q: %q", place, slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !strings.Contains(line, " "+host) }))
				}
			}
		}
	}
}

const mistakenSites = `sites:
  a.test:
    backends: h:1
    health: healthz
    rate_limit: 100/s
    access: [10.0.0.0/8]
    client_auth: {mode: required}
    error_pages: {pages: {503: /etc/lbnode/sorry.html}}
    request_headers: {X-Client: $remote_addr, X-Price: $5, X-Bad: "{nothing}"}
    auth: {forward: {pool: login.test}}
    paths:
      /robots.txt: {respond: 99}
      /both: {respond: hello, backends: h:2}
      /office: {access: {allow: [10.0.0.0/8], deny: [0.0.0.0/0]}}
      /moved: {redirect: {host: b.test}}
      /next: {redirect: "https://b.test/$request_uri"}
      /typo: {backend_pool: a.test/apj}
      /gone: {backend_pool: b.test}
      /cors: {cors: {origin: "*", allow: all}}
  b.test: {redirect: "https://a.test", client_auth: {ca: ca.pem}}
  c.test: [h:1, "ftp://h"]
  ${HOST}: h:1
`

func TestApply_mistakesInSites(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	golden(t, "mistaken-sites", w.withFile("apply", mistakenSites).stderr)
	var problem struct{ Errors []struct{ Pointer string } }
	err := json.Unmarshal([]byte(w.withFile("apply -o json", "sites: {a.test: {paths: {/x: {retries: many}}}}").stderr), &problem)
	if err != nil || len(problem.Errors) != 1 || problem.Errors[0].Pointer != "/sites/a.test/paths/~1x/retries" {
		t.Errorf("the JSON error is %+v, %v; want its pointer", problem, err)
	}
}

func TestValidate_warnsAboutIneffectiveSettings(t *testing.T) {
	t.Parallel()
	const file = "sites:\n  a.test:\n    backend_pool: api.internal\n    request_headers: {set: {X-Real-IP: $remote_addr}}\n"
	const want = "lbctl: warning: sites: a.test: request_headers: set: X-Real-IP has nginx's variable $remote_addr, which would be sent literally; write {client_ip} (- line 4)\n"
	w := newWorld(t)
	if got := w.withFile("validate", file); got.code != exitDone || got.stderr != want {
		t.Errorf("validate = %+v, want only %q", got, want)
	}
	for _, command := range []string{"validate", "apply"} {
		if got := w.withFile(command+" --fail-on-warning", file); got.code != exitConflict || !strings.Contains(got.stderr, "write {client_ip}") {
			t.Errorf("%s --fail-on-warning = %+v", command, got)
		}
	}
}

// An ineffective setting gets a warning. Once it is stored, its site can still be applied,
// exported and rolled back.
func TestApply_storedIneffectiveSettings(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.settle("sites: {a.test: h:1}", "")
	for line, want := range map[string]string{
		`set route a.test -j '{"request_headers":{"set":{"X-Client":"$remote_addr"}}}'`: "write {client_ip}",
		`set frontend a.test --allow 10.0.0.0/8 --deny 0.0.0.0/0`:                       "deny takes precedence",
		`set frontend a.test -j '{"error_pages":{"pages":{"503":"sorry.html"}}}'`:       "is the name of a file",
		`set frontend a.test --client-certificate required`:                             "no client is asked for a certificate",
	} {
		if got := w.line("lbctl " + line); !strings.Contains(got.stderr, want) {
			t.Errorf("%s = %+v, want a warning with %q", line, got, want)
		}
	}
	const file = `sites: {a.test: {backends: "h:1", request_headers: {X-Client: $remote_addr}, access: {allow: [10.0.0.0/8], deny: [0.0.0.0/0]}, error_pages: {pages: {503: sorry.html}}}}`
	w.wantUnchanged(file, "")
	long := w.must("lbctl export").stdout
	short := w.must("lbctl export --sites").stdout
	w.wantUnchanged(short, "--prune")
	newWorld(t).settle(short, "")
	w.settle("sites: {a.test: h:1}", "")
	w.must(fmt.Sprint("lbctl rollback ", w.store.View().Index))
	if got := w.must("lbctl export").stdout; got != long {
		t.Errorf("after the rollback, the export is\n%s\nwant\n%s", got, long)
	}
}

func TestApply_mentionsPrune(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	w.settle(sitesFile, "")
	got := w.withFile("apply --fail-on-warning", "sites: {blog.test: 10.0.2.15:8080}")
	if got.code != exitUnchanged || !strings.Contains(got.stdout, "kept shop.test: add --prune") {
		t.Errorf("apply without a site = %+v", got)
	}
}

func TestApply_filledSecretsStayHidden(t *testing.T) {
	t.Parallel()
	const secret = "a-long-random-string"
	const file = "variables: [S]\nsites:\n  a.test:\n    backends: h:1\n    health: {authorization: !env S}\nfrontends:\n  - id: uni\n    key: uni\n    secret: ${S}\n"
	w := newWorld(t)
	w.env = append(w.env, "S="+secret)
	for _, got := range []outcome{w.withFile("plan", file), w.withFile("apply", file), w.line("lbctl history -o json"), w.line("lbctl export")} {
		if got.code != 0 || strings.Contains(got.stdout+got.stderr, secret) {
			t.Errorf("got %+v, want success without the secret", got)
		}
	}
	if got := w.withFile("apply", "variables: [S]\nsites:\n  a.test:\n    auth: ${S}"); got.code != exitInvalid || strings.Contains(got.stderr, secret) {
		t.Errorf("got %+v, want an error without the secret", got)
	}
}
