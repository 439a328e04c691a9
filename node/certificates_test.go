package node

import (
	"encoding/json"
	"maps"
	"math"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/certtest"
)

var daysLine = regexp.MustCompile(`(?m)^lb_certificate_days_left\{certificate="(.+)"\} (.+)$`)

var expiryLine = regexp.MustCompile(`(?m)^lb_certificate_expiry_timestamp_seconds\{certificate="(.+)"\} (.+)$`)

// The metrics report the expiry dates of certificates loaded from files and from the replicated state, and are updated
// when the certificates change.
func TestNode_certificateExpiry(t *testing.T) {
	t.Parallel()
	ca, dir, cfg := certtest.New(t, "ca"), t.TempDir(), testConfig(t, "n1")
	want := map[string]float64{}
	leaf := func(name string, valid time.Duration) certtest.Leaf {
		l := ca.LeafFor(valid, "example.org")
		want[name] = float64(l.TLS(t).Leaf.NotAfter.Unix())
		return l
	}
	cfg.TLSCertFile, cfg.TLSKeyFile = leaf("--tls-cert-file", time.Hour).Files(t, dir)
	n, _ := runNode(t, cfg)
	check := func() {
		t.Helper()
		eventually(t, "the ends of all certificates in /metrics", func() bool {
			got := map[string]float64{}
			_, text := call(t, "GET", apiOf(n)+"/metrics", "")
			for _, m := range expiryLine.FindAllStringSubmatch(text, -1) {
				got[m[1]], _ = strconv.ParseFloat(m[2], 64) // a parse error yields 0, which fails the comparison
			}
			for _, m := range daysLine.FindAllStringSubmatch(text, -1) {
				days, err := strconv.ParseFloat(m[2], 64)
				if left := got[m[1]] - float64(time.Now().Unix()); err != nil || math.Abs(days*86400-left) > 60 {
					t.Errorf("%s: %s days are left, want %v s", m[1], m[2], left)
				}
			}
			return maps.Equal(got, want)
		})
	}
	check()
	for _, valid := range []time.Duration{2 * time.Hour, -time.Hour} { // expired certificates must be reported too
		l := leaf("site", valid)
		doc, err := json.Marshal(map[string]string{"certificate": l.Cert, "private_key": l.Key})
		if err != nil {
			t.Fatal(err)
		}
		if s, body := call(t, "PUT", apiOf(n)+"/certificates/site", string(doc)); s >= 300 {
			t.Fatalf("PUT of the certificate = %d %s", s, body)
		}
		check()
	}
	leaf("--tls-cert-file", 3*time.Hour).Files(t, dir)
	n.Reload()
	call(t, "DELETE", apiOf(n)+"/certificates/site", "")
	delete(want, "site")
	check()
}
