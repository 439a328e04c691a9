package recent

import (
	"net/url"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/proxy"
)

// Limits on the text of a retained request, in bytes.
const (
	maxName = 256 // a host, a user name or the cause of a retry
	maxText = 512 // a path or error
)

// shortened returns a copy of e whose client-supplied text is truncated, which limits the memory of an entry to about
// 2.5 KiB.
func shortened(e proxy.Entry) *proxy.Entry {
	e.Host, e.User = truncate(e.Host, maxName), truncate(e.User, maxName)
	e.Path, e.Error = truncate(e.Path, maxText), truncate(e.Error, maxText)
	e.Retried.Error = truncate(e.Retried.Error, maxName)
	return &e
}

func truncate(s string, limit int) string {
	if len(s) <= limit {
		return s
	}
	return strings.Clone(s[:limit]) // the copy lets the garbage collector free the long string
}

// requestOf converts an entry to its form in the admin API.
func requestOf(node string, e *proxy.Entry) api.Request {
	r := api.Request{
		Time: e.Start.UTC(), Node: node, Outcome: string(e.Class()), Method: e.Method, Host: printable(e.Host), Path: printable(e.Path), Protocol: e.Proto,
		Status: e.Status, BytesIn: e.BytesIn, BytesOut: e.BytesOut,
		DurationMS: millis(e.Duration), WaitMS: millis(e.Wait), UpstreamMS: millis(e.Upstream), FirstByteMS: millis(e.FirstByte),
		Route: e.Route, Stream: e.Stream, Pool: e.Pool, Frontend: e.Frontend, Backend: e.Backend, BackendAddress: e.Address,
		Attempts: e.Attempts, Retries: max(e.Attempts-1, 0), Result: e.Result.String(), Reason: e.Reason,
		RequestID: e.RequestID, TraceID: e.TraceID, User: printable(e.User), Error: printable(e.Error),
		RetriedBackend: e.Retried.Backend, RetriedError: printable(e.Retried.Error),
	}
	if e.Client.IsValid() {
		r.Client = e.Client.String()
	}
	return r
}

// printable percent-encodes control characters, invisible characters and invalid UTF-8, so that a client cannot send
// escape sequences to an operator's terminal or disguise a path.
func printable(s string) string {
	var b strings.Builder
	b.Grow(len(s))
	for s != "" {
		r, n := utf8.DecodeRuneInString(s)
		if r != utf8.RuneError && unicode.IsPrint(r) {
			b.WriteString(s[:n])
		} else {
			b.WriteString(url.PathEscape(s[:n]))
		}
		s = s[n:]
	}
	return b.String()
}

func millis(d time.Duration) float64 { return float64(max(d, 0).Microseconds()) / 1000 }
