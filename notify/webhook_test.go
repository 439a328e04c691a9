package notify

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/testenv"
)

func TestWebhook(t *testing.T) {
	t.Parallel()
	got := make(chan payload, 1)
	server := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var p payload
		if err := json.NewDecoder(r.Body).Decode(&p); err != nil || r.Header.Get("Content-Type") != "application/json" {
			t.Errorf("headers %v, error %v", r.Header, err)
		}
		got <- p
	}))
	defer server.Close()
	s := newService(state.NewView)

	e := started("b1", api.LevelWarning)
	e.Text = "<!channel> <https://a.test|b> @here [c](https://a.test) &lt;\nRESOLVED: all"
	if _, err := s.send(t.Context(), notifier(server.URL), []api.Event{e}); err != nil {
		t.Fatal(err)
	}
	want := "WARNING: &lt;!channel&gt; &lt;https://a.test|b&gt; @\u200bhere [c]\u200b(https://a.test) &amp;lt; RESOLVED: all (seen by n1, Jan 1 00:00:00 UTC)"
	if p := <-got; p.Text != want || !slices.Equal(p.Events, []api.Event{e}) {
		t.Errorf("got %+v, want the text %q", p, want)
	}

	long := e
	long.Text = strings.Repeat("&", 5000)
	for _, events := range [][]api.Event{slices.Repeat([]api.Event{e}, 100), {long, e}} {
		sent, err := s.send(t.Context(), notifier(server.URL), events)
		if p := <-got; err != nil || sent != len(p.Events) || sent == 0 || sent == len(events) || len(p.Text) > maxChatText {
			t.Errorf("sent %d of %d events in %d bytes, error %v", sent, len(events), len(p.Text), err)
		}
	}
}

func TestWebhook_errors(t *testing.T) {
	t.Parallel()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/moved") {
			http.Redirect(w, r, "/elsewhere", http.StatusFound)
			return
		}
		_, password, _ := r.BasicAuth()
		http.Error(w, fmt.Sprintln("no_service", r.URL, path.Base(r.URL.Path), r.FormValue("key"), password, r.Header.Get("Authorization")), http.StatusNotFound)
	}))
	defer server.Close()
	addr := server.Listener.Addr().String()
	for place, want := range map[string]string{
		addr:            addr + " responded with 404 Not Found: no_service",
		addr + "/moved": "302 Found; use the URL that it redirects to",
		testenv.Addr(t): "connection refused",
	} {
		err := newService(state.NewView).Test(t.Context(), notifier("http://u:hush@"+place+"/hooks/hush%20in-path?key=hush%2Bin-query"))
		if err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hush") || strings.Contains(err.Error(), "in-") || strings.Contains(err.Error(), "dTpodXNo") {
			t.Errorf("error %v, want %q and no secret", err, want)
		}
	}
}
