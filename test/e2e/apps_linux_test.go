package e2e

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

var appsFlag = flag.Bool("e2e.apps", false, "run real applications; scripts/test-apps installs them and sets this flag")

const (
	recipesPage = "../../docs/applications.md"
	// appVar is set in the process that runs one application inside its namespaces.
	appVar = "LBNODE_TEST_APP"
	// pastDrainTimeout exceeds the default --drain-timeout, which must not limit the sessions of an upgraded node.
	pastDrainTimeout = 35 * time.Second
)

// An application is a section of the recipes page, together with the script testdata/apps/NAME.sh.
type application struct {
	name     string
	heading  string
	pool     string
	old, new []string // backend addresses before and after the deployment
	session  bool     // whether the script has a client with a long connection
	// scenario runs after the recipe. The default is deployAndUpgrade.
	scenario func(*appLab)
}

var applications = []application{
	{name: "django", heading: "Django", pool: "django.example.com", old: []string{"10.0.1.1:8000"}, new: []string{"10.0.1.2:8000"}},
	{name: "tomcat", heading: "Tomcat", pool: "tomcat.example.com", old: []string{"10.0.1.1:8080", "10.0.1.2:8080"}, new: []string{"10.0.1.3:8080", "10.0.1.4:8080"}},
	{name: "wordpress", heading: "WordPress", pool: "blog.example.com", old: []string{"10.0.1.1:80"}, new: []string{"10.0.1.2:80"}},
	{name: "nginx", heading: "nginx", pool: "www.example.com", old: []string{"10.0.1.1:80"}, new: []string{"10.0.1.2:80"}},
	{name: "webdav", heading: "WebDAV", pool: "dav.example.com", old: []string{"10.0.1.1:80"}, new: []string{"10.0.1.2:80"}},
	{name: "socketio", heading: "Socket.IO", pool: "chat.example.com", old: []string{"10.0.1.1:3000", "10.0.1.2:3000"}, new: []string{"10.0.1.3:3000", "10.0.1.4:3000"}, session: true},
	{name: "oauth2-proxy", heading: "Single sign-on with oauth2-proxy", pool: "docs.example.com/oauth2", old: []string{"10.0.2.1:4180"}, new: []string{"10.0.2.2:4180"}},
	{name: "etcd", heading: "etcd and other gRPC servers", pool: "etcd.example.com", old: []string{"10.0.1.1:2379"}, new: []string{"10.0.1.2:2379"}, session: true},
	{name: "patroni", heading: "PostgreSQL with Patroni", old: []string{"10.0.3.1:5432", "10.0.3.2:5432"}, scenario: upgradeAndFailOver},
	{name: "dovecot", heading: "Dovecot", pool: "imap", old: []string{"10.0.1.1:10143"}, new: []string{"10.0.1.2:10143"}, session: true},
	{name: "openssh", heading: "OpenSSH", pool: "ssh", old: []string{"10.0.1.1:22"}, new: []string{"10.0.1.2:22"}, session: true},
}

// TestApps follows each recipe in docs/applications.md with the real program behind three nodes, and judges it with the
// program's real client. The page has the syntax of TestGuides. Run it with scripts/test-apps.
func TestApps(t *testing.T) {
	if !*appsFlag {
		t.Skip("scripts/test-apps runs this test")
	}
	for _, app := range applications {
		t.Run(app.name, func(t *testing.T) {
			t.Parallel()
			if os.Getenv(appVar) == "" {
				rerunIsolated(t)
				return
			}
			l := newAppLab(t, app)
			defer l.logStatusOnFailure()
			l.followRecipe()
			l.call("client", "check")
			if app.scenario == nil {
				app.scenario = deployAndUpgrade
			}
			app.scenario(l)
			l.call("client", "check")
		})
	}
}

// rerunIsolated runs the current test again in a network without a route to the outside. When that process exits, the
// kernel kills everything that it started.
func rerunIsolated(t *testing.T) {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "unshare", "--net", "--mount", "--ipc", "--pid", "--fork", "--kill-child", "--mount-proc",
		"sh", "-c", `testdata/apps/network && "$@"; exit`, "sh",
		os.Args[0], "-test.run=^"+t.Name()+"$", "-test.timeout=10m", "-e2e.apps", "-e2e.bin="+binDir)
	cmd.Env, cmd.SysProcAttr = append(os.Environ(), appVar+"=1"), childAttr()
	out, err := cmd.CombinedOutput()
	t.Logf("\n%s", out)
	if err != nil {
		t.Error(err)
	}
}

// deployAndUpgrade replaces the backends and then upgrades every node. No request may fail, and no session may end.
func deployAndUpgrade(l *appLab) {
	l.startServers(l.app.new)
	requests := l.startClient("repeat", "request")
	var session *appProcess
	if l.app.session {
		session = l.startClient("session")
	}
	l.step(guideStep{
		host:    "lb1",
		command: fmt.Sprintf("lbctl deploy %s %s --deadline 10s", l.app.pool, strings.Join(l.app.new, " ")),
		output:  []string{"promoted: ..."},
	})
	requests.awaitProgress()
	l.upgradeNodes()
	if session != nil {
		session.staysFor(pastDrainTimeout)
		session.finish()
	}
	for _, addr := range l.app.old {
		l.stopServer(addr)
	}
	requests.finish()
}

// upgradeAndFailOver upgrades every node under an open session. It then restarts the primary after a switchover, which
// is how a Patroni cluster is deployed, and finally crashes the new primary.
func upgradeAndFailOver(l *appLab) {
	first, second := l.app.old[0], l.app.old[1]
	requests, session := l.startClient("repeat", "request"), l.startClient("session")
	l.upgradeNodes()
	session.staysFor(pastDrainTimeout)
	session.finish()
	requests.finish()

	writer := l.startClient("repeat", "write_with_retries")
	l.call("server", "switch_to", second)
	l.call("client", "await_primary", second)
	l.call("server", "await_standby", first) // Patroni leaves PostgreSQL running if it is stopped while demoting
	l.stopServer(first)
	l.startServers([]string{first})
	l.call("server", "await_standby", first)
	writer.awaitProgress()

	l.servers[second].signal(syscall.SIGKILL)
	l.call("server", "crash", second)
	l.call("client", "await_primary", first)
	writer.finish()
}

// readRecipes returns the steps of the recipes page by heading. The introduction has the empty heading.
func readRecipes(t *testing.T) map[string][]guideStep {
	t.Helper()
	text, err := os.ReadFile(recipesPage)
	if err != nil {
		t.Fatal(err)
	}
	recipes := make(map[string][]guideStep)
	for _, section := range regexp.MustCompile(`(?m)^## `).Split("\n"+string(text), -1) {
		heading, body, _ := strings.Cut(section, "\n")
		g, err := parseGuide("<!-- warnings: none -->\n" + body)
		if err != nil {
			t.Fatalf("recipe %q: %v", heading, err)
		}
		recipes[heading] = g.steps
	}
	return recipes
}

func TestRecipes_matchTheSuite(t *testing.T) {
	t.Parallel()
	recipes := readRecipes(t)
	for _, app := range applications {
		if len(recipes[app.heading]) == 0 {
			t.Errorf("%s has no recipe under %q", recipesPage, app.heading)
		}
	}
	for heading := range recipes {
		if heading != "" && !slices.ContainsFunc(applications, func(app application) bool { return app.heading == heading }) {
			t.Errorf("TestApps does not run the recipe %q", heading)
		}
	}
}
