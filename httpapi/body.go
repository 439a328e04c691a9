package httpapi

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"mime"
	"net/http"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/state"
)

// readBody reads the request's body, which must be JSON of at most api.MaxBody bytes.
func (c *call) readBody() ([]byte, error) { return c.readBodyWithRoom(api.MaxBody) }

// readObjectBody reads the body of a write to an object of the given kind.
func (c *call) readObjectBody(k state.Kind) ([]byte, error) {
	if k == state.KindNetwork {
		return c.readBodyWithRoom(api.MaxNetworkBody)
	}
	return c.readBody()
}

// readBodyWithRoom is like readBodyOf, but also checks that the node has enough free memory to process the body.
func (c *call) readBodyWithRoom(limit int64) ([]byte, error) {
	b, err := c.readBodyOf(limit)
	if err != nil {
		return nil, err
	}
	return b, c.s.cfg.Room(len(b))
}

// readBodyOf reads a JSON body of at most limit bytes.
func (c *call) readBodyOf(limit int64) ([]byte, error) {
	if c.r.ContentLength > limit {
		return nil, tooLarge(limit)
	}
	b, err := io.ReadAll(http.MaxBytesReader(c.w, c.r.Body, limit))
	if err != nil {
		if errors.As(err, new(*http.MaxBytesError)) {
			return nil, tooLarge(limit)
		}
		return nil, invalid("the body could not be read: " + err.Error())
	}
	if len(b) > 0 {
		if err := c.checkMediaType(); err != nil {
			return nil, err
		}
	}
	return b, c.s.revoked(c.r, c.caller) // access may have been revoked during a slow upload
}

func tooLarge(limit int64) error {
	f := &failure{status: http.StatusRequestEntityTooLarge, code: api.CodeTooLarge, detail: fmt.Sprintf("the body must be at most %d bytes", limit)}
	if limit == api.MaxApply {
		f.detail += ": split the configuration into several documents and apply them without prune, starting with the pools"
	}
	return f
}

// noBody rejects a request that has a body. It allows an empty JSON object, which some clients always send.
func (c *call) noBody() error {
	b, err := c.readBody()
	if err != nil {
		return err
	}
	if b = bytes.TrimSpace(b); len(b) > 0 && !jsontree.Parse(b).Equal(jsontree.Object()) {
		return invalid("this request must not have a body")
	}
	return nil
}

// formType is the default Content-Type of `curl -d`.
const formType = "application/x-www-form-urlencoded"

// checkMediaType accepts JSON, and merge patches for PATCH. A missing Content-Type and curl's default are treated as
// JSON. That does not enable CSRF through HTML forms, because cross-origin writes are rejected earlier.
func (c *call) checkMediaType() error {
	allowed := []string{api.ContentJSON}
	if c.r.Method == http.MethodPatch {
		allowed = append(allowed, api.ContentMergePatch)
	}
	fail := &failure{status: http.StatusUnsupportedMediaType, code: api.CodeMediaType}
	if enc := c.r.Header.Get("Content-Encoding"); enc != "" && !strings.EqualFold(enc, "identity") {
		fail.detail = fmt.Sprintf("the body must not be encoded, got Content-Encoding: %s", enc)
		return fail
	}
	header := c.r.Header.Get("Content-Type")
	if header == "" {
		return nil
	}
	mediaType, param, err := mime.ParseMediaType(header)
	charset := param["charset"]
	if err == nil && (charset == "" || strings.EqualFold(charset, "utf-8")) {
		for _, a := range append(allowed, formType) {
			if mediaType == a {
				return nil
			}
		}
	}
	fail.detail = fmt.Sprintf("the body must be %s in UTF-8, got Content-Type: %s (with curl: -H 'Content-Type: application/json')", strings.Join(allowed, " or "), header)
	return fail
}
