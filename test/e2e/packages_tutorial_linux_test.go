package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/test/testenv"
)

// packageVar is set to the path of the Debian package in the process that runs the tutorial from it.
const packageVar = "LBNODE_TEST_PACKAGE"

// The whole tutorial works with the Debian package. dpkg installs it on three hosts, and the nodes run with the user and
// the capabilities of the installed unit.
func TestPackages_tutorial(t *testing.T) {
	t.Parallel()
	deb, err := filepath.Abs(built(t, "lbnode_*_ARCH.deb"))
	if err != nil {
		t.Fatal(err)
	}
	if os.Geteuid() != 0 {
		testenv.Missing(t, "needs root to run nodes as another user")
	}
	for _, program := range []string{"dpkg", "useradd", "setpriv"} {
		testenv.Program(t, program)
	}
	runIsolated(t, "getting-started.md", binDir, packageVar+"="+deb)
}

// usePackage turns the first three hosts into machines without lbnode, with deb in root's home directory. Each host
// already has its own /etc and /var/lib. An overlay in the lab's mount namespace keeps dpkg out of the machine's /usr.
func (l *guideLab) usePackage(deb string) {
	l.t.Helper()
	const script = `
		mkdir /run/usr /run/work
		mount -t overlay -o lowerdir=/usr,upperdir=/run/usr,workdir=/run/work overlay /usr
		mount -t tmpfs tmpfs /var/log
		install -m 0644 roots.pem /run/roots.pem
		for host in lb1 lb2 lb3; do
			rm -r $host/etc/lbnode
			echo root:x:0: >$host/etc/group
			mkdir $host/var/lib/dpkg
			chmod -R a+rX $host/etc $host/var
			ln -s "$0" $host/root/
		done`
	cmd := exec.CommandContext(l.t.Context(), "sh", "-euc", script, deb)
	cmd.Dir = l.dir
	if out, err := cmd.CombinedOutput(); err != nil {
		l.t.Fatalf("preparing the hosts: %v\n%s", err, out)
	}
	standIns, err := filepath.Abs("testdata/guides/bin")
	if err != nil {
		l.t.Fatal(err)
	}
	l.env = append(l.env, "PATH="+standIns+":/usr/sbin:/usr/bin:/sbin:/bin", "SSL_CERT_FILE=/run/roots.pem", "UNIT=/usr/lib/systemd/system/lbnode.service")
}

// packagedTutorial parses the tutorial, including the blocks that need the package. Those run on each of the three hosts.
func packagedTutorial(t *testing.T, text string) guide {
	t.Helper()
	skipped := regexp.MustCompile("(?s)<!-- not run: TestPackages_tutorial -->\n```console\n(.*?)```")
	g, err := parseGuide(skipped.ReplaceAllStringFunc(text, func(block string) string {
		var all strings.Builder
		for _, host := range []string{"lb1", "lb2", "lb3"} {
			all.WriteString(strings.ReplaceAll(skipped.FindStringSubmatch(block)[1], "$ ", host+"$ "))
		}
		return "```console\n" + all.String() + "```"
	}))
	if err != nil {
		t.Fatal(err)
	}
	g.steps = append(g.steps,
		guideStep{host: "lb2", command: "stat -c %U /var/lib/lbnode/identity.json", output: []string{"lbnode"}},
		guideStep{host: "lb2", command: "stat -c '%U %G %a' /etc/lbnode/cluster.key", output: []string{"root lbnode 640"}},
		guideStep{host: "lb2", command: "finding gone vip_filter_off"},
		guideStep{host: "lb3", command: "cd /etc/systemd/system/lbnode.service.d && ln -s /usr/share/lbnode/vip.conf . && rm *.conf && apt install ~/lbnode_*.deb && test ! -L capabilities.conf"},
	)
	return g
}
