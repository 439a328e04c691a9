package state

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"unicode/utf8"
)

// maxRespondHeaders limits the total size of the names and values in Respond.Headers.
const maxRespondHeaders = 16 << 10

// Respond is a fixed response that the node sends instead of forwarding a request. A zero Status disables it.
type Respond struct {
	Status  int               `json:"status" undo:"never"`
	Headers map[string]string `json:"headers,omitempty"`
	Body    string            `json:"body,omitempty"`
}

// RespondShare is the placeholder pool id for the share of a traffic split that gets the route's fixed response.
const RespondShare = "@respond"

func (r *Respond) normalize() {
	if len(r.Headers) == 0 {
		r.Headers = nil
	}
}

func (r *Respond) check(c *checks, at string, s *RouteSpec) {
	shared := slices.ContainsFunc(s.Split, func(p Share) bool { return p.Respond })
	switch {
	case r.Status == 0 && r.Body == "" && r.Headers == nil:
		return
	case r.Status == 0:
		c.add(at+"/status", "is required for a fixed response, such as 200; to remove the response, set respond to null")
		return
	case s.BackendPool != "":
		c.add("/backend_pool", "cannot be combined with respond; remove one of them, or use a split")
	case len(s.Split) > 0 && !shared:
		c.add(at, "is unused, because no share of the split has respond set to true; add such a share, or set respond to null")
	}
	c.between(at+"/status", r.Status, 200, 599)
	switch {
	case len(r.Body) > maxPage || !utf8.ValidString(r.Body):
		c.add(at+"/body", "must be at most %d bytes of UTF-8 text, got %d bytes", maxPage, len(r.Body))
	case r.Body != "" && slices.Contains([]int{http.StatusNoContent, http.StatusResetContent, http.StatusNotModified}, r.Status):
		c.add(at+"/body", "must be empty, because a %d response has no body", r.Status)
	}
	r.checkHeaders(c, at+"/headers")
}

func (r *Respond) checkHeaders(c *checks, at string) {
	size, seen := 0, map[string]bool{}
	for _, name := range sortedKeys(r.Headers) {
		field, value, lower := at+"/"+escapePointer(name), r.Headers[name], strings.ToLower(name)
		c.fieldName(field, name)
		switch {
		case lower == "date" || lower == "x-lbnode-node":
			c.add(field, "%s cannot be set, because the node adds that header", name)
		case seen[lower]:
			c.add(field, "is a duplicate; header names are case-insensitive")
		}
		c.literalValue(field, value)
		size, seen[lower] = size+len(name)+len(value), true
	}
	if len(r.Headers) > maxHeaderOps || size > maxRespondHeaders {
		c.add(at, "must have at most %d entries and %d bytes, got %d entries and %d bytes", maxHeaderOps, maxRespondHeaders, len(r.Headers), size)
	}
}

func (r *Respond) text(*RouteSpec) string {
	if r.Status == 0 {
		return ""
	}
	text := fmt.Sprint(r.Status)
	switch {
	case len(r.Body) > 40:
		text += fmt.Sprintf(" with a body of %d bytes", len(r.Body))
	case r.Body != "":
		text += fmt.Sprintf(" %q", r.Body)
	}
	if len(r.Headers) > 0 {
		text += ", headers " + summarizeList(sortedKeys(r.Headers))
	}
	return text
}
