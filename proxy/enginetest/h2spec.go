package enginetest

import (
	"fmt"
	"net"
	"net/http"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/testenv"
)

// invalidPreface is a case of h2spec that cannot pass in clear text: it is a bad HTTP/1.1 request on a port that speaks both.
const invalidPreface = "Sends invalid connection preface"

// H2Spec runs h2spec against an engine: in clear text and by TLS. All of its cases must pass but for those named in failing,
// which must not, and for invalidPreface in clear text.
func H2Spec(t *testing.T, mk New, failing ...string) {
	testenv.Long(t)
	tool := h2spec(t)
	set := defaultSettings()
	set.TLSAddrs, set.Certificate = []string{"127.0.0.1:0"}, certificate(t)
	set.Idle = time.Minute // h2spec takes a connection that ends while it waits for a refusal
	w := newWorldWith(t, mk, set, "", httpBackend(t, func(w http.ResponseWriter, _ *http.Request) {
		_, _ = w.Write([]byte(strings.Repeat("hello", 100)))
	}))
	for _, tc := range []struct {
		name, addr string
		args       []string
		failing    []string
	}{
		{"clear", w.addr, nil, append([]string{invalidPreface}, failing...)},
		{"tls", w.e.TLSAddrs()[0].String(), []string{"-t", "-k"}, failing},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			host, port, err := net.SplitHostPort(tc.addr)
			if err != nil {
				t.Fatal(err)
			}
			// Its exit code is 1 with cases that fail.
			out, _ := exec.CommandContext(t.Context(), tool, append(tc.args, "-o", "5", "-h", host, "-p", port)...).CombinedOutput()
			want := fmt.Sprintf("%d tests, %d passed, 0 skipped, %d failed", h2specCases, h2specCases-len(tc.failing), len(tc.failing))
			if !strings.Contains(string(out), want) {
				t.Errorf("h2spec does not say %q, but\n%s", want, failures(string(out)))
			}
			for _, name := range tc.failing {
				if !strings.Contains(failures(string(out)), name) {
					t.Errorf("%q does not fail", name)
				}
			}
		})
	}
}

const h2specCases = 145

// h2spec builds the version that tools/go.mod names, if it is not built yet, and gives its path.
func h2spec(t testing.TB) string {
	t.Helper()
	run := func(args ...string) string {
		cmd := exec.CommandContext(t.Context(), "go", args...)
		cmd.Stderr = t.Output()
		out, err := cmd.Output()
		if err != nil {
			t.Fatalf("go %s: %v", strings.Join(args, " "), err)
		}
		return strings.TrimSpace(string(out))
	}
	root := filepath.Dir(run("env", "GOMOD"))
	return run("tool", "-modfile="+filepath.Join(root, "tools", "go.mod"), "-n", "h2spec")
}

// failures is the part of h2spec's output that tells of them.
func failures(out string) string {
	if k := strings.Index(out, "Failures:"); k >= 0 {
		return out[k:]
	}
	return out
}
