package proxy

import (
	"hash/adler32"
	"hash/maphash"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lbnode/lbnode/internal/clientid"
	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/admission"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/proxy/route"
)

// This file takes a request through the cookie check of its pool. See admission.Check.

// checkPage is the body of the response that sets the cookie. An operator's error page does not replace it, because
// visitors would see an error flash up. The script is needed if the URL has a fragment, where Refresh only scrolls.
const checkPage = `<!doctype html>
<html lang="en">
<meta charset="utf-8">
<meta name="viewport" content="width=device-width">
<meta name="color-scheme" content="light dark">
<title>One moment, please</title>
<p>This site is very busy. If the page does not load by itself, reload it.</p>
<script>if(location.href.includes("#"))setTimeout(()=>location.reload(),300)</script>
</html>
`

// CheckCookie returns a page that sets a cookie and reloads, if the request is a page load without a cookie and its pool
// has too many of those. Otherwise, it returns nil. Call it before Protect.
func (p *Proxy) CheckCookie(x *Exchange, r *route.Request, now time.Time) *Refusal {
	if !x.Target.Checked {
		return nil
	}
	cookies := r.Header.Values("Cookie")
	hasCookie := len(cookies) > 0
	x.hasPass = slices.ContainsFunc(cookies, func(line string) bool { return strings.Contains(line, passCookie.Name) })
	pool := x.Target.Runtime
	active := pool.ChecksCookies()
	mayBeBack := active && x.hasPass
	if hasCookie && !mayBeBack || !isAnonymousPageLoad(r) || x.User() != "" {
		return nil
	}
	check := pool.CookieCheck()
	at := pool.At(now)
	if active && (p.reloads.redeem(r, at) || refersToItself(r)) {
		check.CameBack()
		return nil
	}
	if hasCookie {
		return nil
	}
	x.place = check.Enter(botOf(r), at)
	if x.place.Held() {
		return nil
	}
	wait := "1"
	if p.reloads.expect(r, at) {
		wait = "0"
	}
	f := *action.Overloaded
	f.Own = []byte(checkPage)
	f.Header = []reply.Field{
		{Name: "Content-Type", Value: "text/html; charset=utf-8"},
		{Name: "Cache-Control", Value: "no-store"},
		{Name: "Referrer-Policy", Value: "same-origin"},
		{Name: "Refresh", Value: wait},
		{Name: "Retry-After", Value: "30"}, // a crawler that obeys it does not pass for a reload
		{Name: "Set-Cookie", Value: setPass("1", r.HTTPS)},
	}
	return &f
}

// isAnonymousPageLoad reports whether a request claims to be a browser's or a crawler's page load, and can be repeated without a loss.
//
// That excludes a request from another site, such as a frame or the return from a login. The reload would lose its Referer,
// and would carry the SameSite=Strict cookies that the browser has withheld. It also excludes robots.txt, with which an
// operator stops crawlers.
func isAnonymousPageLoad(r *route.Request) bool {
	if r.Method != http.MethodGet || !claimsBrowser(r) {
		return false
	}
	crawls := namesCrawler(firstValue(r, "User-Agent")) // many declared crawlers accept */*
	loadsPage := crawls || reply.Navigates(r.Method, r.Header)
	return loadsPage && r.Path != "/robots.txt" && firstValue(r, "Authorization") == "" && firstValue(r, "Sec-Fetch-Site") != "cross-site"
}

// botOf identifies a client whose User-Agent says that it is no browser. Old browsers also call themselves compatible.
func botOf(r *route.Request) admission.Bot {
	agent := firstValue(r, "User-Agent")
	isCompatible := strings.Contains(agent, "compatible") && !strings.Contains(agent, "MSIE")
	if !isCompatible && !namesCrawler(agent) && !strings.Contains(agent, "http") {
		return 0
	}
	return admission.Bot(1 + adler32.Checksum([]byte(agent))%maxBots)
}

// maxBots limits the bots that a check tells apart. It is a prime number.
const maxBots = 1021

func namesCrawler(agent string) bool {
	return strings.Contains(agent, "bot/") || strings.Contains(agent, "Bot/")
}

func claimsBrowser(r *route.Request) bool {
	return strings.HasPrefix(firstValue(r, "User-Agent"), "Mozilla/")
}

func firstValue(r *route.Request, header string) string {
	if values := r.Header.Values(header); len(values) > 0 {
		return values[0]
	}
	return ""
}

// refersToItself reports whether the Referer has the request's own path and query, as it does after a Refresh.
func refersToItself(r *route.Request) bool {
	_, rest, _ := strings.Cut(firstValue(r, "Referer"), "://")
	rest, query, _ := strings.Cut(rest, "?")
	start := strings.IndexByte(rest, '/')
	return start >= 0 && rest[start:] == r.Path && query == r.Query
}

// keepCheckWorking undoes the edits of a route that would let a cache store the check's page, or keep it from reloading.
// It returns the headers of any other response as they are.
func keepCheckWorking(f *Refusal, edited []reply.Field) []reply.Field {
	if f.Code != reply.CodeOverloaded || f.Own == nil {
		return edited
	}
	edited = slices.DeleteFunc(edited, func(h reply.Field) bool {
		name := http.CanonicalHeaderKey(h.Name)
		if name == "Set-Cookie" {
			return h.Value == f.Get(name)
		}
		return f.Get(name) != "" || name == "Content-Security-Policy" || name == "Expires" || action.OverridesCacheControl(name)
	})
	return append(edited, f.Header...)
}

const (
	// reloadWithin is the time in which a repeated request counts as the reload of the check's page.
	reloadWithin = 10 * time.Second
	// reloadEvery is the least time between two such reloads of one client, so that repeating a URL gains a scraper little.
	reloadEvery = 2 * time.Second
)

// reloads remembers the page that each client was last told to load again. It ends the loop of a browser that returns
// neither the cookie nor a Referer. The zero value is ready.
type reloads struct {
	mu    sync.Mutex
	seed  maphash.Seed
	table *[1 << 12]reload
}

type reload struct {
	client, page uint64 // hashes; page is 0 after the reload
	at           time.Duration
}

// find returns the entry for a request's client, and the value that would describe the request.
func (t *reloads) find(r *route.Request, now time.Duration) (*reload, reload) {
	if t.table == nil {
		t.seed = maphash.MakeSeed()
		t.table = new([len(t.table)]reload)
	}
	client := maphash.Comparable(t.seed, clientid.Of(r.Client).Hash()) ^ maphash.String(t.seed, firstValue(r, "User-Agent"))
	page := maphash.Comparable(t.seed, [...]string{r.Host, r.Path, r.Query})
	return &t.table[client%uint64(len(t.table))], reload{client, page, now}
}

// expect records that a request will be repeated, and reports whether redeem will accept that.
func (t *reloads) expect(r *route.Request, now time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	entry, next := t.find(r, now)
	if entry.client == next.client && now-entry.at < reloadEvery {
		return false
	}
	*entry = next
	return true
}

// redeem reports whether a request is an expected reload. It accepts each reload once.
func (t *reloads) redeem(r *route.Request, now time.Duration) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	entry, got := t.find(r, now)
	if entry.client != got.client || entry.page != got.page || now-entry.at > reloadWithin {
		return false
	}
	entry.page = 0
	return true
}
