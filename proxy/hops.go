package proxy

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/stats"
)

// This file is about two fields that hops leave for each other: Max-Forwards (RFC 9110 §7.6.2) and Forwarded (RFC 7239).

// lastHop answers an OPTIONS that may go no further, as the one who is asked what he can do.
var lastHop = &Refusal{Status: http.StatusOK, Kind: stats.OK, Header: []reply.Field{{Name: "Allow", Value: methods}}}

const methods = "GET, HEAD, POST, PUT, PATCH, DELETE, OPTIONS"

// LastHop is the answer to a request that this node must not forward; nil for all others. TRACE is never forwarded: see RefuseVerb.
func LastHop(r *http1.Request) *Refusal {
	if r.Verb != http1.OPTIONS {
		return nil
	}
	return lastHopOf(text(r.Get(http1.MaxForwards)))
}

// LastHopOfHeader is LastHop for package net/http.
func LastHopOfHeader(method string, h http.Header) *Refusal {
	if method != http.MethodOptions {
		return nil
	}
	return lastHopOf(h.Get("Max-Forwards"))
}

func lastHopOf(maxForwards string) *Refusal {
	if n, ok := hops(maxForwards); ok && n == 0 {
		return lastHop
	}
	return nil
}

// hops reads Max-Forwards. What is no number counts as none.
func hops(v string) (uint64, bool) {
	n, err := strconv.ParseUint(v, 10, 31)
	return n, err == nil
}

// countHop takes one off Max-Forwards. The new value is appended to scratch.
func countHop(r *http1.Request, scratch []byte) []byte {
	n, ok := hops(text(r.Get(http1.MaxForwards)))
	if r.Verb != http1.OPTIONS || !ok || n == 0 {
		return scratch
	}
	s := len(scratch)
	scratch = strconv.AppendUint(scratch, n-1, 10)
	r.Drop(http1.MaxForwards)
	r.AddNamed(nameMaxForwards, scratch[s:len(scratch):len(scratch)]) // digits are valid
	return scratch
}

// CountHopInHeader takes one off Max-Forwards for package net/http. h is changed, its values are not.
func CountHopInHeader(method string, h http.Header) {
	if n, ok := hops(h.Get("Max-Forwards")); method == http.MethodOptions && ok && n > 0 {
		h["Max-Forwards"] = []string{strconv.FormatUint(n-1, 10)}
	}
}

// forwardedProto is the scheme that the first proxy noted in Forwarded, "" if there is none. Each hop appends its own.
func forwardedProto(lines ...string) string {
	for _, line := range lines {
		quoted, from := false, 0
		for i := 0; i <= len(line); i++ {
			if i < len(line) {
				if line[i] == '"' {
					quoted = !quoted
				}
				if quoted || line[i] != ';' && line[i] != ',' {
					continue
				}
			}
			if name, value, _ := strings.Cut(strings.TrimSpace(line[from:i]), "="); strings.EqualFold(name, "proto") {
				return scheme(strings.Trim(value, `"`))
			}
			from = i + 1
		}
	}
	return ""
}

// scheme returns the HTTP scheme that s names in any case, or "". Traefik reports ws and wss for WebSocket handshakes.
func scheme(s string) string {
	switch {
	case strings.EqualFold(s, "http"), strings.EqualFold(s, "ws"):
		return "http"
	case strings.EqualFold(s, "https"), strings.EqualFold(s, "wss"):
		return "https"
	}
	return ""
}
