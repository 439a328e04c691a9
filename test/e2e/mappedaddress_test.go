package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/certtest"
	"github.com/lbnode/lbnode/test/testenv"
)

// Releases up to 0.5.0 served certificates with a name such as ::ffff:192.0.2.1. Go's client rejects those, so this test uses curl.
func TestCertificates_mappedAddress(t *testing.T) {
	t.Parallel()
	curl := testenv.Program(t, "curl")
	ca := certtest.New(t, "ca")
	root := filepath.Join(t.TempDir(), "root.pem")
	if err := os.WriteFile(root, []byte(ca.PEM()), 0o600); err != nil {
		t.Fatal(err)
	}
	issue := func(host string) (cert, key string) {
		return ca.Issue(certtest.Options{Until: time.Hour, Mapped: true}, host, "192.0.2.1").Files(t, t.TempDir())
	}

	secure := freeAddr(t)
	cert, key := issue("flag.example")
	n := newCluster(t, 1, "--proxy-tls-addr", secure, "--tls-cert-file", cert, "--tls-key-file", key).nodes[0]
	l := n.ctl(t)
	cert, key = issue("stored.example")
	l.run(0, "add", "certificate", "stored", "--cert-file", cert, "--key-file", key)
	l.run(0, "add", "pool", "web", "--health-type", "none")
	l.run(0, "add", "backend", newBackend(t, "web").addr, "--pool", "web")
	l.run(0, "add", "route", "web", "--path", "/", "--pool", "web")

	for _, host := range []string{"flag.example", "stored.example"} {
		eventually(t, formTime, host, func() error {
			cmd := exec.CommandContext(t.Context(), curl, "-fsS", "--noproxy", "*", "--max-time", "5", "--cacert", root, "--connect-to", "::"+secure, "https://"+host+"/")
			if out, err := cmd.CombinedOutput(); err != nil {
				return fmt.Errorf("%w: %s", err, out)
			}
			return nil
		})
	}
}
