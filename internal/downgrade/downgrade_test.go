package downgrade

import (
	"crypto/tls"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/test/downgradetest"
)

func TestTransport(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct {
		how      downgradetest.Demand
		method   string
		repeated bool
	}{
		{downgradetest.Reset, http.MethodPost, true},
		{downgradetest.GoAway, http.MethodPost, true},
		{downgradetest.GoAwayLate, http.MethodGet, true},
		{downgradetest.GoAwayLate, http.MethodPost, false},
	} {
		server := downgradetest.New(t, tc.how, func(w http.ResponseWriter, r *http.Request) { io.Copy(w, r.Body) })
		client := http.Client{Transport: New(&http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}})}
		defer client.CloseIdleConnections()
		for i, want := range []bool{tc.repeated, true} {
			r, _ := http.NewRequest(tc.method, server.URL, strings.NewReader("abc"))
			resp, err := client.Do(r)
			var body []byte
			if err == nil {
				body, err = io.ReadAll(resp.Body)
				resp.Body.Close()
			}
			if served := string(body) == "abc"; served != want {
				t.Errorf("%s, %s %d: got %q, %v; want served = %t", tc.how, tc.method, i, body, err, want)
			}
		}
		if n := server.Demands.Load(); n != 1 {
			t.Errorf("%s: the server had to demand HTTP/1.1 %d times, want once", tc.how, n)
		}
	}
}
