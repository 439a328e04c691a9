package httpapi

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// keepNewerFields returns the body of a request that replaces an object, with the stored values of the fields that the
// client is too old to know. It leaves out a value that conflicts with the client's change.
func (c *call) keepNewerFields(view func() *state.View, k state.Kind, id string, body json.RawMessage) (json.RawMessage, error) {
	known, err := c.clientProtocol(k, body)
	if err != nil || known >= state.CommandProtocol || state.NewSpec(k) == nil {
		return body, err
	}
	old := view().Get(k, id)
	if old == nil || strictjson.Check(body, strictjson.Options{MaxEntries: state.MaxEntries}) != nil { // the decoder reports the error
		return body, nil
	}
	countErrors := func(object json.RawMessage) int {
		_, errs := document.ResourceOf(k).DecodeWhole(object).Validate(id)
		return len(errs)
	}
	fields := missingNewerFields(string(k), document.MarshalOr(state.EffectiveSpec(old), nil), body, known)
	whole := body
	for _, f := range fields {
		whole = setText(whole, f.path, f.value)
	}
	if len(fields) == 0 || countErrors(whole) == 0 {
		return whole, nil
	}
	// One field may require another, so repeat until no further field fits.
	for tried := 0; tried != len(fields); {
		tried = len(fields)
		fields = slices.DeleteFunc(fields, func(f storedField) bool {
			next := setText(body, f.path, f.value)
			fits := countErrors(next) <= countErrors(body)
			if fits {
				body = next
			}
			return fits
		})
	}
	return body, nil
}

// clientProtocol returns the newest protocol whose fields the sender of an object can know.
func (c *call) clientProtocol(k state.Kind, body json.RawMessage) (uint8, error) {
	if text := c.r.Header.Get(api.HeaderProtocol); text != "" {
		n, err := strconv.ParseUint(text, 10, 8)
		if err != nil || n < state.FirstProtocol {
			return 0, invalid(api.HeaderProtocol + " must be a protocol version of at least 3, such as " + strconv.Itoa(api.Protocol))
		}
		return uint8(n), nil
	}
	if c.r.UserAgent() != "lbnode-client" {
		return state.CommandProtocol, nil
	}
	// The Go clients of protocols 3 to 5 send identical headers. But a route that was converted from a response has every
	// section that the client knows, including sections that make no sense together.
	doc := objectMembers(body)
	if k != state.KindRoute || doc["redirect"] == nil || doc["mirror"] == nil || doc["rewrite"] == nil {
		return 5, nil
	}
	known := uint8(state.FirstProtocol)
	for name := range doc {
		known = max(known, state.FieldProtocol("route."+name))
	}
	return known, nil
}

// lbctlProtocol returns the newest protocol that the calling lbctl knows, or 0 for any other client. It matters for backups
// and exports, which lbctl also reads without a node.
func (c *call) lbctlProtocol() (uint8, error) {
	version, isLbctl := strings.CutPrefix(c.r.UserAgent(), "lbctl/")
	switch {
	case !isLbctl:
		return 0, nil
	case c.r.Header.Get(api.HeaderProtocol) != "": // since 0.5.0 for a backup, and since 0.6.0 for an export
		return c.clientProtocol("", nil)
	case strings.HasPrefix(version, "0.5."):
		return 7, nil
	case strings.HasPrefix(version, "0.3."):
		return 5, nil
	}
	return 6, nil
}

// storedField is a value in a stored object.
type storedField struct {
	path  []string
	value json.RawMessage
}

// missingNewerFields returns the fields of stored that given lacks, and that are newer than the protocol known. It skips
// the sections that the client has removed. at is the path of both objects, as in [state.FieldProtocol].
func missingNewerFields(at string, stored, given json.RawMessage, known uint8) (out []storedField) {
	was, is := objectMembers(stored), objectMembers(given)
	if is == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(was)) {
		if is[name] == nil && state.FieldProtocol(at+"."+name) > known {
			out = append(out, storedField{[]string{name}, was[name]})
		} else if state.FieldProtocol(at+"."+name) <= known {
			for _, f := range missingNewerFields(at+"."+name, was[name], is[name], known) {
				out = append(out, storedField{slices.Insert(f.path, 0, name), f.value})
			}
		}
	}
	return out
}

// objectMembers returns the members of a JSON object, or nil if raw is anything else.
func objectMembers(raw json.RawMessage) (members map[string]json.RawMessage) {
	if json.Unmarshal(raw, &members) != nil {
		return nil
	}
	return members
}
