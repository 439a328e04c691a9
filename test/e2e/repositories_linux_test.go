package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

var releaseSiteFlag = flag.String("e2e.release", "", "directory that scripts/release-twice has built, for TestRepositories")

const (
	// releaseSiteVar is set to the release's directory in the process that runs TestRepositories_isolated.
	releaseSiteVar = "LBNODE_TEST_RELEASE_SITE"

	releaseHost = "lb4.example.com"
	setRepo     = "REPO=https://" + releaseHost + "/download\n"
)

// An lbnode serves the output of make release. Three clean Debian hosts install the last release from it, follow that
// release's tutorial, and upgrade without a failed request. apt, dnf and the checksums reject changed files.
func TestRepositories(t *testing.T) {
	if *releaseSiteFlag == "" || *debianFlag == "" {
		t.Skip("needs -e2e.release and -e2e.debian; run make test-release")
	}
	for _, program := range []string{"systemd-nspawn", "dnf", "rpmbuild", "gpg", "gpgv"} {
		testenv.Program(t, program)
	}
	env := []string{releaseSiteVar + "=" + *releaseSiteFlag}
	if err := isolate(t, env, "-test.run=^TestRepositories_isolated$", "-test.timeout=12m", "-e2e.bin="+binDir, "-e2e.debian="+*debianFlag); err != nil {
		t.Error(err)
	}
}

// TestRepositories_isolated is the part of TestRepositories that runs inside the namespaces.
func TestRepositories_isolated(t *testing.T) {
	dir := os.Getenv(releaseSiteVar)
	if dir == "" {
		t.Skip("TestRepositories runs this test")
	}
	l := newReleaseLab(t, dir)
	l.checkArchive()
	l.checkDNF()
	l.installLastRelease()
	l.followTutorial()
	l.checkAptRejectsChanges()
	l.upgradeUnderTraffic()
}

// A releaseLab is a guideLab in which lb4 serves a release, and lb5 downloads from it with this machine's programs.
type releaseLab struct {
	*guideLab
	hosts    []string // the hosts that form the cluster
	download string   // the served copy of the download directory
	version  string
	last     string // the version of the last release
}

func newReleaseLab(t *testing.T, dir string) *releaseLab {
	l := &releaseLab{guideLab: newGuideLab(t), hosts: []string{"lb1", "lb2", "lb3"}, last: lastTwoReleases(t)[1]}
	l.version = strings.TrimSuffix(strings.TrimSpace(l.read("../../internal/buildinfo/VERSION")), "-dev")
	l.download = filepath.Join(l.dir, "lb4/srv/release/download")
	l.succeeds("lb4", "cp -r '"+dir+"' /srv/release\nsystemctl start lbnode")
	l.succeeds("lb4", "lbctl add certificate site --cert-file site.pem --key-file site.key")
	l.succeeds("lb4", "lbctl expose "+releaseHost+" --files /srv/release")
	l.succeeds("lb5", "curl -f https://"+releaseHost+"/ | grep '<title>'", "lbnode "+l.version)
	l.succeeds("lb5", "curl -f https://"+releaseHost+"/search/search_index.json | grep -o install.html#ports")
	return l
}

// succeeds ends the test unless all commands succeed, and their output contains each of want.
func (l *releaseLab) succeeds(host, commands string, want ...string) {
	l.t.Helper()
	exit, out := l.run(host, "set -e\n"+commands)
	l.t.Logf("%s$ %s\n%s", host, commands, out)
	if exit != 0 || !containsAll(out, want) {
		l.t.Fatalf("exit code %d, want 0 and the output %q", exit, want)
	}
}

// fails ends the test unless a command fails for the given reason.
func (l *releaseLab) fails(host, commands, reason string) {
	l.t.Helper()
	exit, out := l.run(host, "set -e\n"+commands)
	l.t.Logf("%s$ %s\n%s", host, commands, out)
	if exit == 0 || !strings.Contains(out, reason) {
		l.t.Fatalf("exit code %d, want a failure with %q", exit, reason)
	}
}

// change edits the served file that matches pattern, until restore is called.
func (l *releaseLab) change(pattern string, edit func(string) string) (restore func()) {
	l.t.Helper()
	found, err := filepath.Glob(filepath.Join(l.download, pattern))
	if err != nil || len(found) != 1 {
		l.t.Fatalf("%s matches %q, %v; want one file", pattern, found, err)
	}
	original := l.read(found[0])
	writeFile(l.t, found[0], edit(original))
	return func() { writeFile(l.t, found[0], original) }
}

// flipMiddleBit changes a file without changing its size.
func flipMiddleBit(content string) string {
	b := []byte(content)
	b[len(b)/2] ^= 1
	return string(b)
}

func (l *releaseLab) checkArchive() {
	name := fmt.Sprintf("lbctl_%s_linux_%s", l.version, runtime.GOARCH)
	archive := name + ".tar.gz"
	verify := setRepo + "FILE=" + archive + "\n" + manualBlock(l.t, "guides/install.md", "gpgv")

	restore := l.change(archive, flipMiddleBit)
	l.fails("lb5", verify, archive+": FAILED")
	restore()
	restore = l.change("SHA256SUMS", flipMiddleBit)
	l.fails("lb5", verify, "BAD signature")
	restore()

	l.succeeds("lb5", verify, archive+": OK")
	l.succeeds("lb5", "tar -xf "+archive+"\n"+name+"/lbctl --version", l.version)
	l.succeeds("lb5", setRepo+"curl -f $REPO/"+archive+".spdx.json | jq -c '[.packages[].name]'", "github.com/spf13/cobra", "stdlib")
}

// checkDNF installs the rpm into a Debian tree. An empty package declares the programs that the tree already has.
func (l *releaseLab) checkDNF() {
	l.install("lb5", map[string]string{
		"root/base.spec": "Name: base\nVersion: 1\nRelease: 1\nSummary: base\nLicense: none\nProvides: /bin/sh /usr/sbin/useradd\n%description\n%files\n",
	})
	l.succeeds("lb5", "mkdir tree /etc/yum.repos.d\ntar -C tree -xf '"+*debianFlag+"'")
	l.succeeds("lb5", "rpmbuild --quiet -bb base.spec\nrpm --root ~/tree -i rpmbuild/RPMS/*/base-*.rpm")
	install := setRepo + `rm -rf tree/var/cache/dnf
		dnf() { command dnf -y --installroot ~/tree --releasever 1 --setopt sslcacert="$CURL_CA_BUNDLE" --setopt skip_if_unavailable=0 "$@"; }
		` + manualBlock(l.t, "guides/install.md", "yum.repos.d")

	restore := l.change("repodata/repomd.xml", func(index string) string { return index + "\n" })
	l.fails("lb5", install, "Bad GPG signature")
	restore()
	arch := strings.TrimSpace(mustRun(l.t, "uname", "-m"))
	restore = l.change("lbnode-"+l.version+"-1."+arch+".rpm", flipMiddleBit)
	l.fails("lb5", install, "checksum doesn't match")
	restore()

	l.succeeds("lb5", install)
	l.succeeds("lb5", "test -s tree/etc/lbnode/cluster.key\ntree/usr/bin/lbnode version", "lbnode "+l.version)
}

func (l *releaseLab) installLastRelease() {
	install := manualBlock(l.t, "guides/install.md", "signed-by")
	install = strings.Replace(install, "apt install lbnode", "apt install lbnode="+l.last, 1)
	l.machines = map[string]*machine{}
	for _, host := range l.hosts {
		m := boot(l.t, host, host)
		l.machines[host] = m
		l.t.Cleanup(func() { delete(l.machines, host) })
		// The lab has its own name server and CAs, and no Debian mirror.
		m.put(filepath.Join(l.dir, "roots.pem"), "roots.pem")
		m.run("cat roots.pem >>/etc/ssl/certs/ca-certificates.crt")
		m.run("rm -f /etc/resolv.conf /etc/apt/sources.list /etc/apt/sources.list.d/*")
		m.write("/etc/resolv.conf", "nameserver "+labGateway+"\n")
		m.write(".curlrc", "no-progress-meter\n")
		l.succeeds(host, setRepo+install)
		l.succeeds(host, "lbnode version", "lbnode "+l.last)
	}
}

func (l *releaseLab) followTutorial() {
	const page = "getting-started.md"
	g, err := parseGuide(gitOutput(l.t, "show", commitOf(l.t, l.last)+":docs/"+page))
	if err != nil {
		l.t.Fatal(err)
	}
	l.follow(page, g.steps)
	if l.t.Failed() {
		l.t.FailNow()
	}
	// The tutorial ends by killing a node, which systemd restarts.
	for _, host := range l.hosts {
		l.awaitNode(host, l.last)
	}
}

// awaitNode waits until the node on a host runs a version, and is ready in a healthy cluster.
func (l *releaseLab) awaitNode(host, version string) {
	l.t.Helper()
	eventually(l.t, formTime, host+" runs "+version, func() error {
		exit, out := l.run(host, "curl -f 127.0.0.1:9080/readyz; lbctl cluster status; /proc/$(systemctl show --value -p MainPID lbnode)/exe version")
		if exit != 0 || !containsAll(out, []string{"Healthy: all 3 voters alive", "lbnode " + version}) {
			return fmt.Errorf("exit code %d:\n%s", exit, out)
		}
		return nil
	})
}

func (l *releaseLab) checkAptRejectsChanges() {
	// apt identifies a cached or partial file by its time in seconds, and this test changes files faster than that.
	const forget = "apt-get clean\nrm -rf /var/lib/apt/lists/*\n"
	const upgrade = forget + "apt update\napt upgrade -y"
	restore := l.change(fmt.Sprintf("lbnode_%s_%s.deb", l.version, runtime.GOARCH), flipMiddleBit)
	l.fails("lb1", upgrade, "Hash Sum mismatch")
	restore()
	restore = l.change("dists/stable/main/binary-"+runtime.GOARCH+"/Packages", flipMiddleBit)
	l.fails("lb1", forget+"apt update -o Acquire::By-Hash=no", "Hash Sum mismatch")
	l.succeeds("lb1", forget+"apt update") // it requests the list by its hash
	restore()
	restore = l.change("dists/stable/InRelease", strings.NewReplacer("Label: lbnode", "Label: other").Replace)
	l.fails("lb1", upgrade, "is not signed")
	restore()
	l.succeeds("lb1", forget+"lbnode version", "lbnode "+l.last)
}

func (l *releaseLab) upgradeUnderTraffic() {
	traffic, targets := l.startShopLoad()
	traffic.more(l.t, 50, targets...)
	for _, host := range l.hosts {
		l.succeeds(host, "apt update\napt upgrade -y", "lbctl node upgrade "+host)
		l.awaitNode(host, l.last)
		l.succeeds(host, "lbctl node upgrade "+host)
		l.awaitNode(host, l.version)
		traffic.more(l.t, 50, targets...)
	}
	traffic.stop()
	l.t.Logf("%d requests passed during the upgrades", traffic.total())
	if len(traffic.failures) > 0 {
		l.t.Errorf("%d requests failed:\n%s", len(traffic.failures), traffic.show(traffic.failures))
	}
	for _, host := range l.hosts {
		l.succeeds(host, "curl -i --connect-to ::127.0.0.1: https://shop.example.com/admin", "HTTP/2 401")
		l.succeeds(host, "curl -f --connect-to ::127.0.0.1: -u 'alice:correct horse' https://blog.example.com/")
	}
	l.succeeds("lb1", "lbctl status")
}

// startShopLoad requests the tutorial's shop from each node and from the virtual IP, with three kinds of connections.
func (l *releaseLab) startShopLoad() (traffic *load, targets []*node) {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(l.read(filepath.Join(l.dir, "roots.pem"))))
	ctx, cancel := context.WithCancel(l.t.Context())
	traffic = &load{cancel: cancel, passed: map[string]*atomic.Int64{}}
	l.t.Cleanup(traffic.stop)
	for _, ip := range []string{"10.77.0.1", "10.77.0.2", "10.77.0.3", "10.77.0.100"} {
		for kind, transport := range map[string]*http.Transport{
			"new connections": {DisableKeepAlives: true},
			"keep-alive":      {},
			"HTTP/2":          {ForceAttemptHTTP2: true},
		} {
			transport.TLSClientConfig = &tls.Config{RootCAs: roots}
			transport.DialContext = func(ctx context.Context, network, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, network, ip+":443")
			}
			name := ip + " with " + kind
			passed := new(atomic.Int64)
			traffic.passed[name] = passed
			targets = append(targets, &node{name: name})
			traffic.wg.Go(func() {
				defer transport.CloseIdleConnections()
				client := &http.Client{Transport: transport, Timeout: loadDeadline}
				traffic.work(ctx, 4*loadPause, client, name, "https://shop.example.com/", passed)
			})
		}
	}
	return traffic, targets
}
