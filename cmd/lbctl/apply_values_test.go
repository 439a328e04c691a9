package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/state"
)

func TestApply_hidesFilledHeaders(t *testing.T) {
	t.Parallel()
	for _, field := range []string{
		"backends: h:1, request_headers: {X-Key: !env KEY}",
		`backends: h:1, request_headers: {add: {x-key: "Bearer ${KEY}"}}`,
		"backends: h:1, response_headers: {set: {<<: *shared}}",
		"backends: h:1, health: {headers: *shared}",
		"backends: h:1, auth: {forward: {pool: a.test, headers: {X-Key: !env KEY}}}",
		"respond: {status: 200, headers: {X-Key: !env KEY}}",
	} {
		file := "variables: [KEY]\nx-shared: &shared {X-Key: !env KEY}\nsites: {a.test: {" + field + ", paths: {/a: h:2}}}"
		w := newWorld(t)
		for i, command := range []string{"plan", "apply", "plan -o json", "plan -o yaml", "apply --fail-on-warning"} {
			w.env = append(w.env, fmt.Sprint("KEY=s3cret", i))
			got := w.withFile(command, file)
			isHidden := strings.Contains(got.stdout, hiddenValue) && !strings.Contains(got.stdout+got.stderr, "s3cret")
			if got.code != exitDone || !isHidden || strings.Count(got.stderr, "all viewers will see it") != 1 {
				t.Errorf("%s with %s = %+v", command, field, got)
			}
		}
		if export := w.must("lbctl export").stdout; !strings.Contains(export, "s3cret4") {
			t.Errorf("%s was stored as\n%s", field, export)
		}
	}
}

func TestApply_awkwardFilledHeaders(t *testing.T) {
	t.Parallel()
	const file = "sites: {a.test: {request_headers: {X-Key: !env KEY}, paths: {/a: h:2}}}"
	for _, tt := range []struct {
		value, want string
		code        int
	}{
		{"s3cret\r", "line breaks", exitInvalid},
		{"s3cret ", "whitespace", exitInvalid},
		{"{s3cret}", "starts no placeholder", exitInvalid},
		{"{{s3cret}}", "not sent as it is", exitDone},
	} {
		w := newWorld(t)
		w.env = append(w.env, "KEY="+tt.value)
		for _, command := range []string{"validate", "plan", "apply -o json"} {
			got := w.withFile(command, file)
			if got.code != tt.code || !strings.Contains(got.stderr, tt.want) || strings.Contains(got.stdout+got.stderr, "s3cret") {
				t.Errorf("%s with %q = %+v", command, tt.value, got)
			}
		}
	}
}

func TestValidate_unfilledSecret_everyField(t *testing.T) {
	t.Parallel()
	const unfilled = `"${S}"`
	files := []string{
		`secrets: {frontend/a/secret: "${S}"}`,
		`sites: {a.test: {health: {authorization: "${S}"}}}`,
		`frontends: [{id: a, bbb: {secrets: [good, "${S}"]}}]`,
		"variables: [S]\n---\nfrontends:\n- secret: ${S}",
		"frontends: [{id: a, secret: !env UNEXPANDED}]",
	}
	for _, k := range state.Kinds() {
		if k == state.KindToken { // a file has no tokens
			continue
		}
		for _, f := range state.SecretsOf(state.NewSpec(k)) {
			value := unfilled
			for _, key := range slices.Backward(strings.Split(f.Pointer, "/")[1:]) {
				value = "{" + key + ": " + value + "}"
			}
			files = append(files, fmt.Sprintf("%ss: [%s]", k, value))
		}
	}
	w := newWorld(t)
	w.env = append(w.env, "UNEXPANDED=${S}")
	for _, file := range files {
		if got := w.withFile("validate", file); !strings.Contains(got.stderr, "is the literal text ${S}") {
			t.Errorf("%s = %+v, want a warning", file, got)
		}
	}
	for _, auth := range []string{`basic: {users: [{name: a, password_hash: "${S}"}]}`, `keys: {keys: [{name: a, hash: "${S}"}]}`} {
		if got := w.withFile("apply", "sites: {a.test: {auth: {"+auth+"}}}"); got.code != exitInvalid {
			t.Errorf("%s = %+v, want an error", auth, got)
		}
	}
}

const htpasswdHash = "{SHA}W6ph5Mm5Pz8GgiULbPgzG37mj9g="

// withValues applies a site that refers to a fixed set of variables and files.
func (w *world) withValues(entry string) outcome {
	w.t.Helper()
	dir := w.t.TempDir()
	for name, text := range map[string]string{
		"sites.yaml": "variables: [TWO, STATUS]\nsites:\n  a.test: " + entry,
		"office":     "# the office\r\n10.0.0.0/8 ; VPN\r\n\r\n2001:db8::1\r\n",
		"comments":   "# nobody\n",
		"netmask":    "10.0.0.0 255.0.0.0\n",
		"users":      "# staff\nann:" + htpasswdHash + "\r\nbob:" + htpasswdHash + ":Bob\n",
		"no-hash":    "ann:" + htpasswdHash + "\nbob\n",
		"page.html":  "<p>Hi\n",
		"build.txt":  "503\n",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			w.t.Fatal(err)
		}
	}
	w.env = append(w.env, "TWO=h:1, [2001:db8::1]:2", "SPACED=h:1 h:2", "STATUS=503", "BUILD=42", "CR=2\r", "GROUP=cn=staff,dc=a")
	w.settle("providers: [{id: company, issuer: 'https://id.test', client_id: a, client_secret: b}]", "")
	return w.line("lbctl apply -f " + filepath.Join(dir, "sites.yaml"))
}

func TestApply_valuesEqualLongForms(t *testing.T) {
	t.Parallel()
	const html = "Content-Type: text/html; charset=utf-8"
	for _, tt := range []struct{ short, long string }{
		{"${TWO}", `[h:1, "[2001:db8::1]:2"]`},
		{`{backends: ["${TWO}", h:3], paths: {/a: !env SPACED}}`, `{backends: [h:1, "[2001:db8::1]:2", h:3], paths: {/a: [h:1, h:2]}}`},
		{"{backends: !env SPACED}", "[h:1, h:2]"},
		{"{access: {allow: !file office}}", `{access: {allow: [10.0.0.0/8, "2001:db8::1"]}}`},
		{"{access: {deny: [!file office, 192.0.2.1]}}", `{access: {deny: [10.0.0.0/8, "2001:db8::1", 192.0.2.1]}}`},
		{"{auth: {basic: {users: !file users}}}", fmt.Sprintf("{auth: {basic: {users: [{name: ann, password_hash: %q}, {name: bob, password_hash: %[1]q}]}}}", htpasswdHash)},
		{"{login: {provider: company, groups: all staff}}", "{login: {provider: company, groups: [all staff]}}"},
		{`{respond: "${STATUS}", paths: {/a: {respond: !env STATUS}}}`, "{respond: 503, paths: {/a: {respond: 503}}}"},
		{"{rate_limit: !env CR, retries: !env CR}", "{rate_limit: 2, retries: 2}"},
		{"{respond: !env BUILD}", "{respond: {status: 200, body: 42}}"},
		{"{respond: !file build.txt}", "{respond: {status: 200, body: 503}}"},
		{"{respond: !file page.html}", "{respond: {status: 200, body: <p>Hi, headers: {" + html + "}}}"},
		{"{respond: {status: 503, body: !file page.html, headers: {A: b}}}", "{respond: {status: 503, body: <p>Hi, headers: {A: b, " + html + "}}}"},
		{"{respond: {status: 200, body: !file page.html, <<: {headers: {content-type: a/b}}}}", "{respond: {status: 200, body: <p>Hi, headers: {content-type: a/b}}}"},
	} {
		w := newWorld(t)
		if got := w.withValues(tt.short); got.code != exitDone {
			t.Errorf("%s = %+v", tt.short, got)
			continue
		}
		w.wantUnchanged("sites: {a.test: "+tt.long+"}", "")
	}
}

func TestApply_unclearListsAreRejected(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ entry, want string }{
		{"{access: {allow: !file comments}}", "line 3: the value for allow contains no address"},
		{"{access: {deny: !file netmask}}", "10.0.0.0 255.0.0.0"},
		{"{auth: {basic: {users: !file comments}}}", "contains no user"},
		{"{auth: {basic: {users: !file no-hash}}}", "line 2 of the value for users is not NAME:HASH"},
		{"{login: {provider: company, groups: !env GROUP}}", "must be a list"},
	} {
		if got := newWorld(t).withValues(tt.entry); got.code != exitInvalid || !strings.Contains(got.stderr, tt.want) {
			t.Errorf("%s = %+v, want %q", tt.entry, got, tt.want)
		}
	}
}
