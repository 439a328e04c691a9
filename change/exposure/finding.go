package exposure

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/state"
)

// maxRequests is the maximum number of example requests in a Finding.
const maxRequests = 3

// Finding describes requests that bypass an access list, authentication or a client certificate requirement.
type Finding struct {
	Guard Guard
	Owner state.Object // the route or frontend that has or had the protection
	// By is the route or frontend that now handles the requests, or Owner itself if its protection was weakened. It is
	// nil if the host no longer has a frontend.
	By       state.Object
	New      bool     // the protection was just added or tightened, but does not apply to these requests
	Requests []string // example requests
	Bypass   *Bypass  // set if the requests get what another URL protects

	names   naming.Names
	why     weakness
	deleted bool // the change deletes Owner
	more    bool // there are more examples than Requests holds
}

func (c *comparison) names() naming.Names { return naming.Names{c.after.view, c.before.view} }

func (c *comparison) newFinding(want, got guard, now outcome, why weakness) *Finding {
	f := &Finding{Guard: want.kind, Owner: want.owner, names: c.names(), why: why}
	switch {
	case want.owner.Kind() == state.KindRoute || sameObject(got.owner, now.route) || want.kind == Auth && now.route != nil && now.route.Auth.None:
		f.By = now.route
	case now.frontend != nil:
		f.By = now.frontend
	}
	if sameObject(f.Owner, f.By) && !sameObject(f.Owner, got.owner) {
		f.why = missing
	}
	return f
}

type findingKey struct {
	guard     Guard
	owner, by string
	isNew     bool
}

func (f *Finding) key() findingKey { return findingKey{f.Guard, name(f.Owner), name(f.By), f.New} }

// name identifies an object, which may be nil, in the key of a map.
func name(o state.Object) string { return label(nil, o) }

// label returns the kind and the name of an object, which may be nil, for a message.
func label(names naming.Names, o state.Object) string {
	if o == nil {
		return ""
	}
	return fmt.Sprintf("%s %q", o.Kind(), names.Object(o))
}

// concernsHost reports whether f is about the frontend losing protection of kind g for a whole host.
func (f *Finding) concernsHost(g Guard, frontend *state.Frontend) bool {
	return f.Guard == g && sameObject(f.Owner, frontend) && (f.By == nil || f.By.Kind() == state.KindFrontend)
}

func (f *Finding) addRequest(w witness) {
	switch text := w.String(); {
	case slices.Contains(f.Requests, text):
	case len(f.Requests) < maxRequests:
		f.Requests = append(f.Requests, text)
	default:
		f.more = true
	}
}

// String returns a warning that names the requests, the protection that they bypass, the cause and the fix.
func (f *Finding) String() string { return f.Problem() + ". If that is not intended, " + f.Fix() }

// Fix returns the advice in String.
func (f *Finding) Fix() string {
	_, fix := f.explain()
	return fix
}

// Problem returns String without the advice.
func (f *Finding) Problem() string {
	requests, verb := strings.Join(f.Requests, ", "), "no longer protects"
	if f.more {
		requests += " and others"
	}
	if f.New {
		verb = "does not protect"
	}
	cause, _ := f.explain()
	return fmt.Sprintf("the %s of %s %s requests such as %s: %s", f.noun(), label(f.names, f.Owner), verb, requests, cause)
}

func (f *Finding) noun() string {
	if f.Guard == Access {
		return "access list"
	}
	return string(f.Guard)
}

func (f *Finding) explain() (cause, fix string) {
	by, noun := label(f.names, f.By), f.noun()
	r, byRoute := f.By.(*state.Route)
	switch {
	case f.Bypass != nil:
		return f.explainBypass(r)
	case f.By == nil:
		return "the host no longer belongs to a frontend", "add the host to a frontend with the same " + noun
	case sameObject(f.Owner, f.By):
		return f.explainEdit()
	case f.why == httpsOnly:
		return "it matches only HTTPS, and " + by + " serves HTTP requests unless they are redirected", "remove match.scheme from " + label(f.names, f.Owner)
	case !byRoute:
		return fmt.Sprintf("the host now belongs to %s, which inherits nothing from other frontends", by), fmt.Sprintf("give %s the same %s", by, noun)
	case f.Owner.Kind() == state.KindFrontend && f.Guard == Access:
		return fmt.Sprintf("the access list of %s replaces it and admits more clients", by), "repeat the frontend's allow and deny entries in the route, or remove the route's list"
	case f.Owner.Kind() == state.KindFrontend && r.Auth.None:
		return by + " has auth.none", "limit " + by + " to the hosts and paths that need no login"
	case f.Owner.Kind() == state.KindFrontend:
		return fmt.Sprintf("the auth of %s replaces it and admits other clients", by), "remove the route's auth"
	case r.Redirect.Scheme == "https" && r.Match.Scheme == "":
		return by + " now handles them, because it also matches HTTPS requests", "set match.scheme of " + by + " to http"
	case f.New:
		return by + " takes precedence", "give " + label(f.names, f.Owner) + " a higher priority, or the same host"
	case r.IsBuiltIn():
		return by + " now handles them", "add a route for them with the same " + noun
	}
	cause = by + " now handles them and has no " + noun
	if f.why != missing {
		cause = fmt.Sprintf("%s now handles them and admits other clients", by)
	}
	if f.deleted {
		return cause, fmt.Sprintf("restore %s, or give %s the same %s", label(f.names, f.Owner), by, noun)
	}
	return cause, fmt.Sprintf("give %s the same %s, or add a protected route with a higher priority for these requests", by, noun)
}

// explainBypass returns the cause and the suggested fix for a bypass through the route r.
func (f *Finding) explainBypass(r *state.Route) (cause, fix string) {
	by := label(f.names, r)
	fix = fmt.Sprintf("give %s the same %s, or add a protected route for these requests", by, f.noun())
	if f.Guard == ClientAuth {
		fix = "require the same client certificates on that host"
	}
	switch {
	case f.Bypass.moved:
		cause = fmt.Sprintf("%s gives them what was protected at %s", by, f.Bypass.URL)
	case f.Bypass.File != "":
		cause = fmt.Sprintf("%s gives them %s, which is protected at %s", by, f.Bypass.File, f.Bypass.URL)
		if r.Files.Root != f.Bypass.Route.Files.Root {
			fix += "; or keep the two directories apart"
		}
	case f.Bypass.rewritten:
		cause = fmt.Sprintf("%s rewrites them to the backend path that is protected at %s", by, f.Bypass.URL)
	default:
		cause = fmt.Sprintf("%s sends them to the backend path that is protected at %s", by, f.Bypass.URL)
	}
	if f.why == admitsOthers {
		cause += ", and admits other clients"
	}
	return cause, fix
}

// explainEdit returns the cause and the suggested fix for a protection setting that was weakened by an edit.
func (f *Finding) explainEdit() (cause, fix string) {
	switch {
	case f.why == allowsEveryone:
		return "it now allows every address", "restore the allow list"
	case f.why == trustsEveryone:
		return "auth.trusted_clients now contains every address", "limit auth.trusted_clients to your own networks"
	case f.why == denyListDropped:
		return "its deny list was replaced", "list the old deny entries together with the new ones"
	case f.why == passesPreflight:
		return "CORS preflights (OPTIONS) now reach the backends without credentials", "turn auth.preflight off"
	case f.Guard == ClientAuth:
		return "client certificates are no longer required", "restore client_auth with mode set to required"
	}
	return "the change removes it", "restore it"
}
