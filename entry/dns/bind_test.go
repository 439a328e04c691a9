package dns

import (
	"bytes"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/miekg/dns"

	"github.com/lbnode/lbnode/test/testenv"
)

// daemon runs an installed name server until the test ends. It waits until the zone is loaded, because BIND returns
// SERVFAIL before that.
func daemon(t *testing.T, addr, zone, program string, args ...string) {
	t.Helper()
	cmd := exec.Command(program, args...)
	var out bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill() // BIND's graceful shutdown can hang
		_ = cmd.Wait()
		if t.Failed() {
			t.Logf("%s said:\n%s", program, &out)
		}
	})
	q := new(dns.Msg)
	q.SetQuestion(zone, dns.TypeSOA)
	c := dns.Client{Timeout: 200 * time.Millisecond}
	for end := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		m, _, err := c.ExchangeContext(t.Context(), q, addr)
		if err == nil && m.Rcode == dns.RcodeSuccess {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("%s does not answer for %s at %s: %v %v", program, zone, addr, m, err)
		}
	}
}

func write(t *testing.T, dir, name, text string) string {
	t.Helper()
	path := filepath.Join(dir, name)
	if err := os.WriteFile(path, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

// bind runs a BIND server that lets the TSIG key "lbnode" update the zone example.com. The zone has the given
// additional records.
func bind(t *testing.T, records ...string) Update {
	t.Helper()
	testenv.Program(t, "named")
	const secret = "c2VjcmV0LW9mLXRoZS10ZXN0LXdpdGgtMzItYnl0ZXM="
	addr := testenv.Addr(t)
	port := netip.MustParseAddrPort(addr).Port()
	dir := t.TempDir()
	write(t, dir, "zone", "$TTL 60\n@ SOA ns1 hostmaster 1 3600 600 86400 5\n@ NS ns1\n@ NS ns2\nns1 A 127.0.0.1\nns2 A 127.0.0.2\ntaken A 192.0.2.9\n"+strings.Join(records, "\n")+"\n")
	conf := write(t, dir, "named.conf", fmt.Sprintf(`
options { directory %q; pid-file none; listen-on port %d { 127.0.0.1; }; listen-on-v6 { none; }; recursion no; notify no; dnssec-validation no; session-keyfile none; };
controls { };
key lbnode { algorithm hmac-sha256; secret %q; };
zone "example.com" { type primary; file "zone"; update-policy { grant lbnode subdomain lb.example.com. A AAAA TXT; grant lbnode subdomain taken.example.com. A AAAA TXT; }; };
`, dir, port, secret))
	daemon(t, addr, "example.com.", "named", "-g", "-c", conf)
	return Update{
		Updater: Updater{Server: addr, Key: "lbnode", Algorithm: "hmac-sha256", Secret: secret},
		Name:    "lb.example.com", TTL: 5 * time.Second, Cluster: "c1", Index: 5, Addresses: addrs("192.0.2.1", "192.0.2.2", "2001:db8::1"),
	}
}

// TestUpdate checks that a dynamic DNS update replaces all addresses atomically, and only if its log index is at least
// the index stored in the zone's marker TXT record.
func TestUpdate(t *testing.T) {
	t.Parallel()
	u := bind(t)
	send := func(what string, u Update, want error, text string) {
		t.Helper()
		if err := u.Send(t.Context()); want != nil && !errors.Is(err, want) || (err == nil) != (want == nil && text == "") || text != "" && !strings.Contains(fmt.Sprint(err), text) {
			t.Errorf("%s: %v, want %v %s", what, err, want, text)
		}
	}
	has := func(want ...string) {
		t.Helper()
		f, err := u.read(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		var got []string
		for _, r := range f.records {
			got = append(got, addressOf(r).Unmap().String())
		}
		slices.Sort(got)
		if !slices.Equal(got, want) {
			t.Errorf("the name server has %v, want %v", got, want)
		}
	}
	send("the first", u, nil, "")
	has("192.0.2.1", "192.0.2.2", "2001:db8::1")
	send("the same again", u, nil, "")

	next := u
	next.Index, next.Addresses = 9, addrs("192.0.2.2")
	send("a node is gone", next, nil, "")
	has("192.0.2.2")
	send("a leader of before", u, ErrBehind, "")
	has("192.0.2.2")

	other := next
	other.Cluster, other.Index = "c2", 100
	send("another cluster", other, ErrForeign, "written by cluster c1")
	other.Former = []string{"c1"}
	send("the same cluster after a recovery", other, nil, "")
	taken := next
	taken.Name = "taken.example.com"
	send("a name in use", taken, ErrForeign, "did not write")
	taken.Name = "elsewhere.example.org"
	send("a name elsewhere", taken, nil, "is not authoritative for elsewhere.example.org")

	wrong := next
	wrong.Secret = "d3Jvbmc="
	send("a wrong secret", wrong, nil, "the secret or the algorithm is wrong")
	wrong = next
	wrong.Key = "nobody"
	send("a wrong key", wrong, nil, "does not know the key")
	wrong.Server = "127.0.0.1:1"
	send("nobody there", wrong, nil, "127.0.0.1:1")
}

// TestUpdate_race checks that the name server rejects an update from a deposed leader if the new leader has changed the
// marker TXT record since the deposed leader read it.
func TestUpdate_race(t *testing.T) {
	t.Parallel()
	u := bind(t)
	if err := u.Send(t.Context()); err != nil {
		t.Fatal(err)
	}
	stale := new(dns.Msg)
	stale.SetUpdate("example.com.")
	stale.Used([]dns.RR{u.markRecord("lbnode cluster=c1 index=5")})
	stale.Insert([]dns.RR{u.markRecord("lbnode cluster=c1 index=6")})
	u.Index, u.Addresses = 9, addrs("192.0.2.2")
	if err := u.Send(t.Context()); err != nil {
		t.Fatal(err)
	}
	if m, err := u.exchange(t.Context(), stale); err != nil || m.Rcode != dns.RcodeNXRrset {
		t.Errorf("the late update: %v, %v, want NXRRSET", m, err)
	}
}
