//go:build linux

package main

import (
	"context"
	"errors"
	"fmt"
	"html"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
)

// errMisdirected means that a connection is older than the site's demand for a client certificate.
var errMisdirected = errors.New("status 421")

// An approach is a request with which a browser that has no session arrives (docs/guides/company-login.md).
type approach struct {
	name   string
	method string
	header http.Header
	// refused is set if the response is a page with a link to the login, instead of a redirect.
	refused bool
}

var (
	pageLoad   = approach{name: "a page load", method: http.MethodGet, header: http.Header{"Sec-Fetch-Mode": {"navigate"}}}
	approaches = []approach{
		pageLoad,
		{name: "a service worker", method: http.MethodGet, header: http.Header{"Sec-Fetch-Mode": {"same-origin"}, "Upgrade-Insecure-Requests": {"1"}}},
		{name: "a script", method: http.MethodGet, header: http.Header{"Sec-Fetch-Mode": {"cors"}}, refused: true},
		{name: "a form", method: http.MethodPost, header: http.Header{"Sec-Fetch-Mode": {"navigate"}, "Sec-Fetch-Site": {"same-origin"}}, refused: true},
	}
)

// passProvider requests a page without credentials, goes through the login, and returns the session's cookie.
func (c *client) passProvider(ctx context.Context, v *visit, d dialect) (*http.Cookie, error) {
	ctx, cancel := context.WithTimeout(ctx, clientTimeout)
	defer cancel()
	a := pageLoad
	query := ""
	if !c.lane.lab.mixed.Load() {
		a = pick(approaches...)
		query = pick("", "?q=a%26b&page=2", "?filter="+strings.Repeat("x", 600))
	}
	start, err := c.nextHop(ctx, a, v.url()+query, nil)
	if err == nil && a.refused {
		start, err = c.nextHop(ctx, pageLoad, v.origin()+start.location, nil)
	}
	if err != nil {
		return nil, fmt.Errorf("after %s: %w", a.name, err)
	}
	callback, err := authorize(start.location, c.user, d)
	if err != nil {
		return nil, err
	}
	back, err := c.nextHop(ctx, pageLoad, callback.String(), start.cookies)
	i := slices.IndexFunc(back.cookies, func(c *http.Cookie) bool { return c.MaxAge >= 0 && c.Value != "" })
	returns := strings.HasSuffix(back.location, v.Path+query) || a.method == http.MethodPost // the form stays in its own tab
	switch {
	case err != nil && i < 0:
		return nil, fmt.Errorf("with the claims %s: %w", d, err)
	case i < 0, !returns:
		return nil, fmt.Errorf("after %s, the callback leads to %q, with the cookies %v", a.name, back.location, back.cookies)
	}
	return back.cookies[i], nil
}

// A hop is a response that leads a browser on.
type hop struct {
	location string
	cookies  []*http.Cookie
}

// A deadEnd is the status of a response that does not.
type deadEnd int

func (e deadEnd) Error() string { return fmt.Sprint("status ", int(e), ", with no way on") }

var loginLink = regexp.MustCompile(`<a href="(/\.lbnode/login[^"]*)"`)

// nextHop sends one request of a login.
func (c *client) nextHop(ctx context.Context, a approach, url string, cookies []*http.Cookie) (hop, error) {
	req, err := http.NewRequestWithContext(ctx, a.method, url, nil)
	if err != nil {
		return hop{}, err
	}
	req.Header = a.header.Clone()
	req.Header.Set("Accept", "text/html")
	for _, cookie := range cookies {
		req.AddCookie(cookie)
	}
	resp, err := c.transport.RoundTrip(req)
	if err != nil {
		return hop{}, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return hop{}, err
	}
	next := hop{cookies: resp.Cookies()}
	if !a.refused {
		next.location = resp.Header.Get("Location")
	} else if link := loginLink.FindSubmatch(body); link != nil {
		next.location = html.UnescapeString(string(link[1]))
	}
	switch {
	case resp.StatusCode == http.StatusMisdirectedRequest:
		return next, errMisdirected
	case next.location == "":
		return next, fmt.Errorf("%s: %w", req.URL.Path, deadEnd(resp.StatusCode))
	}
	return next, nil
}
