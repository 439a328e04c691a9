package httpapi

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"io"
	"iter"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"
)

const (
	chunkSize    = 64 << 10    // of a body that is held back; up to it, an answer has a length and an error can still be told
	compressFrom = 1 << 10     // bytes of a body
	chunkTimeout = time.Minute // for a client to take a chunk: its answer keeps a view alive
)

// streamed is a body that grows with the configuration, and is written as it is made.
type streamed func(*output)

// output writes the body of an answer in bounded memory. After the first error it does nothing.
type output struct {
	w      http.ResponseWriter
	r      *http.Request
	status int
	zips   *sync.Pool

	buf bytes.Buffer
	to  io.Writer // nil until the head is sent
	zip *gzip.Writer
	err error
}

func (o *output) text(s string) { o.buf.WriteString(s) }

// value writes JSON, and leaves < > & readable in addresses.
func (o *output) value(v any) {
	if o.buf.Len() >= chunkSize {
		o.flush()
	}
	if o.err != nil {
		return
	}
	switch v := v.(type) {
	case streamed:
		v(o)
	case []byte:
		o.buf.Write(v)
	case error:
		o.err = v
	default:
		e := json.NewEncoder(&o.buf)
		e.SetEscapeHTML(false)
		if o.err = e.Encode(v); o.err == nil {
			o.buf.Truncate(o.buf.Len() - 1)
		}
	}
}

// listOf is the JSON array of what each element becomes.
func listOf[T any](all []T, convert func(T) any) streamed {
	return func(o *output) {
		o.text("[")
		for i := 0; i < len(all) && o.err == nil; i++ {
			if i > 0 {
				o.text(",")
			}
			o.value(convert(all[i]))
		}
		o.text("]")
	}
}

// objectOf is the JSON object of some members.
func objectOf(members iter.Seq2[string, any]) streamed {
	return func(o *output) {
		comma := ""
		o.text("{")
		for name, v := range members {
			o.text(comma)
			o.value(name)
			o.text(":")
			if o.value(v); o.err != nil {
				return
			}
			comma = ","
		}
		o.text("}")
	}
}

// withMembers is a struct of which some members are streamed.
func withMembers(base any, large map[string]streamed) streamed {
	return func(o *output) {
		var doc document
		raw, err := encode(base)
		if err == nil {
			err = json.Unmarshal(raw, &doc)
		}
		o.err = err
		o.value(objectOf(func(yield func(string, any) bool) {
			for _, m := range doc {
				var v any = []byte(m.value)
				if s := large[m.name]; s != nil {
					v = s
				}
				if !yield(m.name, v) {
					return
				}
			}
		}))
	}
}

// compresses is true only for reads: answers to writes may hold a secret beside what the client has sent.
func (o *output) compresses() bool {
	if o.buf.Len() < compressFrom || o.r.Method != http.MethodGet || !strings.HasSuffix(o.w.Header().Get("Content-Type"), "json") {
		return false
	}
	for coding := range strings.SplitSeq(strings.ToLower(strings.Join(o.r.Header.Values("Accept-Encoding"), ",")), ",") {
		if name, weight, weighted := strings.Cut(coding, ";"); strings.TrimSpace(name) == "gzip" {
			return !weighted || strings.ContainsAny(weight, "123456789")
		}
	}
	return false
}

func (o *output) begin() {
	o.to = o.w
	switch {
	case o.r.Method == http.MethodHead:
		o.to = io.Discard
	case o.compresses():
		if o.zip, _ = o.zips.Get().(*gzip.Writer); o.zip == nil {
			o.zip, _ = gzip.NewWriterLevel(nil, gzip.BestSpeed) // the level is right
		}
		o.zip.Reset(o.w)
		o.to = o.zip
		o.w.Header().Set("Content-Encoding", "gzip")
		o.w.Header().Add("Vary", "Accept-Encoding")
		o.w.Header().Del("Content-Length")
	}
	o.w.WriteHeader(o.status)
}

func (o *output) flush() {
	if o.err == nil && o.to == nil {
		o.begin()
	}
	for o.err == nil && o.buf.Len() > 0 {
		if o.buf.Len() >= chunkSize {
			_ = http.NewResponseController(o.w).SetWriteDeadline(time.Now().Add(chunkTimeout)) // not every writer has one
		}
		_, o.err = o.to.Write(o.buf.Next(chunkSize))
	}
}

// end writes what is left.
func (o *output) end() {
	if o.err == nil && o.to == nil {
		o.w.Header().Set("Content-Length", strconv.Itoa(o.buf.Len()))
	}
	if o.flush(); o.err == nil && o.zip != nil {
		o.err = o.zip.Close()
		o.zips.Put(o.zip)
	}
}
