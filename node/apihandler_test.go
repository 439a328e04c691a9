package node

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
)

// The admin address redirects browsers to the dashboard, and serves the API to other clients.
func TestAPIHandler(t *testing.T) {
	t.Parallel()
	n, _ := runNode(t, testConfig(t, "dashboard"))
	client := &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	for _, tt := range []struct {
		path, accept string
		status       int
		kind         string
	}{
		{"/", "text/html,*/*", http.StatusSeeOther, ""},
		{"/", "*/*", http.StatusNotFound, "application/problem+json"},
		{"/ui", "*/*", http.StatusMovedPermanently, ""},
		{"/ui/", "*/*", http.StatusOK, "text/html"},
		{"/uib", "*/*", http.StatusNotFound, "application/problem+json"},
		{"/cluster", "text/html,*/*", http.StatusOK, "application/json"},
		{"/api/v1", "*/*", http.StatusUnauthorized, ""},
	} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, apiOf(n)+tt.path, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Accept", tt.accept)
		resp, err := client.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if kind := resp.Header.Get("Content-Type"); resp.StatusCode != tt.status || tt.kind != "" && !strings.HasPrefix(kind, tt.kind) {
			t.Errorf("GET %s for %s = %d %s, want %d %s", tt.path, tt.accept, resp.StatusCode, kind, tt.status, tt.kind)
		}
		if resp.StatusCode/100 == 3 && resp.Header.Get("Location") != "ui/" {
			t.Errorf("GET %s leads to %q, want ui/", tt.path, resp.Header.Get("Location"))
		}
	}
}

// Recordings, captions and responses of BigBlueButton servers are not trusted to run in the dashboard's origin.
func TestAPIHandler_sandboxesBigBlueButton(t *testing.T) {
	t.Parallel()
	n, _ := runNode(t, testConfig(t, "sandbox"))
	const play = "/bbb/-/recordings/play/r/video/"
	for _, path := range []string{play, play + "logo.svg", "/" + play, "/%62bb/-/recordings/play/r/video/", "/bbb/uni/bigbluebutton/api/getMeetings", "/api/v1"} {
		for listener, h := range map[string]http.Handler{"api": n.apiHandler(http.NotFoundHandler(), nil), "bbb": n.bbbHandler(http.NotFoundHandler())} {
			rec := httptest.NewRecorder()
			h.ServeHTTP(rec, httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://127.0.0.1"+path, nil))
			if policy := rec.Header().Get("Content-Security-Policy"); (policy == "sandbox") != (listener == "api") {
				t.Errorf("GET %s on the %s listener has the policy %q", path, listener, policy)
			}
		}
	}
}

func TestStart_logsDashboardURL(t *testing.T) {
	t.Parallel()
	var log logBuffer
	opts := testOptions()
	opts.Logger = slog.New(slog.NewTextHandler(&log, nil))
	n, _ := runNodeWith(t, testConfig(t, "n1"), opts)
	eventually(t, "the startup message", func() bool { return strings.Contains(log.String(), "node is up") })
	if want := "dashboard=" + apiOf(n) + "/ui/\n"; !strings.Contains(log.String(), want) {
		t.Errorf("the log lacks %q:\n%s", want, log.String())
	}
}

// By default, net/http refuses more than 500 headers, which earlier releases accepted.
func TestListeners_manyHeaders(t *testing.T) {
	t.Parallel()
	cfg := testConfig(t, "headers")
	cfg.BBBAddr = "127.0.0.1:0"
	n, _ := runNode(t, cfg)
	for _, url := range []string{apiOf(n) + "/api/v1", "http://" + n.bbbListener.sockets[0].Addr().String() + "/api/v1"} {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header["X-Tag"] = slices.Repeat([]string{"a"}, 600)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != http.StatusUnauthorized {
			t.Errorf("GET %s = %d, want the handler's 401", url, resp.StatusCode)
		}
	}
}
