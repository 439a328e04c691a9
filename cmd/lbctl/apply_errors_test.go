package main

import (
	"regexp"
	"strings"
	"testing"
)

func TestValidate_namesTheRightKey(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for key, want := range map[string]string{
		"allow":                 "did you mean access: {allow: …}",
		"root":                  "did you mean files: {root: …}?",
		"headers":               "did you mean request_headers or response_headers?",
		"basic_auth":            "did you mean auth: {basic: …}?",
		"proxy_pass":            "write backends: [",
		"server_name":           "write aliases: [",
		"return":                `"return"; write redirect: `,
		"files: /srv, fallback": "write files: {root: DIRECTORY, fallback: index.html}",
		"nonsense":              "`lbctl example site`",
	} {
		for _, entry := range []string{"{KEY: x}", "{paths: {/a: {KEY: x}}}"} {
			got := w.withFile("validate", "sites: {a.test: "+strings.Replace(entry, "KEY", key, 1)+"}")
			if got.code != exitInvalid || !strings.Contains(got.stderr, want) {
				t.Errorf("%s in %s: exit code %d, %s; want %q", key, entry, got.code, got.stderr, want)
			}
		}
	}
}

func TestValidate_namesTheRightPlace(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	for entry, want := range map[string]string{
		"{tls: internal}":                  "issuer: local",
		"{paths: {/a: {aliases: b.test}}}": "move it from the path to the site",
		"{auth: {users: x}}":               "basic: {users: …}",
	} {
		if got := w.withFile("validate", "sites: {a.test: "+entry+"}"); got.code != exitInvalid || !strings.Contains(got.stderr, want) {
			t.Errorf("%s = %+v, want %q", entry, got, want)
		}
	}
}

func TestValidate_acceptsTranslations(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	advised := regexp.MustCompile(`; write (.*?)( in the site|, or .*)? \(- line`)
	for key := range strings.FieldsSeq("to domains location static spa gzip header_up header_down request_body proxy_read_timeout limit_req redir health_uri balance") {
		found := advised.FindStringSubmatch(w.withFile("validate", "sites: {a.test: {"+key+": x}}").stderr)
		if found == nil {
			t.Fatalf("%s has no translation", key)
		}
		if got := w.withFile("validate", "sites:\n  a.test:\n    "+found[1]); got.code != exitDone {
			t.Errorf("%s = %+v", found[1], got)
		}
	}
}
