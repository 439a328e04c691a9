package httpapi

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/state"
)

// The replicated state stores a one-line summary of each change. Its wording can never be improved, because all lbnode
// versions must produce identical state. This file therefore builds the user-facing summary from the changed objects.
// It falls back to the stored summary if the history holds only the objects' names.

// maxSummaryObjects is the number of objects that a summary lists.
const maxSummaryObjects = 3

// summarize returns a one-line description of a change.
func summarize(ch *state.Change, names naming.Names) string {
	if slices.ContainsFunc(ch.Objects, isInherited) { // summarize the cause, and not its effects
		cause := *ch
		cause.Objects = slices.DeleteFunc(slices.Clone(ch.Objects), isInherited)
		ch = &cause
	}
	objects := objectChanges(ch.Objects[:min(len(ch.Objects), maxSummaryObjects)])
	if ch.Truncated || len(objects) == 0 {
		return strings.TrimSpace(strings.ReplaceAll(ch.Summary, state.NoteSeparator, " "))
	}
	if s := describeRollouts(ch, names); s != "" {
		return s
	}
	var did []string
	for _, o := range objects {
		did = append(did, describeChange(o, names, len(objects) == 1))
	}
	s := strings.Join(did, ", ")
	if len(ch.Objects) == 1 {
		s += describeAccounts(ch.Objects[0])
	}
	if more := len(ch.Objects) - maxSummaryObjects; more > 0 {
		s += fmt.Sprintf(" and %d more", more)
	}
	if part, _ := ch.Cause(); part != "" {
		return part + ": " + s
	}
	return s
}

// describeAccounts names the users and API keys that an update has added, changed or removed, or returns "".
func describeAccounts(o state.ObjectChange) string {
	const most = 4
	if o.Before == nil || o.After == nil || o.Kind != state.KindRoute && o.Kind != state.KindFrontend {
		return ""
	}
	changes := state.AccountChanges(storedSpec(o.Kind, o.Before), storedSpec(o.Kind, o.After))
	if more := len(changes) - most; more > 0 {
		changes = append(changes[:most], fmt.Sprintf("and %d more", more))
	}
	if len(changes) == 0 {
		return ""
	}
	return " (" + strings.Join(changes, ", ") + ")"
}

// describeChange describes the change to one object. If values is set, it includes old and new field values that are
// short enough.
func describeChange(o api.ObjectChange, names naming.Names, values bool) string {
	name := o.Kind + " " + changeLabel(o, names)
	if o.Effect != api.EffectUpdated {
		return o.Effect + " " + name
	}
	was, is := flatten(o.Before), flatten(o.After)
	// A change to admin_state and its drain options is summarized with one verb, such as "disabled".
	other := slices.ContainsFunc(o.Fields, func(f string) bool { return f != "/admin_state" && !strings.HasPrefix(f, "/drain/") })
	if verb := adminStateVerb(o.Kind, was, is); verb != "" && !other && slices.Contains(o.Fields, "/admin_state") {
		return verb + " " + name
	}
	if !values || len(o.Fields) == 0 {
		return "updated " + name
	}
	const most = 4
	var out []string
	for _, f := range o.Fields[:min(len(o.Fields), most)] {
		text := strings.NewReplacer("/", ".", "~1", "/", "~0", "~").Replace(f[1:])
		if o.Kind == string(state.KindRoute) && (f == "/split" || f == "/backend_pool") && slices.Contains(o.Fields, "/split") {
			if f == "/split" { // the text for /split also describes any change to backend_pool
				out = append(out, "split "+sharesText(o.Before, names)+" -> "+sharesText(o.After, names))
			}
			continue
		}
		if from, to := shortValue(was[f]), shortValue(is[f]); from != "" && to != "" {
			kind := referredKind(f)
			text += " " + names.Of(kind, from) + " -> " + names.Of(kind, to)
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

// referredKind returns the kind of the object whose ID a field holds, or "" if that object cannot have a name.
func referredKind(pointer string) state.Kind {
	switch pointer {
	case "/pool", "/backend_pool", "/fallback", "/mirror/pool", "/auth/forward/pool":
		return state.KindPool
	case "/site":
		return state.KindFrontend
	}
	return ""
}

// changeLabel returns the name of a changed object. It includes the address of a backend with a generated ID.
func changeLabel(o api.ObjectChange, names naming.Names) string {
	if o.Kind != string(state.KindBackend) || !state.IsGeneratedID(o.ID) {
		return names.Of(state.Kind(o.Kind), o.ID)
	}
	doc := o.After
	if doc == nil {
		doc = o.Before
	}
	address, _ := flatten(doc)["/address"].(string)
	return state.BackendLabel(o.ID, address)
}

// sharesText returns the pools and weights of a route's split, or the route's only pool. route is the route's API JSON.
func sharesText(route json.RawMessage, names naming.Names) string {
	var r api.Route
	if json.Unmarshal(route, &r) != nil || len(r.Split) == 0 {
		return cmp.Or(names.Pool(r.BackendPool), "none")
	}
	parts := make([]string, len(r.Split))
	for i, s := range r.Split {
		parts[i] = fmt.Sprintf("%s=%d", cmp.Or(names.Pool(s.Pool), "respond"), s.Weight)
	}
	return strings.Join(parts, " ")
}

// adminStateVerb returns the verb for a change to a backend's admin_state, such as "disabled", or "" if there is none.
func adminStateVerb(kind string, was, is map[string]any) string {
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

// flatten returns a JSON document's leaf values, keyed by JSON pointer. Arrays count as leaves.
func flatten(doc json.RawMessage) map[string]any {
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

// listChange describes the strings that were added to and removed from a list, or returns "" if there are too many.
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
			out = append(out, map[bool]string{true: " +", false: " -"}[by > 0]+shortValue(text))
		}
	}
	if len(out) > most || slices.ContainsFunc(out, func(s string) bool { return len(s) == 2 }) {
		return ""
	}
	slices.Sort(out)
	return strings.Join(out, "")
}

// shortValue formats v for a summary, or returns "" if v is too long or is not a scalar.
func shortValue(v any) string {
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

// checkChangeNote checks that the X-Change-Note header is a single short line of UTF-8.
func checkChangeNote(values []string) error {
	if len(values) == 0 {
		return nil
	}
	bad := len(values) > 1 || len(values[0]) > api.MaxChangeNote || !utf8.ValidString(values[0]) || strings.ContainsFunc(values[0], unicode.IsControl)
	if bad {
		return invalid(fmt.Sprintf("the %s header must be a single line of UTF-8 text, at most %d bytes long", api.HeaderChangeNote, api.MaxChangeNote))
	}
	return nil
}

// changeNote returns the note for a history entry. It combines the X-Change-Note header with part, which names the
// action that made the change, such as "apply".
func changeNote(r *http.Request, part string) string {
	return state.NoteOf(part, strings.TrimSpace(r.Header.Get(api.HeaderChangeNote)))
}
