package httpapi

import (
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/gorilla/mux"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// params holds a request's query parameters, validated against the endpoint's list.
type params url.Values

// parseParams parses a query string. It rejects unknown parameters, so that a typo in, say, force is not silently
// ignored.
func parseParams(query string, e endpoint) (params, error) {
	q, err := url.ParseQuery(query)
	if e.lenient {
		return params(q), nil
	}
	if err != nil {
		return nil, invalid("the query string is malformed: " + err.Error())
	}
	var errs []api.FieldError
	for _, name := range sortedKeys(q) {
		switch {
		case !slices.Contains(e.params, name):
			msg := fmt.Sprintf("unknown parameter %q", name)
			if best := strictjson.Nearest(name, e.params); best != "" {
				msg += fmt.Sprintf("; did you mean %q?", best)
			}
			errs = append(errs, api.FieldError{Message: msg})
		case len(q[name]) > 1 && name != paramTag && name != paramHeader:
			errs = append(errs, api.FieldError{Message: fmt.Sprintf("parameter %q must be given only once", name)})
		}
	}
	if len(errs) > 0 {
		return nil, invalid("the query string is not valid", errs...)
	}
	return params(q), nil
}

func sortedKeys(q url.Values) []string {
	keys := make([]string, 0, len(q))
	for k := range q {
		keys = append(keys, k)
	}
	slices.Sort(keys)
	return keys
}

// has reports whether a parameter is present, even if it is empty.
func (p params) has(name string) bool { return url.Values(p).Has(name) }

func (p params) get(name string) string { return url.Values(p).Get(name) }

// flag parses a boolean parameter. A parameter without a value is true.
func (p params) flag(name string) (bool, error) {
	if !url.Values(p).Has(name) {
		return false, nil
	}
	switch p.get(name) {
	case "", "1", "true":
		return true, nil
	case "0", "false":
		return false, nil
	}
	return false, badParam(name, "must be true or false, got %q", p.get(name))
}

// number parses an integer parameter in the range [lo, hi]. ok is false if the parameter is absent.
func (p params) number(name string, lo, hi uint64) (n uint64, ok bool, err error) {
	if !url.Values(p).Has(name) {
		return 0, false, nil
	}
	n, err = strconv.ParseUint(p.get(name), 10, 64)
	if err != nil || n < lo || n > hi {
		return 0, false, badParam(name, "must be an integer from %d to %d, got %q", lo, hi, p.get(name))
	}
	return n, true, nil
}

// oneOf checks that an optional parameter has one of the allowed values.
func oneOf[T ~string](p params, name string, allowed ...T) error {
	v := p.get(name)
	if !url.Values(p).Has(name) || slices.Contains(allowed, T(v)) {
		return nil
	}
	return badParam(name, "must be one of %s, got %q", listed(allowed), v)
}

// listed joins values with commas for use in a message.
func listed[T ~string](all []T) string {
	names := make([]string, len(all))
	for i, a := range all {
		names[i] = string(a)
	}
	return strings.Join(names, ", ")
}

func badParam(name, format string, args ...any) error {
	return invalid("the query string is not valid", api.FieldError{Message: fmt.Sprintf("parameter %q ", name) + fmt.Sprintf(format, args...)})
}

// page returns the requested page of a list that is sorted by ID, and the Link header for the next page.
func page[T any](c *call, all iter.Seq[T], id func(T) string) ([]T, http.Header, error) {
	limit, limited, err := c.params.number(paramLimit, 1, api.MaxLimit)
	if err != nil {
		return nil, nil, err
	}
	after := c.params.get(paramAfter)
	out := []T{}
	for o := range all {
		if after != "" && id(o) <= after {
			continue
		}
		if limited && uint64(len(out)) == limit {
			return out, http.Header{"Link": {api.NextLink(c.nextPage(id(out[len(out)-1])))}}, nil
		}
		out = append(out, o)
	}
	return out, nil, nil
}

func (c *call) nextPage(after string) string {
	q := url.Values{}
	for k, v := range c.params {
		q[k] = v
	}
	for _, p := range readParams() { // drop the consistency parameters from the link; only the first page needs to wait
		q.Del(p)
	}
	q.Set(paramAfter, after)
	return c.r.URL.EscapedPath() + "?" + q.Encode()
}

// pathID returns the unescaped {id} path variable.
func (c *call) pathID() (string, error) {
	id, err := url.PathUnescape(mux.Vars(c.r)["id"])
	if err != nil {
		return "", invalid("the path is malformed: " + err.Error())
	}
	return id, nil
}

// precondition holds the parsed If-Match and If-None-Match headers.
type precondition struct {
	index  uint64 // the modify_index that If-Match requires, or 0 for any
	create bool   // set by If-None-Match: *
}

// precondition parses the If-Match and If-None-Match headers of a write. old is the stored object, or nil if it does
// not exist.
func (c *call) precondition(old state.Object) (precondition, error) {
	var p precondition
	if none := c.r.Header.Values("If-None-Match"); len(none) > 0 {
		if strings.TrimSpace(strings.Join(none, ",")) != "*" || c.r.Method != http.MethodPut {
			return p, invalid("If-None-Match is supported only with PUT and the value *, which creates an object but does not replace it")
		}
		p.create = true
	}
	match := c.r.Header.Values("If-Match")
	switch {
	case len(match) == 0:
		return p, nil
	case p.create:
		return p, invalid("If-Match and If-None-Match: * cannot be combined")
	case c.r.Method == http.MethodPost && old == nil:
		return p, invalid("If-Match is not supported for this request")
	}
	var err error
	p.index, err = matchIndex(strings.Join(match, ","), old)
	return p, err
}

// matchIndex returns the modify_index that an If-Match header requires. The index is checked again when the command is
// applied.
func matchIndex(header string, old state.Object) (uint64, error) {
	var current uint64
	if old != nil {
		current = old.Stamps().ModifyIndex
	}
	var wanted []uint64
	for part := range strings.SplitSeq(header, ",") {
		part = strings.TrimSpace(part)
		if part == "*" && current != 0 {
			return current, nil
		}
		if index, ok := api.ParseETag(part); ok && index != 0 {
			wanted = append(wanted, index)
		}
	}
	switch {
	case len(wanted) == 0:
		return 0, &failure{
			status: http.StatusPreconditionFailed, code: api.CodeMismatch,
			detail: fmt.Sprintf("If-Match: %s does not match; use the ETag from a response, such as %s", header, api.ETag(max(current, 1))),
		}
	case slices.Contains(wanted, current):
		return current, nil
	}
	return wanted[0], nil
}

// checkIdempotencyKey checks that a request has at most one Idempotency-Key and that the key is visible ASCII.
func checkIdempotencyKey(values []string) error {
	if len(values) == 0 {
		return nil
	}
	key := values[0]
	bad := strings.ContainsFunc(key, func(r rune) bool { return r <= ' ' || r > '~' })
	if len(values) > 1 || key == "" || len(key) > api.MaxIdempotencyKey || bad {
		return invalid(fmt.Sprintf("the %s header must be a single value of 1 to %d visible ASCII characters", api.HeaderIdempotencyKey, api.MaxIdempotencyKey))
	}
	return nil
}

// isRefused reports whether err is a state.Refusal with the given code.
func isRefused(err error, code state.Code) bool {
	var r *state.Refusal
	return errors.As(err, &r) && r.Code == code
}
