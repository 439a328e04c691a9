package flood

import (
	"bufio"
	"cmp"
	"context"
	"io"
	"net"
	"net/http"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"time"
)

// visit is a client's request for a page with its parts, or a single call.
type visit struct {
	run        *run
	group      Group
	client     *client
	requests   []request
	due        time.Duration
	isFirst    bool
	isReported bool
}

// at returns the time to which the visit's results belong. For a long poll, that is when its response is due.
func (v visit) at() time.Duration { return v.due + v.requests[0].hold }

func (v visit) play(ctx context.Context) {
	blank := Result{At: v.at(), FirstVisit: v.isFirst, Late: time.Since(v.run.began) - v.due}
	report := func(r Result) {
		if v.isReported && ctx.Err() == nil {
			v.run.Observe(r)
		}
	}
	page := v.load(ctx, v.requests[0], blank)
	report(page)
	if v.group.Kind == Readers && v.isFirst && page.Served {
		for i := range ReaderFiles {
			v.load(ctx, request{purpose: image, path: "/static/" + strconv.Itoa(i)}, blank)
		}
	}
	blank.Waited = page.Waited
	var parts sync.WaitGroup
	for _, part := range v.requests[1:] {
		if page.Served {
			parts.Go(func() { report(v.load(ctx, part, blank)) })
		} else {
			report(blank)
		}
	}
	parts.Wait()
}

// load sends a request, follows reloads, and returns result with the outcome filled in.
func (v visit) load(ctx context.Context, r request, result Result) Result {
	patience := cmp.Or(v.group.Patience, Patience)
	lastChance := time.Now().Add(max(patience, ReloadPatience))
	deadline := time.Now().Add(patience + r.hold)
	for {
		resp, err := v.exchange(ctx, r, deadline)
		if err != nil {
			return result
		}
		result.Served = resp.status == http.StatusOK
		result.Refused = result.Refused || IsRefusal(resp.status)
		result.GotCookie = result.GotCookie || resp.header.Get("Set-Cookie") != ""
		followsReload := !result.Served && r.purpose == navigation && v.client.reloads
		if !followsReload {
			return result
		}
		delay, ok := reloadDelay(resp.header, resp.body)
		if !ok {
			return result
		}
		result.Waited = true
		if delay >= time.Until(lastChance) || !sleep(ctx, delay) {
			return result
		}
		deadline = time.Now().Add(min(patience, time.Until(lastChance)))
	}
}

// IsRefusal reports whether a proxy uses the status to shed load.
func IsRefusal(status int) bool {
	return status == http.StatusServiceUnavailable || status == http.StatusTooManyRequests
}

var (
	metaRefresh   = regexp.MustCompile(`(?i)<meta\s+http-equiv="?refresh"?\s+content="?(\d+)`)
	headerRefresh = regexp.MustCompile(`^(\d+)`)
)

// reloadDelay returns the time after which a browser reloads a page, and reports whether it does.
func reloadDelay(header http.Header, body []byte) (time.Duration, bool) {
	match := headerRefresh.FindStringSubmatch(header.Get("Refresh"))
	if match == nil && strings.HasPrefix(header.Get("Content-Type"), "text/html") {
		match = metaRefresh.FindStringSubmatch(string(body))
	}
	if match == nil {
		return 0, false
	}
	seconds, err := strconv.Atoi(match[1])
	return time.Duration(seconds) * time.Second, err == nil
}

// response is a response that has been read completely.
type response struct {
	status int
	header http.Header
	body   []byte
}

// exchange sends one request and reads its response. An http.Transport per client would cost far more CPU time.
func (v visit) exchange(ctx context.Context, r request, deadline time.Time) (response, error) {
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+v.run.Host+r.path, nil)
	if err != nil {
		return response{}, err
	}
	if r.purpose == webhook {
		req.Method = http.MethodPost
	}
	r.purpose.setHeaders(req.Header)
	if v.client.jar != nil {
		for _, cookie := range v.client.jar.Cookies(req.URL) {
			req.AddCookie(cookie)
		}
	}
	for {
		conn, isReused, err := v.connect(ctx)
		if err != nil {
			return response{}, err
		}
		resp, err := v.roundTrip(conn, req)
		mayBeStale := err != nil && isReused && ctx.Err() == nil
		if !mayBeStale {
			return resp, err
		}
	}
}

// connect returns an idle connection of the client, or a new one.
func (v visit) connect(ctx context.Context) (conn net.Conn, isReused bool, err error) {
	addr := v.proxy().String()
	if conn := v.client.idle.take(addr); conn != nil {
		return conn, true, nil
	}
	dialer := dialerFrom(v.client.addr)
	if v.run.SystemAddress {
		dialer = new(net.Dialer)
	}
	conn, err = dialer.DialContext(ctx, "tcp", addr)
	return conn, false, err
}

// roundTrip uses conn for one request, and then keeps it for the client's next request or closes it.
func (v visit) roundTrip(conn net.Conn, req *http.Request) (response, error) {
	disarm := context.AfterFunc(req.Context(), func() { conn.Close() })
	isReusable := false
	defer func() {
		if disarm() && isReusable {
			v.client.idle.put(conn)
		} else {
			conn.Close()
		}
	}()
	if err := req.Write(conn); err != nil {
		return response{}, err
	}
	resp, err := http.ReadResponse(bufio.NewReaderSize(conn, 1024), req)
	if err != nil {
		return response{}, err
	}
	defer resp.Body.Close()
	if v.client.jar != nil && !v.client.borrows {
		v.client.jar.SetCookies(req.URL, resp.Cookies())
	}
	body, err := io.ReadAll(resp.Body)
	isReusable = err == nil && !resp.Close
	return response{status: resp.StatusCode, header: resp.Header, body: body}, err
}

// proxy returns the address to which the client connects now.
func (v visit) proxy() netip.AddrPort {
	addrs := v.run.Addrs
	switch {
	case v.run.MoveAt == 0:
		return addrs[v.client.proxy%len(addrs)]
	case time.Since(v.run.began) < v.run.MoveAt:
		return addrs[0]
	default:
		return addrs[1%len(addrs)]
	}
}

// setHeaders sets the headers that a browser sends to an HTTPS site, or those of a program.
func (p purpose) setHeaders(h http.Header) {
	h.Set("User-Agent", "Mozilla/5.0 (X11; Linux x86_64; rv:140.0) Gecko/20100101 Firefox/140.0")
	switch p {
	case navigation:
		h.Set("Accept", "text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8")
		h.Set("Upgrade-Insecure-Requests", "1")
		h.Set("Sec-Fetch-Mode", "navigate")
		h.Set("Sec-Fetch-Dest", "document")
	case image:
		h.Set("Accept", "image/avif,image/webp,image/*;q=0.8,*/*;q=0.5")
		h.Set("Sec-Fetch-Mode", "no-cors")
		h.Set("Sec-Fetch-Dest", "image")
	case fetch:
		h.Set("Accept", "*/*")
		h.Set("Sec-Fetch-Mode", "cors")
		h.Set("Sec-Fetch-Dest", "empty")
	case crawl:
		h.Set("User-Agent", "Mozilla/5.0 AppleWebKit/537.36 (KHTML, like Gecko; compatible; ExampleBot/1.0)")
		h.Set("Accept", "*/*")
	case apiCall, webhook:
		h.Set("User-Agent", "api-client/1.0")
		h.Set("Accept", "application/json")
	}
}
