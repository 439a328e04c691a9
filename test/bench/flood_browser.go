package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/internal/flood"
)

const (
	chromium = "chromium"
	firefox  = "firefox-esr"

	// The page's image is in a noscript element, so a request for it shows that the page was rendered without JavaScript.
	articlePath = "/article"
	articleHTML = `<!doctype html><title>Article</title><noscript><img src="` + figurePath + `" alt=""></noscript>`
	figurePath  = "/figure"

	realVisits = 3
)

// serveArticle adds the page that real browsers visit to a backend.
func serveArticle(b *floodBackend, next http.Handler) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != articlePath {
			next.ServeHTTP(w, r)
			return
		}
		w.Header().Set("Content-Type", "text/html")
		w.WriteHeader(b.Work(r))
		_, _ = io.WriteString(w, articleHTML) // fails only if the client has left
	}
}

func visitWithBrowser(ctx context.Context, c *floodCell) error {
	return c.collectStories(ctx, c.browse)
}

// collectStories makes some visits, one after the other, once the swarm has lasted for a while.
func (c *floodCell) collectStories(ctx context.Context, visit func(context.Context) (string, error)) error {
	if err := sleep(ctx, c.trouble/4); err != nil {
		return err
	}
	ends := time.Now().Add(c.trouble * 3 / 4)
	for i := 0; i < realVisits && time.Now().Before(ends); i++ {
		story, err := visit(ctx)
		if err != nil {
			return err
		}
		if time.Now().After(ends) {
			story += ", but the swarm had ended"
		}
		c.stories = append(c.stories, story)
	}
	return nil
}

// browse opens the article with a new profile and from a new address, and describes what happened. The browser is not
// controlled after its start. A relay gives it the address, and sees its requests.
func (c *floodCell) browse(ctx context.Context) (string, error) {
	var refusals atomic.Int64
	clicked := make(chan time.Time, 1)
	rendered := make(chan time.Time, 1)
	proxy := c.newRelay()
	proxy.ModifyResponse = func(resp *http.Response) error {
		path := resp.Request.URL.Path
		if path == articlePath && flood.IsRefusal(resp.StatusCode) {
			refusals.Add(1)
		}
		if path == figurePath && resp.StatusCode == http.StatusOK {
			noteTime(rendered)
		}
		return nil
	}
	relay := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == articlePath {
			noteTime(clicked)
		}
		proxy.ServeHTTP(w, r)
	}))
	defer relay.Close()
	start := c.startChromium
	if c.row.browser == firefox {
		start = c.startFirefox
	}
	browser, err := start(strings.Replace(relay.URL, "127.0.0.1", c.host, 1) + articlePath)
	if err != nil {
		return "", err
	}
	defer browser.stop()
	click, ok := awaitTime(ctx, clicked, 3*time.Minute)
	if !ok {
		return "", errors.Join(context.Cause(ctx), fmt.Errorf("%s sent no request: %s", browser.name, browser.logTail()))
	}
	end, ok := awaitTime(ctx, rendered, 2*flood.ReloadPatience)
	if !ok {
		return fmt.Sprintf("**no page** after %d waiting pages", refusals.Load()), nil
	}
	return fmt.Sprintf("%.1f s (waiting pages: %d)", end.Sub(click).Seconds(), refusals.Load()), nil
}

// newRelay returns a handler that forwards requests to the site from a new address.
func (c *floodCell) newRelay() *httputil.ReverseProxy {
	return &httputil.ReverseProxy{
		Transport: &http.Transport{DialContext: flood.NewDialer().DialContext, DisableKeepAlives: true},
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme = "http"
			r.Out.URL.Host = c.proxies[0].String()
			r.Out.Host = c.host
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) { w.WriteHeader(http.StatusBadGateway) },
	}
}

// startFirefox opens url without JavaScript. Requests for hosts outside loopback go to a proxy that rejects them.
func (c *floodCell) startFirefox(url string) (*child, error) {
	profile, err := os.MkdirTemp(c.dir, "firefox")
	if err != nil {
		return nil, err
	}
	deadEnd := httptest.NewServer(http.NotFoundHandler())
	c.cleanup = append(c.cleanup, deadEnd.Close)
	s := site{Dir: profile, HTTP: deadEnd.Listener.Addr().(*net.TCPAddr).Port}
	preferences, err := s.render("firefox.conf")
	if err != nil {
		return nil, err
	}
	if err := os.Rename(preferences, filepath.Join(profile, "user.js")); err != nil {
		return nil, err
	}
	return spawn(profile, firefox, nil, "env", "HOME="+profile, "MOZ_CRASHREPORTER_DISABLE=1", firefox, "--headless", "--no-remote", "--profile", profile, url)
}

// startChromium opens url without JavaScript. The browser can resolve no host but the cell's.
func (c *floodCell) startChromium(url string) (*child, error) {
	profile, err := os.MkdirTemp(c.dir, "chromium")
	if err != nil {
		return nil, err
	}
	argv := []string{
		chromium, "--headless", "--disable-gpu", "--no-first-run", "--disable-background-networking", "--disable-component-update",
		"--disable-sync", "--disable-extensions", "--disable-dev-shm-usage", "--no-proxy-server", "--user-data-dir=" + profile,
		"--host-resolver-rules=MAP " + c.host + " 127.0.0.1, MAP * ~NOTFOUND", "--blink-settings=scriptEnabled=false",
		"--remote-debugging-port=0", // keeps a headless browser open
	}
	if os.Geteuid() == 0 {
		argv = append(argv, "--no-sandbox") // Chromium requires this flag to run as root
	}
	return spawn(profile, chromium, nil, append(argv, url)...)
}

// noteTime sends the current time to a channel with a capacity of one, unless it is full.
func noteTime(ch chan<- time.Time) {
	select {
	case ch <- time.Now():
	default:
	}
}

func awaitTime(ctx context.Context, ch <-chan time.Time, limit time.Duration) (time.Time, bool) {
	select {
	case at := <-ch:
		return at, true
	case <-time.After(limit):
	case <-ctx.Done():
	}
	return time.Time{}, false
}
