package e2e

import (
	"crypto/ed25519"
	"encoding/base64"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/lbnode/lbnode/fsm"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/certtest"
)

var slowAdviceFlag = flag.Bool("e2e.slow-advice", false, "also run the pages of TestAdvice that take minutes")

// TestAdvice provokes findings, follows the fix that each one prints, and checks that the finding ends. The pages in
// testdata/advice are written like those of TestGuides. Those named slow-* only run in make test-advice.
func TestAdvice(t *testing.T) {
	t.Parallel()
	pages, err := os.ReadDir("testdata/advice")
	if err != nil {
		t.Fatal(err)
	}
	for _, page := range pages {
		t.Run(strings.TrimSuffix(page.Name(), ".md"), func(t *testing.T) {
			if strings.HasPrefix(page.Name(), "slow-") && !*slowAdviceFlag {
				t.Skip("needs -e2e.slow-advice")
			}
			t.Parallel()
			runIsolated(t, "../test/e2e/testdata/advice/"+page.Name(), binDir)
		})
	}
}

// startAdviceServers starts backends that are slow (port 7001), find nothing (7002), fail (7003) or hang unless the query has
// "now" (7004), and an issuer with its discovery document and keys (7443).
func (l *guideLab) startAdviceServers(ca *certtest.Authority) {
	l.t.Helper()
	l.serve(":7001", http.HandlerFunc(func(http.ResponseWriter, *http.Request) { <-time.After(2 * time.Second) }))
	l.serve(":7002", http.NotFoundHandler())
	l.serve(":7003", http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusInternalServerError) }))
	l.serve(":7004", http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if !r.URL.Query().Has("now") {
			<-r.Context().Done()
		}
	}))
	key, _, err := ed25519.GenerateKey(nil)
	if err != nil {
		l.t.Fatal(err)
	}
	l.serve(":7443", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/.well-known/openid-configuration" {
			fmt.Fprintf(w, `{"issuer":"%[1]s","authorization_endpoint":"%[1]s/authorize","token_endpoint":"%[1]s/token","jwks_uri":"%[1]s/keys"}`, "https://"+r.Host)
			return
		}
		fmt.Fprintf(w, `{"keys":[{"kty":"OKP","crv":"Ed25519","x":%q}]}`, base64.RawURLEncoding.EncodeToString(key))
	}), ca.Leaf("*.internal").TLS(l.t))
}

// addedRecords returns the A record that a page has added by writing an address to the file $HOSTS/NAME.
func (l *guideLab) addedRecords(name string, qtype uint16) []string {
	address, err := os.ReadFile(filepath.Join(l.dir, strings.TrimSuffix(name, ".")))
	if err != nil || len(address) == 0 || qtype != dns.TypeA {
		return nil
	}
	return []string{"A " + strings.TrimSpace(string(address))}
}

// Older versions have stored objects that the API now rejects.
func TestAdvice_storedMistakes(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	n, port := c.nodes[0], func() string { _, port, _ := strings.Cut(freeAddr(t), ":"); return port }
	c.serve(1)
	n.term(formTime)
	file := fsm.ViewFile{Path: n.viewFile()}
	v, err := file.Load()
	if err != nil {
		t.Fatal(err)
	}
	stream := []byte(`{"address":"127.0.0.1","port":` + port() + `,"backend_pool":"web"}`)
	v, res := state.Apply(v, v.Index, v.Term, state.Command{Type: state.TypeTxn, Ops: []state.Op{
		{Verb: state.VerbCreate, Kind: state.KindStream, ID: "a", Value: stream},
		{Verb: state.VerbCreate, Kind: state.KindStream, ID: "b", Value: stream},
		{Verb: state.VerbCreate, Kind: state.KindPool, ID: "a", Value: []byte(`{}`)},
		{Verb: state.VerbCreate, Kind: state.KindPool, ID: "b", Value: []byte(`{"fallback":"a"}`)},
		{Verb: state.VerbPatch, Kind: state.KindPool, ID: "a", Value: []byte(`{"fallback":"b"}`)},
	}})
	if res.Refusal != nil {
		t.Fatal(res.Refusal)
	}
	if err := file.Save(v); err != nil {
		t.Fatal(err)
	}
	n.start()
	c.formed(n)

	lbctl := n.ctl(t)
	statusShows(t, n, "run `lbctl set pool a --fallback=`")
	n.awaitFindings("fallback_cycle", 1)
	lbctl.run(0, "set", "pool", "a", "--fallback=")
	n.awaitFindings("fallback_cycle", 0)

	n.awaitFindings("port_conflict", 2)
	lbctl.run(0, "set", "stream", "b", "--port", port())
	n.awaitFindings("port_conflict", 0)
}

func TestAdvice_logBlocked(t *testing.T) {
	t.Parallel()
	path, r := logPipe(t)
	_, n := startInShell(t, fmt.Sprintf("exec 2>%q", path))
	n.awaitFindings("log_blocked", 1)
	go io.Copy(io.Discard, r)
	n.awaitFindings("log_blocked", 0)
}

func TestAdvice_versionsDiffer(t *testing.T) {
	t.Parallel()
	for _, version := range []string{"0.3.0", lastRelease(t)} {
		t.Run(version, func(t *testing.T) { finishUpgrade(t, version) })
	}
}

// finishUpgrade follows the advice for a cluster in which one node runs an earlier version.
func finishUpgrade(t *testing.T, version string) {
	c := &cluster{t: t}
	old, current := c.add(), c.add()
	old.binary = binaryOf(t, version)
	c.start()
	current.awaitFindings("versions_differ", 1)
	old.term(formTime)
	old.binary = ""
	old.start()
	c.formed(old, current)
	current.awaitFindings("versions_differ", 0)
}
