package e2e

import (
	"crypto/tls"
	"encoding/base64"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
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

var operatorSeeds = flag.String("e2e.operator", "1,2", "the seeds of TestOperator, separated by commas")

const operatorSteps = 60

var operatorSites = []string{"a.localhost", "b.localhost", "c.localhost"}

// page is a host and a path.
type page struct{ host, path string }

// service is what the clients of a page get.
type service struct {
	works  bool // a user with the password reaches a backend
	locked bool // a user without it does not
}

// randomOperator changes the sites of one node at random.
type randomOperator struct {
	ctl
	n      *node
	rng    *rand.Rand
	client *http.Client
	dir    string
	hash   string   // of the password "secret"
	live   []string // addresses of working backends
	dead   string
	files  []string // documents that were applied or exported earlier
	saved  []string // backups
}

// TestOperator runs random sequences of routine commands. A page must not stop working, or lose its login, unless the
// command warned about its site.
func TestOperator(t *testing.T) {
	if testing.Short() {
		t.Skip("takes a minute")
	}
	t.Parallel()
	for seed := range strings.SplitSeq(*operatorSeeds, ",") {
		t.Run(seed, func(t *testing.T) {
			t.Parallel()
			o := newRandomOperator(t, seed)
			before := o.visitAll()
			for step := 0; step < operatorSteps && !t.Failed(); step++ {
				args := o.command()
				code, stdout, stderr := o.try(args...)
				t.Logf("$ lbctl %s # exit code %d\n%s%s", strings.Join(args, " "), code, stdout, stderr)
				atOnce := o.visitAll()
				o.settle()
				after := o.visitAll()
				for p, was := range before {
					if was.works && (!atOnce[p].works || !after[p].works) && !warnsAbout(stderr, p.host, outageWords) {
						t.Errorf("%s%s stopped working without a warning; it works again: %t", p.host, p.path, after[p].works)
					}
					if was.locked && (atOnce[p] == service{works: true} || after[p] == service{works: true}) && !warnsAbout(stderr, p.host, exposureWords) {
						t.Errorf("%s%s lost its login without a warning", p.host, p.path)
					}
				}
				before = after
			}
		})
	}
}

// The wording of the warnings about the two effects.
var (
	outageWords   = regexp.MustCompile(`warning: .*(no longer served|loses its)`)
	exposureWords = regexp.MustCompile(`warning: .*no longer protects`)
)

// warnsAbout reports whether lbctl has printed a warning with the given words about the site of a host.
func warnsAbout(stderr, host string, words *regexp.Regexp) bool {
	return slices.ContainsFunc(strings.Split(stderr, "\n"), func(line string) bool {
		return words.MatchString(line) && strings.Contains(line, strings.TrimPrefix(host, "www."))
	})
}

func newRandomOperator(t *testing.T, seed string) *randomOperator {
	number, err := strconv.ParseUint(seed, 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	secure := freeAddr(t)
	n := newCluster(t, 1, "--proxy-tls-addr", secure).nodes[0]
	hash, err := bcrypt.GenerateFromPassword([]byte("secret"), bcrypt.MinCost)
	if err != nil {
		t.Fatal(err)
	}
	o := &randomOperator{
		ctl: ctl{t: t, env: []string{"LBCTL_API=http://" + n.api}}, n: n, rng: rand.New(rand.NewPCG(testenv.Seed(t, number), 0)), dir: t.TempDir(),
		hash: string(hash), dead: freeAddr(t),
		client: siteClient(n.proxy, secure, &tls.Config{
			InsecureSkipVerify: true, //nolint:gosec // a restore may replace the CA, so only the name is checked
			VerifyConnection:   func(s tls.ConnectionState) error { return s.PeerCertificates[0].VerifyHostname(s.ServerName) },
		}),
	}
	for i := range 4 {
		o.live = append(o.live, newBackend(t, strconv.Itoa(i)).addr)
	}
	return o
}

func (o *randomOperator) pick(from ...string) string { return from[o.rng.IntN(len(from))] }

func (o *randomOperator) backend() string {
	if o.rng.IntN(8) == 0 {
		return o.dead
	}
	return o.pick(o.live...)
}

func (o *randomOperator) write(text string) string {
	f, err := os.CreateTemp(o.dir, "*.yaml")
	if err == nil {
		_, err = f.WriteString(text)
		f.Close()
	}
	if err != nil {
		o.t.Fatal(err)
	}
	o.t.Logf("%s:\n%s", f.Name(), text)
	return f.Name()
}

// document returns a file with some of the sites.
func (o *randomOperator) document() string {
	login := fmt.Sprintf(`auth: {basic: {users: [{name: alice, password_hash: %q}]}}`, o.hash)
	text := "sites:\n"
	for _, i := range o.rng.Perm(len(operatorSites))[:2+o.rng.IntN(2)] {
		host := operatorSites[i]
		text += fmt.Sprintf("  %s: {%s%s%s%s}\n", host,
			o.pick("", "aliases: [www."+host+"], "), o.pick("", "", login+", "),
			o.pick("", "paths: {/api: '"+o.backend()+"'}, ", "paths: {/api: {"+login+"}}, "),
			o.pick("", "backends: ['"+o.backend()+"']", "backends: ['"+o.backend()+"']"))
	}
	return o.write(text)
}

// command returns the arguments of a random command. It may well be rejected.
func (o *randomOperator) command() []string {
	host := o.pick(operatorSites...)
	line := ""
	switch o.rng.IntN(16) {
	case 0, 1:
		line = "expose " + o.pick(host, host+",www."+host) + " " + o.backend() + " --wait=false"
	case 2:
		line = "expose " + o.pick(host, "www."+host) + " --wait=false " + o.pick("--rate-limit 1000", "--users-file "+o.write("alice:"+o.hash))
	case 3, 4, 5:
		line = "deploy " + o.pick(host, "www."+host) + " " + o.backend() + " --timeout 2s"
	case 6, 7:
		o.files = append(o.files, o.document())
		line = "apply -f " + o.files[len(o.files)-1] + o.pick("", " --prune")
	case 8:
		if len(o.files) > 0 {
			line = "apply -f " + o.pick(o.files...) + o.pick("", " --prune")
		}
	case 9:
		text, _ := o.run(0, strings.Fields(o.pick("export", "export --sites"))...)
		if strings.TrimSpace(text) == "{}" {
			break // --prune rejects an empty file
		}
		o.files = append(o.files, o.write(text))
		if code, out, errs := o.try("plan", "--prune", "-f", o.files[len(o.files)-1]); code != 64 {
			o.t.Errorf("a new export does not match the configuration: exit code %d\n%s%s", code, out, errs)
		}
	case 10:
		line = "set " + o.pick("frontend "+host+" --users-file "+o.write("alice:"+o.hash), "frontend "+host+` -j {"auth":null}`,
			"frontend "+host+" --host "+host, "pool "+host+" --algorithm random")
	case 11:
		var backends []api.Backend
		if o.n.read("/backends", &backends); len(backends) > 0 {
			id := backends[o.rng.IntN(len(backends))].ID
			line = o.pick("disable backend "+id, "enable backend "+id, "delete backend "+id, "set backend "+id+" --address "+o.backend(), "set backend "+id+" --weight 0")
		}
	case 12:
		line = "unexpose " + host
	case 13, 14:
		if out, _ := o.run(0, "history", "-o", "name"); out != "" {
			indexes := strings.Fields(out)
			line = "rollback " + o.pick(indexes[:min(4, len(indexes))]...) + o.pick("", " --force")
		}
	case 15:
		if len(o.saved) > 0 && o.rng.IntN(3) > 0 {
			return []string{"snapshot", "restore", "--yes", o.pick(o.saved...)}
		}
		o.saved = append(o.saved, filepath.Join(o.dir, "backup-"+strconv.Itoa(len(o.saved))))
		line = "snapshot save " + o.saved[len(o.saved)-1]
	}
	if line == "" {
		return o.command()
	}
	return strings.Fields(line)
}

// settle waits until every backend has a verdict that matches the truth.
func (o *randomOperator) settle() {
	eventually(o.t, 20*time.Second, "the verdicts", func() error {
		var backends []api.Backend
		o.n.read("/backends", &backends)
		for _, b := range backends {
			if up := b.Verdict == "up"; up == (b.Address == o.dead) || b.Verdict == "unknown" {
				return fmt.Errorf("%s is %s", b.ID, b.Verdict)
			}
		}
		return nil
	})
}

func (o *randomOperator) visitAll() map[page]service {
	defer o.client.CloseIdleConnections()
	reaches := func(p page, headers ...string) bool {
		a, err := exchange(o.client, http.MethodGet, "https://"+p.host+p.path, nil, headers...)
		return err == nil && a.header.Get(backendHeader) != ""
	}
	all := map[page]service{}
	for _, site := range operatorSites {
		for _, p := range []page{{site, "/"}, {site, "/api/x"}, {"www." + site, "/"}, {"www." + site, "/api/x"}} {
			works := reaches(p, "Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte("alice:secret")))
			all[p] = service{works, works && !reaches(p)}
		}
	}
	return all
}
