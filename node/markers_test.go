package node

import (
	"encoding/base64"
	"encoding/hex"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/httpapi/apitest"
	"github.com/lbnode/lbnode/state"
)

// markers maps each encoded form of a test secret, such as hex or base64, to the secret's name.
type markers map[string]string

// add registers a secret as plain text, as hex, and as base64 at every possible alignment.
func (m markers) add(secret, name string) {
	m[secret], m[hex.EncodeToString([]byte(secret))] = name, name
	for skip := range 3 {
		whole := []byte(secret[skip : len(secret)-(len(secret)-skip)%3])
		m[base64.StdEncoding.EncodeToString(whole)], m[base64.URLEncoding.EncodeToString(whole)] = name, name
	}
}

// in returns the name of each secret that text contains, with the surrounding text.
func (m markers) in(text string) map[string]string {
	found := map[string]string{}
	for spelling, name := range m {
		if at := strings.Index(text, spelling); at >= 0 {
			found[name] = text[max(at-120, 0):min(at+len(spelling)+20, len(text))]
		}
	}
	return found
}

// markersOf returns the test secrets that a configuration contains, for searching in output. It fails the test if a
// secret field has no test secret.
func markersOf(t *testing.T, config apitest.Configuration) markers {
	t.Helper()
	var bodies strings.Builder
	for _, o := range config.Objects {
		bodies.WriteString(o.Body.String() + o.Seed.String())
	}
	used := markers{}
	for secret, name := range config.Markers {
		one := markers{}
		if one.add(secret, name); len(one.in(bodies.String())) > 0 {
			used.add(secret, name)
		}
	}
	marked := used.in(bodies.String())
	for _, k := range state.Kinds() {
		for _, f := range apitest.Fields(k) {
			if f.Secret && !f.ReadOnly() && !f.InputOnly() && marked[f.Name] == "" {
				t.Errorf("no generated object has a marker in %s", f.Name)
			}
		}
	}
	return used
}

// Every field whose name suggests a secret must be listed in SecretFields. Otherwise it would be stored in backups in
// clear text, and the leak tests would not look for it.
func TestSecrets_areDeclared(t *testing.T) {
	t.Parallel()
	suspicious := regexp.MustCompile(`(secret|passw|passphrase|token|credential|authorization|private|hash|key)[^.]*$`)
	public := []string{
		"frontend.key",                      // not a secret: the tenant's name in URLs
		"issuer.dns.key", "zone.update.key", // not secrets: the names of TSIG keys
		"settings.old_secrets_for",                            // not a secret: a duration
		"certificate.key_type",                                // not a secret: "ecdsa" or "rsa"
		"route.cors.credentials",                              // not a secret: a boolean
		"route.auth.remove.keys", "frontend.auth.remove.keys", // not secrets: the names of API keys
	}
	for _, k := range state.Kinds() {
		for _, f := range apitest.Fields(k) {
			if suspicious.MatchString(f.Name) && !f.Secret && !slices.Contains(public, f.Name) {
				t.Errorf("%s looks like a secret: add it to the kind's SecretFields, or to the public fields here", f.Name)
			}
		}
	}
}
