package acme

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestPost_credentialsInURL(t *testing.T) {
	t.Parallel()
	hook := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if user, password, _ := r.BasicAuth(); user != "canary" || password != "canary@2" {
			t.Errorf("the webhook got the user %q and the password %q", user, password)
		}
		if r.URL.Path == "/abort" {
			panic(http.ErrAbortHandler)
		}
		w.WriteHeader(http.StatusBadGateway)
	}))
	defer hook.Close()
	for _, path := range []string{"/present", "/abort"} {
		err := callWebhook(t.Context(), strings.Replace(hook.URL, "://", "://canary:canary%402@", 1)+path, "", "a.example.", "text")
		if err == nil || strings.Contains(err.Error(), "canary") || !strings.Contains(err.Error(), hook.URL+path) {
			t.Errorf("error = %v, want one with the URL but not its credentials", err)
		}
	}
}

func TestCloudflare_looksUpZonesOnce(t *testing.T) {
	t.Parallel()
	var lookups, deleted atomic.Int64
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodDelete:
			deleted.Add(1)
			fmt.Fprint(w, `{"result":{"id":"r"}}`)
		case strings.HasSuffix(r.URL.Path, "/dns_records"):
			fmt.Fprint(w, `{"result":[{"id":"r","type":"TXT","content":"text"}]}`)
		case r.FormValue("name") == "shop.example":
			lookups.Add(1)
			fmt.Fprint(w, `{"result":[{"id":"z","name":"shop.example"}]}`)
		default:
			if r.FormValue("name") == "eu.shop.example" {
				lookups.Add(1)
			}
			fmt.Fprint(w, `{"result":[]}`)
		}
	}))
	defer server.Close()
	cf := newCloudflareAPI("token", server.Listener.Addr().String())
	for i := range 25 {
		if err := cf.change(t.Context(), fmt.Sprintf("_acme-challenge.h%d.eu.shop.example", i), "text", false); err != nil {
			t.Fatal(err)
		}
	}
	if lookups.Load() != 2 || deleted.Load() != 25 {
		t.Errorf("%d lookups of the two parent domains and %d deletions, want 2 and 25", lookups.Load(), deleted.Load())
	}
}

func TestCleanContext(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		order, stop := context.WithCancel(t.Context())
		defer stop()
		ctx, cancel := cleanContext(order, map[string][]string{"a": make([]string, 100)})
		defer cancel()
		time.Sleep(100 * 3 * 400 * time.Millisecond) // three slow calls per record
		stop()
		stopped := time.Now()
		<-ctx.Done()
		if got := time.Since(stopped); got != cleanTimeout {
			t.Errorf("the clean-up ended %s after the order, want %s", got, cleanTimeout)
		}
	})
}
