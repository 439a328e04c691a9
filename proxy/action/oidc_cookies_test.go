package action

import (
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Over HTTPS, a login reads only cookies that no other host and no plain HTTP response can have set.
func TestLoginCookies_everyNameAndPrefix(t *testing.T) {
	t.Parallel()
	names := []string{sessionCookie("company"), pendingCookie + "id", LoginCookiePrefix + "future"}
	prefixes := []string{"", "__Host-", "__host-", "__HOST-", "__Secure-", "__Host-__Host-", "__Host- ", "x", "x__Host-", "=__Host-"}
	for scheme, wantPrefix := range map[string]string{"https": "__Host-", "http": ""} {
		for _, name := range names {
			q := &Request{Scheme: scheme}
			setCookie(q, name, "v", time.Hour)
			if !strings.HasPrefix(q.Cookies[0], wantPrefix+name+"=v;") {
				t.Errorf("over %s, the login sets %s", scheme, q.Cookies[0])
			}
			for _, prefix := range prefixes {
				pair := prefix + name + "=v"
				want := map[string]string{}
				if prefix == wantPrefix {
					want[name] = "v"
				}
				for _, lines := range [][]string{{pair}, {"a=1; " + pair + "; b=2"}, {"__Host-a=1;" + pair}, {"a=1", pair}} {
					q.Parts = headerParts{h: http.Header{"Cookie": lines}}
					if got := maps.Collect(loginCookies(q)); !maps.Equal(got, want) {
						t.Errorf("over %s, the login reads %v from %q, want %v", scheme, got, lines, want)
					}
				}
			}
		}
	}
}

// A reader of its own would not check the prefix.
func TestLoginCookies_isTheOnlyReader(t *testing.T) {
	t.Parallel()
	files, err := filepath.Glob("oidc*.go")
	if err != nil {
		t.Fatal(err)
	}
	readers := 0
	for _, file := range files {
		code, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		if !strings.HasSuffix(file, "_test.go") {
			readers += strings.Count(strings.ToLower(string(code)), `"cookie"`)
		}
	}
	if readers != 1 {
		t.Errorf("the login names the Cookie header in %d places, want only in loginCookies", readers)
	}
}
