package translate

import (
	"cmp"
	"fmt"
	"net/http"
	"regexp"
	"strconv"
	"strings"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/lbnode/lbnode/api"
)

// rule is a rule of an HTTPRoute or GRPCRoute.
type rule struct {
	matches  []api.MatchInput
	filters  []gatewayv1.HTTPRouteFilter
	backends []gatewayv1.BackendRef
	timeouts gatewayv1.HTTPRouteTimeouts
	// unsupported names a field that lbkube cannot translate, if the rule has one.
	unsupported string
	// failure is the status code for requests that have no valid backend.
	failure int
}

func httpRules(o *gatewayv1.HTTPRoute) []rule {
	var out []rule
	for _, in := range o.Spec.Rules {
		r := rule{filters: in.Filters, timeouts: valueOr(in.Timeouts, gatewayv1.HTTPRouteTimeouts{}), failure: http.StatusInternalServerError}
		for _, m := range in.Matches {
			r.matches = append(r.matches, httpMatch(m))
		}
		for _, b := range in.BackendRefs {
			if r.backends = append(r.backends, b.BackendRef); len(b.Filters) > 0 {
				r.unsupported = "backendRefs.filters"
			}
		}
		switch {
		case in.SessionPersistence != nil: //nolint:staticcheck // deprecated, but routes can still set it
			r.unsupported = "sessionPersistence"
		case in.Retry != nil:
			r.unsupported = "retry"
		}
		out = append(out, r)
	}
	return out
}

func httpMatch(in gatewayv1.HTTPRouteMatch) api.MatchInput {
	path := valueOr(in.Path, gatewayv1.HTTPPathMatch{})
	m := api.MatchInput{Path: valueOr(path.Value, "/"), Method: string(valueOr(in.Method, ""))}
	switch valueOr(path.Type, gatewayv1.PathMatchPathPrefix) {
	case gatewayv1.PathMatchExact:
		m.PathType = "exact"
	case gatewayv1.PathMatchRegularExpression:
		m.PathType = "regex"
	}
	for _, h := range in.Headers {
		addMatcher(&m.Headers, strings.ToLower(string(h.Name)), h.Value, h.Type)
	}
	for _, q := range in.QueryParams {
		addMatcher(&m.Query, string(q.Name), q.Value, q.Type)
	}
	return m
}

// addMatcher adds a header or query condition. If a name is repeated, the first condition counts.
func addMatcher[T ~string](matchers *map[string]string, name, value string, kind *T) {
	if _, ok := (*matchers)[name]; ok {
		return
	}
	switch {
	case valueOr(kind, "Exact") == "RegularExpression":
		value = "~" + value
	case value == "" || value == "*" || value[0] == '~': // lbnode would read these values as patterns
		value = "~" + regexp.QuoteMeta(value)
	}
	setEntry(matchers, name, value)
}

func setEntry(m *map[string]string, key, value string) {
	if *m == nil {
		*m = map[string]string{}
	}
	(*m)[key] = value
}

func grpcRules(o *gatewayv1.GRPCRoute) []rule {
	var out []rule
	for _, in := range o.Spec.Rules {
		r := rule{failure: http.StatusServiceUnavailable} // gRPC clients report 503 as UNAVAILABLE
		for _, m := range in.Matches {
			r.matches = append(r.matches, grpcMatch(m))
		}
		for _, f := range in.Filters {
			r.filters = append(r.filters, gatewayv1.HTTPRouteFilter{
				Type: gatewayv1.HTTPRouteFilterType(f.Type), RequestHeaderModifier: f.RequestHeaderModifier,
				ResponseHeaderModifier: f.ResponseHeaderModifier, RequestMirror: f.RequestMirror,
			})
		}
		for _, b := range in.BackendRefs {
			if r.backends = append(r.backends, b.BackendRef); len(b.Filters) > 0 {
				r.unsupported = "backendRefs.filters"
			}
		}
		if in.SessionPersistence != nil { //nolint:staticcheck // deprecated, but routes can still set it
			r.unsupported = "sessionPersistence"
		}
		out = append(out, r)
	}
	return out
}

func grpcMatch(in gatewayv1.GRPCRouteMatch) api.MatchInput {
	call := valueOr(in.Method, gatewayv1.GRPCMethodMatch{})
	service, method := valueOr(call.Service, ""), valueOr(call.Method, "")
	m := api.MatchInput{Path: "/" + service}
	switch {
	case valueOr(call.Type, gatewayv1.GRPCMethodMatchExact) == gatewayv1.GRPCMethodMatchRegularExpression:
		m.PathType, m.Path = "regex", fmt.Sprintf("/(?:%s)/(?:%s)", cmp.Or(service, "[^/]+"), cmp.Or(method, "[^/]+"))
	case method != "" && service != "":
		m.PathType, m.Path = "exact", "/"+service+"/"+method
	case method != "":
		m.PathType, m.Path = "regex", "/[^/]+/"+regexp.QuoteMeta(method)
	}
	for _, h := range in.Headers {
		addMatcher(&m.Headers, strings.ToLower(string(h.Name)), h.Value, h.Type)
	}
	return m
}

// binding is a set of listeners that can share an lbnode route.
type binding struct {
	port int
	ids  []string
}

// bindings groups a route's listeners. A redirect defaults to the listener's port, so it needs a route for each port.
func bindings(listeners []*listener, action *api.RouteInput) []binding {
	var out []binding
	index := map[int]int{}
	for _, l := range listeners {
		port := 0
		if action.Redirect != nil && action.Redirect.Port == 0 {
			port = int(l.Port)
		}
		if _, ok := index[port]; !ok {
			index[port], out = len(out), append(out, binding{port: port})
		}
		out[index[port]].ids = append(out[index[port]].ids, l.ids...)
	}
	return out
}

// addRules adds a route for each match of each rule. The requests for an invalid rule get an error response, so that
// they do not reach the backends of a broader rule.
func (t *translation) addRules(r *route, rules []rule) {
	position := 0
	for i, rule := range rules {
		action, ruleErr := t.action(r, rule)
		if len(rule.matches) == 0 {
			rule.matches = []api.MatchInput{{Path: "/"}}
		}
		for _, match := range rule.matches {
			position++
			match.Hosts = r.hosts
			for _, b := range bindings(r.listeners, &action) {
				in := action
				in.ID, in.Match, in.Listeners = t.cfg.routeID(r.object, match, position, strconv.Itoa(b.port)), match, b.ids
				if b.port != 0 {
					in.Redirect = new(*in.Redirect)
					in.Redirect.Port = b.port
				}
				if err := cmp.Or(ruleErr, validateRoute(in)); err != nil {
					ruleErr = err
					if in = errorRoute(in, rule.failure); validateRoute(in) != nil {
						continue // the match itself is invalid
					}
				}
				r.group.Routes = append(r.group.Routes, in)
			}
		}
		if ruleErr != nil {
			r.problems = append(r.problems, fmt.Sprintf("rules[%d]: %s", i, ruleErr))
		} else {
			r.partial = true
		}
	}
}

// errorRoute returns a route that matches the same requests as in and responds with an error.
func errorRoute(in api.RouteInput, status int) api.RouteInput {
	return api.RouteInput{ID: in.ID, Match: in.Match, Listeners: in.Listeners, Respond: errorResponse(status)}
}

func errorResponse(status int) *api.RespondInput {
	return &api.RespondInput{Status: status, Body: http.StatusText(status) + "\n"}
}
