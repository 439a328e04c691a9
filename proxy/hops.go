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
	if n, ok := hops(text(r.Get(http1.MaxForwards))); ok && n == 0 {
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
