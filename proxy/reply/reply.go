// Package reply is answers of the node's own: refusals, and redirects that a route makes. A [Refusal] is the same for
// every protocol; [Refusal.Append] writes it in HTTP/1.1, of which the event loops make HTTP/2,
// and [Refusal.AppendGRPC] for calls of gRPC. Programs get JSON, browsers HTML, which may be
// an operator's own: see [Reader] and [Pages].
package reply

import (
	"net/http"
	"strconv"

	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/stats"
)

// HeaderNode is the field that tells which node made a locally generated answer.
const HeaderNode = "X-Lbnode-Node"

// Refusal is a locally generated answer. Values may be shared and are never changed.
type Refusal struct {
	Status int
	Code   string // stable
	Detail string
	Kind   stats.Kind
	Close  bool    // the connection cannot go on
	Header []Field // beside what all locally generated answers have
	Own    []byte  // the body, whoever reads it, with its Content-Type in Header: another service has made the answer; nil = it is ours
}

// Field is a header field. Its name is in canonical case, its value valid.
type Field struct{ Name, Value string }

// comeAgain is the header of all answers with 503 that do not say it better. It is read only.
var comeAgain = []Field{{"Retry-After", "1"}}

// New makes an answer. One with 503 says when to come again, unless header does.
func New(status int, code, detail string, k stats.Kind, header ...Field) *Refusal {
	f := &Refusal{Status: status, Code: code, Detail: detail, Kind: k, Header: header}
	if status == http.StatusServiceUnavailable && f.Get("Retry-After") == "" {
		f.Header = append(comeAgain[:1:1], header...)
	}
	return f
}

// Get is the value of a header field, "" if there is none.
func (f *Refusal) Get(name string) string {
	for i := range f.Header {
		if f.Header[i].Name == name {
			return f.Header[i].Value
		}
	}
	return ""
}

// Redirects says that the answer sends the client elsewhere. Such an answer has no body of ours.
func (f *Refusal) Redirects() bool { return f.Status/100 == 3 }

// bare says that the answer has no body of ours: it sends the client elsewhere, refuses nothing, or is another's.
func (f *Refusal) bare() bool { return f.Redirects() || f.Code == "" || f.Own != nil }

// AppendBody appends the problem document that answers a refused request, or the body of another's answer; nothing for a redirect.
func (f *Refusal) AppendBody(dst []byte, node string) []byte {
	if f.bare() {
		return append(dst, f.Own...)
	}
	dst = append(dst, `{"type":"about:blank","title":`...)
	dst = strconv.AppendQuote(dst, http.StatusText(f.Status))
	dst = append(dst, `,"status":`...)
	dst = strconv.AppendInt(dst, int64(f.Status), 10)
	dst = append(dst, `,"code":`...)
	dst = strconv.AppendQuote(dst, f.Code)
	dst = append(dst, `,"detail":`...)
	dst = strconv.AppendQuote(dst, f.Detail)
	dst = append(dst, `,"node":`...)
	dst = strconv.AppendQuote(dst, node)
	return append(dst, "}\n"...)
}

// Append appends the whole HTTP/1.1 answer to a request: head, and a body unless the request was a HEAD.
func (f *Refusal) Append(dst []byte, node string, verb http1.Verb, c http1.Conn) []byte {
	return f.AppendTo(dst, node, verb, c, &Reader{})
}

// AppendTo is Append for a reader who may want something else than JSON.
func (f *Refusal) AppendTo(dst []byte, node string, verb http1.Verb, c http1.Conn, r *Reader) []byte {
	var buf [512]byte
	body := f.appendBody(buf[:0], node, r)
	dst = append(dst, "HTTP/1.1 "...)
	dst = strconv.AppendInt(dst, int64(f.Status), 10)
	dst = append(dst, ' ')
	dst = append(dst, http.StatusText(f.Status)...)
	if !f.bare() {
		dst = append(append(append(dst, "\r\nContent-Type: "...), contentTypes[r.Wants()]...), "\r\nCache-Control: no-store"...)
	}
	dst = append(dst, "\r\nContent-Length: "...)
	dst = strconv.AppendInt(dst, int64(len(body)), 10)
	dst = append(f.appendFields(dst, node, c), "\r\n"...)
	if verb == http1.HEAD {
		return dst
	}
	return append(dst, body...)
}

// appendFields ends a line and appends those that all answers have in common.
func (f *Refusal) appendFields(dst []byte, node string, c http1.Conn) []byte {
	dst = append(append(dst, "\r\n"+HeaderNode+": "...), node...)
	for i := range f.Header {
		dst = append(append(dst, "\r\n"...), f.Header[i].Name...)
		dst = append(append(dst, ": "...), f.Header[i].Value...)
	}
	switch {
	case c&http1.Close != 0:
		dst = append(dst, "\r\nConnection: close"...)
	case c&http1.Persist != 0:
		dst = append(dst, "\r\nConnection: keep-alive"...)
	}
	return append(dst, "\r\n"...)
}
