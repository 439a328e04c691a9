package callback

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"syscall"
	"time"

	"github.com/lbnode/lbnode/internal/downgrade"
	"github.com/lbnode/lbnode/state"
)

// Limits on one delivery attempt.
const (
	sendTimeout  = 15 * time.Second
	maxRedirects = 3
	maxAnswer    = 4 << 10 // response bytes to drain so that the connection can be reused
	bearerFor    = time.Hour
)

// errForbidden means that a receiver's address is neither public nor in an allowed network.
var errForbidden = errors.New("the callback address is not public; add its network to --callback-networks to allow it")

// NewTransport returns a transport that connects only to public addresses and the allowed networks. It checks the
// resolved address of every connection.
func NewTransport(allowed []netip.Prefix) *downgrade.Transport {
	d := net.Dialer{Timeout: 5 * time.Second, Control: func(_, address string, _ syscall.RawConn) error {
		ap, err := netip.ParseAddrPort(address)
		if err != nil || !reachable(ap.Addr(), allowed) {
			return errForbidden
		}
		return nil
	}}
	return downgrade.New(&http.Transport{
		DialContext: d.DialContext, TLSHandshakeTimeout: 5 * time.Second, ForceAttemptHTTP2: true, ResponseHeaderTimeout: sendTimeout,
		MaxIdleConnsPerHost: 2, IdleConnTimeout: 30 * time.Second, MaxResponseHeaderBytes: 32 << 10,
	})
}

// reachable reports whether callbacks may be sent to an address.
func reachable(a netip.Addr, allowed []netip.Prefix) bool {
	a = a.Unmap().WithZone("")
	for _, p := range allowed {
		if p.Contains(a) {
			return true
		}
	}
	shared := netip.PrefixFrom(netip.AddrFrom4([4]byte{100, 64, 0, 0}), 10)        // carrier-grade NAT (RFC 6598)
	nat64 := netip.PrefixFrom(netip.AddrFrom16([16]byte{0, 0x64, 0xff, 0x9b}), 96) // NAT64 (RFC 6052) can reach any IPv4 address
	return a.IsGlobalUnicast() && !a.IsPrivate() && !shared.Contains(a) && !nat64.Contains(a)
}

// newClient returns a client that follows up to maxRedirects redirects, provided that they preserve the method.
func newClient(t http.RoundTripper) *http.Client {
	return &http.Client{Transport: t, Timeout: sendTimeout, CheckRedirect: func(req *http.Request, via []*http.Request) error {
		if len(via) > maxRedirects || !webURL(req.URL) || req.Method != via[0].Method {
			return http.ErrUseLastResponse
		}
		return nil
	}}
}

// attempt sends a callback once, signed with secret. It returns the HTTP status, or 0 if there was no response.
func attempt(ctx context.Context, client *http.Client, c *state.Callback, secret string, now time.Time) (int, error) {
	req, err := request(ctx, c, secret, now)
	if err != nil {
		return 0, err
	}
	resp, err := client.Do(req)
	if err != nil {
		var u *url.Error
		if errors.As(err, &u) {
			err = u.Err // omit the URL, which is already stored with the callback
		}
		return 0, err
	}
	defer resp.Body.Close()
	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, maxAnswer))
	if Decide(resp.StatusCode) == Delivered {
		return resp.StatusCode, nil
	}
	return resp.StatusCode, fmt.Errorf("the receiver returned status %d", resp.StatusCode)
}

func request(ctx context.Context, c *state.Callback, secret string, now time.Time) (*http.Request, error) {
	body := c.Body
	switch c.Auth {
	case state.AuthSigned:
		body = url.Values{"signed_parameters": {makeJWT(hs256, []byte(c.Body), secret)}}.Encode()
	case state.AuthNone, state.AuthBearer, state.AuthHook:
	}
	req, err := http.NewRequestWithContext(ctx, c.Method, c.URL, strings.NewReader(body))
	if err != nil {
		return nil, err
	}
	if c.ContentType != "" {
		req.Header.Set("Content-Type", c.ContentType)
	}
	req.Header.Set("User-Agent", "lbnode-callback")
	req.Header.Set("X-Lbnode-Callback", c.ID) // lets the receiver detect duplicate deliveries
	if c.Auth == state.AuthBearer {
		claims, err := json.Marshal(map[string]int64{"exp": now.Add(bearerFor).Unix()})
		if err != nil {
			return nil, err
		}
		req.Header.Set("Authorization", "Bearer "+makeJWT(hs512, claims, secret))
	}
	return req, nil
}
