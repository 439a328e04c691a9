package api

import (
	"net/http"
	"net/url"
	"strconv"
	"strings"
)

// Header names of the admin API.
const (
	HeaderRequestID = "X-Request-Id"    // in every response: the request's Idempotency-Key, or a generated ID
	HeaderIndex     = "X-Lbnode-Index"  // the log index that a read reflects, or at which a write became visible
	HeaderNode      = "X-Lbnode-Node"   // the ID of the responding node
	HeaderLeader    = "X-Lbnode-Leader" // the ID of the leader; absent if the node knows of no leader
	HeaderStale     = "X-Lbnode-Stale"  // "true" if the node serves state from disk that no leader has confirmed yet
	// HeaderLastContact carries the time since the node last heard from the leader, such as 12ms. It is 0s on the
	// leader, and absent if the node has never heard from a leader.
	HeaderLastContact    = "X-Lbnode-Last-Contact"
	HeaderIdempotencyKey = "Idempotency-Key" // makes a write safe to retry: requests with the same key take effect once
	HeaderChangeNote     = "X-Change-Note"   // the reason for a write, which is recorded in the history
	// HeaderFile names the file that POST /apply sends, so that the node can tell what has changed since it was last applied.
	HeaderFile = "X-Lbnode-File"
	// HeaderSocket carries the path of the Unix socket on which the API requires no token. It is sent with 401
	// responses to clients on the node's own host.
	HeaderSocket = "X-Lbnode-Socket"
	// HeaderProtocol carries the [Protocol] that a client was written for. When that client replaces an object, the node
	// keeps the fields that were added later.
	HeaderProtocol = "X-Lbnode-Protocol"
	// HeaderListens carries the TCP address of the admin API. It is sent with every response on the Unix socket.
	HeaderListens = "X-Lbnode-Listens"
)

// Content types of the admin API.
const (
	ContentJSON       = "application/json"
	ContentMergePatch = "application/merge-patch+json"
	ContentProblem    = "application/problem+json"
)

// Request limits.
const (
	MaxBody           = 1 << 20  // the maximum size of a request body, in bytes
	MaxApply          = 16 << 20 // the maximum body size of POST /apply, in bytes; enough for about 100,000 objects
	MaxNetworkBody    = 4 << 20  // the maximum body size of a write to /networks, in bytes; enough for 50,000 IPv6 ranges
	MaxLimit          = 10_000   // the maximum value of the limit parameter; without it, a list is not paginated
	MaxIdempotencyKey = 128      // the maximum length of an Idempotency-Key, in visible ASCII characters
	MaxChangeNote     = 256      // the maximum length of a change note, in bytes
)

// ETag returns the entity tag of an object with the given modify_index.
func ETag(modifyIndex uint64) string { return `"` + strconv.FormatUint(modifyIndex, 10) + `"` }

// ParseETag returns the modify_index in an entity tag created by [ETag]. It reports false for any other string,
// including a weak tag.
func ParseETag(s string) (modifyIndex uint64, ok bool) {
	s, found := strings.CutPrefix(s, `"`)
	s, closed := strings.CutSuffix(s, `"`)
	if !found || !closed {
		return 0, false
	}
	n, err := strconv.ParseUint(s, 10, 64)
	return n, err == nil
}

// NextLink returns a Link header value that points to target as the next page.
func NextLink(target string) string { return "<" + target + `>; rel="next"` }

// NextCursor returns the after parameter for the next page of a list, taken from the Link header. It returns "" on the
// last page.
func NextCursor(h http.Header) string {
	for _, line := range h.Values("Link") {
		for link := range strings.SplitSeq(line, ",") {
			target, params, ok := strings.Cut(strings.TrimSpace(link), ">")
			target, open := strings.CutPrefix(target, "<")
			if !ok || !open || !strings.Contains(params, `rel="next"`) {
				continue
			}
			if u, err := url.Parse(target); err == nil {
				return u.Query().Get("after")
			}
		}
	}
	return ""
}

// Protocol is the version of the fields in this package: 3 for release 0.1.0, 4 for 0.2.0, 5 for 0.3.0, 6 for 0.4.0, 7 for 0.5.0
// and 8 for 0.6.0.
const Protocol = 8
