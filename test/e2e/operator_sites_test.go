package e2e

import (
	"cmp"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/crypto/bcrypt"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/test/testenv"
)

var siteSteps = flag.Int("e2e.operator.steps", 60, "the number of steps for each seed of TestOperator_sites")

var (
	siteHosts = []string{"a.test", "a.example", "b.test", "b.example", "c.test", "c.example"}
	sitePaths = []string{"/admin", "/admin/up", "/admin/up/big", "/api"}
	siteUsers = []string{"bob", "eve", "olga"}
)

// siteOperator changes the hosts, paths and guards of sites at random, and keeps track of what it has asked for.
type siteOperator struct {
	*randomOperator
	sites    wantedSites
	requests int

	warnings []string // those of the current step
	mustWarn []string // texts that those warnings must contain

	previous wantedSites // before the last change
	change   uint64      // the index of the last change, or 0
	exports  []savedSites
	backups  []savedSites
}

// savedSites is a file, and the sites at the time when it was written.
type savedSites struct {
	file  string
	sites wantedSites
}

// TestOperator_sites changes sites in all the ways that lbnode offers. After each step, every kind of client must get what
// the operator has asked for on every host and path. Whatever opens to strangers or stops must have had a warning.
func TestOperator_sites(t *testing.T) {
	if testing.Short() {
		t.Skip("takes half a minute")
	}
	t.Parallel()
	for seed := range strings.SplitSeq(*operatorSeeds, ",") {
		t.Run(seed, func(t *testing.T) {
			t.Parallel()
			o := newSiteOperator(t, seed)
			o.startWithCopies()
			before := o.visitSites(nil)
			for i := 0; i < *siteSteps && !t.Failed(); i++ {
				was := o.sites.clone()
				index := o.lastChange()
				o.warnings = nil
				o.mustWarn = nil
				o.step()
				after := o.visitSites(before)
				o.checkWarnings(was, before, after)
				if last := o.lastChange(); last != index {
					o.previous = was
					o.change = last
				}
				before = after
			}
		})
	}
}

func newSiteOperator(t *testing.T, seed string) *siteOperator {
	number, err := strconv.ParseUint(seed, 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	hash, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	n := newCluster(t, 1, "--trusted-proxies", "127.0.0.1").nodes[0]
	client := siteClient(n.proxy, "", nil)
	client.Transport.(*http.Transport).DisableKeepAlives = false
	t.Cleanup(client.CloseIdleConnections)
	return &siteOperator{randomOperator: &randomOperator{
		ctl: ctl{t: t, env: []string{"LBCTL_API=http://" + n.api}}, n: n, rng: rand.New(rand.NewPCG(testenv.Seed(t, number), 1)), dir: t.TempDir(),
		hash: string(hash), client: client,
	}}
}

// newServer starts a backend that no site has had before.
func (o *siteOperator) newServer() string {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(backendHeader, r.Context().Value(http.LocalAddrContextKey).(net.Addr).String())
	}))
	o.t.Cleanup(s.Close)
	return s.Listener.Addr().String()
}

// lastChange returns the index of the operator's last change.
func (o *siteOperator) lastChange() uint64 {
	var history []api.Change
	o.n.read("/history?limit=10", &history)
	for _, c := range history {
		if c.Actor == "local" { // the leader removes drained backends
			return c.Index
		}
	}
	return 0
}

// attempt runs lbctl, and reports whether the command was accepted.
func (o *siteOperator) attempt(format string, args ...any) bool {
	line := fmt.Sprintf(format, args...)
	code, stdout, stderr := o.try(strings.Fields(line)...)
	o.t.Logf("$ lbctl %s # exit code %d\n%s%s", line, code, stdout, stderr)
	for text := range strings.Lines(stderr) {
		if strings.Contains(text, "warning: ") {
			o.warnings = append(o.warnings, text)
		}
	}
	return code == 0 || code == 64
}

// lbctl runs a command that must be accepted.
func (o *siteOperator) lbctl(format string, args ...any) {
	if !o.attempt(format, args...) {
		o.t.Fatal("the command was rejected")
	}
}

// send sends a request that must be accepted.
func (o *siteOperator) send(method, path, body string) {
	o.t.Logf("%s %s %s", method, path, body)
	a := o.n.must(2, method, path, body)
	o.warnings = append(o.warnings, api.Warnings(a.header)...)
	o.t.Logf("warnings: %q", o.warnings)
}

// outcome sends one request. Each one has another client address, so that failed logins do not add up.
func (o *siteOperator) outcome(v visit) (string, error) {
	o.requests++
	address := fmt.Sprintf("%s%d.%d", strings.TrimSuffix(v.network, "0.0/16"), o.requests/256%256, o.requests%256)
	headers := []string{"X-Forwarded-For", address}
	if v.user != "" {
		headers = append(headers, "Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(v.user+":secret")))
	}
	a, err := exchange(o.client, http.MethodGet, "http://"+v.host+v.path, nil, headers...)
	switch {
	case err != nil:
		return "", err
	case a.status == http.StatusOK:
		return a.header.Get(backendHeader), nil
	case a.status == http.StatusUnauthorized || a.status == http.StatusForbidden:
		return denied, nil
	case a.status == http.StatusPermanentRedirect:
		return redirected, nil
	case a.status == http.StatusNotFound:
		return unserved, nil
	}
	return "", fmt.Errorf("got %s", a)
}

// awaitOutcome returns the wanted outcome of a visit. Until the proxy has the change, it tolerates only the former one.
func (o *siteOperator) awaitOutcome(v visit, former string) (got string) {
	want := o.sites.expects(v)
	var err error
	_ = poll(5*time.Second, func() error { // the last outcome is checked below
		got, err = o.outcome(v)
		if err == nil && got == cmp.Or(former, unserved) && !slices.Contains(want, got) {
			return errors.New("unchanged")
		}
		return nil
	})
	if !slices.Contains(want, got) {
		o.t.Fatalf("%s%s as %+v: got %q (error: %v), want %q; the site is %+v", v.host, v.path, v.clientKind, got, err, want, o.sites.of(v.host))
	}
	return got
}

// visitSites tries every host and path as every kind of client, and checks the outcomes. before holds those of the
// previous step.
func (o *siteOperator) visitSites(before map[visit]string) map[visit]string {
	visitors := []clientKind{stranger, {network: officeNet}, {"olga", publicNet}, {"olga", labNet}}
	for _, user := range siteUsers {
		visitors = append(visitors, clientKind{user, officeNet})
	}
	visitors = append(visitors, clientKind{"bob", labNet}, clientKind{"eve", labNet})
	all := map[visit]string{}
	for _, host := range siteHosts {
		for _, path := range append([]string{"/"}, sitePaths...) {
			for _, who := range visitors {
				v := visit{page{host, path}, who}
				all[v] = o.awaitOutcome(v, before[v])
			}
		}
	}
	return all
}

// The wording of the warnings about the two effects.
var (
	openWords = regexp.MustCompile(`protect|is open`)
	stopWords = regexp.MustCompile(`no longer served`)
)

// checkWarnings checks the warnings of a step. was holds the sites before it.
func (o *siteOperator) checkWarnings(was wantedSites, before, after map[visit]string) {
	if strings.Contains(strings.Join(o.warnings, "\n"), "more warnings") {
		return // a response has room for ten warnings, and only counts the others
	}
	names := func(host string, words *regexp.Regexp) bool {
		hosts := []string{host}
		for _, s := range []*wantedSite{was.of(host), o.sites.of(host)} {
			if s != nil {
				hosts = append(hosts, s.hosts...)
			}
		}
		return slices.ContainsFunc(o.warnings, func(text string) bool {
			return words.MatchString(text) && slices.ContainsFunc(hosts, func(h string) bool { return strings.Contains(text, h) })
		})
	}
	protected := protectedContent(before)
	problems := map[string]bool{}
	for v, is := range after {
		opens := before[v] == denied || protected[page{is, v.path}]
		if v.clientKind == stranger && isServed(is) && opens && !names(v.host, openWords) {
			problems[v.host+v.path+" has opened without a warning"] = true
		}
		if before[v] == denied && isServed(is) && onlyFollows(was.of(v.host), o.sites.of(v.host), v.path) && !o.namesInheritor(v.path) {
			problems[v.host+v.path+" has followed a wider guard without a warning"] = true
		}
		if isServed(before[v]) && is == unserved && !names(v.host, stopWords) {
			problems[v.host+" has stopped without a warning"] = true
		}
	}
	for _, text := range o.mustWarn {
		if !strings.Contains(strings.Join(o.warnings, "\n"), text) {
			problems["no warning names "+text] = true
		}
	}
	for _, text := range slices.Sorted(maps.Keys(problems)) {
		o.t.Error(text)
	}
}

// onlyFollows reports whether a site has a path before and after a step, and the step has not changed that path itself.
func onlyFollows(was, is *wantedSite, path string) bool {
	if was == nil || is == nil || path == "/" || was.paths["/"].backend != is.paths["/"].backend {
		return false
	}
	old, existed := was.paths[path]
	own, exists := is.paths[path]
	return existed && exists && old == own
}

// namesInheritor reports whether a warning lists a path among those that inherit a wider guard.
func (o *siteOperator) namesInheritor(path string) bool {
	return slices.ContainsFunc(o.warnings, regexp.MustCompile(`paths that inherit.*\.(test|example)`+path+`[ ,;]`).MatchString)
}

// protectedContent returns the paths of backends that some clients could reach, but no stranger on any host.
func protectedContent(outcomes map[visit]string) map[page]bool {
	protected := map[page]bool{}
	for v, backend := range outcomes {
		if isServed(backend) {
			protected[page{backend, v.path}] = true
		}
	}
	for v, backend := range outcomes {
		if v.clientKind == stranger {
			delete(protected, page{backend, v.path})
		}
	}
	return protected
}
