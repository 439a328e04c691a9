package httpapi

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// The state keeps a summary with each change, in words that can never be altered: they are part of the replicated log's
// effect. What people read is made here from the objects, and that one serves where the history has only names.

// summarized is how many objects a summary names.
const summarized = 3

// summaryOf says in a line what a change did. objects are its own as answers show them, at least the first ones.
func summaryOf(ch *state.Change, objects []api.ObjectChange) string {
	if ch.Truncated || len(objects) == 0 {
		return strings.TrimSpace(strings.ReplaceAll(ch.Summary, state.NoteSeparator, " "))
	}
	var did []string
	for _, o := range objects[:min(len(objects), summarized)] {
		did = append(did, didTo(o, len(objects) == 1))
	}
	s := strings.Join(did, ", ")
	if more := len(ch.Objects) - summarized; more > 0 {
		s += fmt.Sprintf(" and %d more", more)
	}
	if part, _ := ch.Cause(); part != "" {
		return part + ": " + s
	}
	return s
}

// didTo says what was done to an object; with values if there is room for them.
func didTo(o api.ObjectChange, values bool) string {
	name := o.Kind + " " + o.ID
	if o.Effect != api.EffectUpdated {
		return o.Effect + " " + name
	}
	was, is := flat(o.Before), flat(o.After)
	// How it drains belongs to the same order.
	other := slices.ContainsFunc(o.Fields, func(f string) bool { return f != "/admin_state" && !strings.HasPrefix(f, "/drain/") })
	if verb := switched(o.Kind, was, is); verb != "" && !other && slices.Contains(o.Fields, "/admin_state") {
		return verb + " " + name
	}
	if !values || len(o.Fields) == 0 {
		return "updated " + name
	}
	const most = 4
	var out []string
	for _, f := range o.Fields[:min(len(o.Fields), most)] {
		text := strings.NewReplacer("/", ".", "~1", "/", "~0", "~").Replace(f[1:])
		if from, to := short(was[f]), short(is[f]); from != "" && to != "" {
			text += " " + from + " -> " + to
		} else {
			text += listChange(was[f], is[f])
		}
		out = append(out, text)
	}
	s := "updated " + name + ": " + strings.Join(out, ", ")
	if more := len(o.Fields) - most; more > 0 {
		s += fmt.Sprintf(" and %d more", more)
	}
	return s
}

// switched is what operators call a change of a backend's admin state.
func switched(kind string, was, is map[string]any) string {
	if kind != string(state.KindBackend) {
		return ""
	}
	switch state.AdminState(fmt.Sprint(is["/admin_state"])) {
	case state.AdminReady:
		return "enabled"
	case state.AdminStopped:
		return "disabled"
	case state.AdminDecommissioned:
		return "began to remove"
	case state.AdminInit:
	}
	return ""
}

// flat is a document by the pointers of its leaves. Lists are leaves.
func flat(doc json.RawMessage) map[string]any {
	out := map[string]any{}
	var walk func(at string, v any)
	walk = func(at string, v any) {
		m, ok := v.(map[string]any)
		if !ok {
			out[at] = v
			return
		}
		for name, inner := range m {
			walk(at+"/"+strings.NewReplacer("~", "~0", "/", "~1").Replace(name), inner)
		}
	}
	var v any
	if json.Unmarshal(doc, &v) == nil {
		walk("", v)
	}
	return out
}

// listChange says which texts came into a list and which left it, if they are few.
func listChange(was, is any) string {
	const most = 4
	change := map[string]int{}
	for by, list := range map[int]any{-1: was, 1: is} {
		all, _ := list.([]any)
		for _, v := range all {
			text, ok := v.(string)
			if !ok {
				return ""
			}
			change[text] += by
		}
	}
	var out []string
	for text, by := range change {
		if by != 0 {
			out = append(out, map[bool]string{true: " +", false: " -"}[by > 0]+short(text))
		}
	}
	if len(out) > most || slices.ContainsFunc(out, func(s string) bool { return len(s) == 2 }) {
		return ""
	}
	slices.Sort(out)
	return strings.Join(out, "")
}

// short is a value as a summary has room for it, or "".
func short(v any) string {
	const most = 40
	s := ""
	switch v := v.(type) {
	case nil, []any:
		return ""
	case string:
		if s = v; s == "" {
			s = `""`
		}
	default:
		s = fmt.Sprint(v)
	}
	if len(s) > most || strings.ContainsFunc(s, unicode.IsControl) {
		return ""
	}
	return s
}

// checkChangeNote refuses a header that could not be shown as a line of the history.
func checkChangeNote(values []string) error {
	if len(values) == 0 {
		return nil
	}
	bad := len(values) > 1 || len(values[0]) > api.MaxChangeNote || !utf8.ValidString(values[0]) || strings.ContainsFunc(values[0], unicode.IsControl)
	if bad {
		return invalid(fmt.Sprintf("the header %s must be one line of at most %d bytes in UTF-8", api.HeaderChangeNote, api.MaxChangeNote))
	}
	return nil
}

// note is what the history says of a change beside its objects: what it is part of, and why the operator makes it.
func note(r *http.Request, part string) string {
	return state.NoteOf(part, strings.TrimSpace(r.Header.Get(api.HeaderChangeNote)))
}
