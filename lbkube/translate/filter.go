package translate

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// action returns the fields that all lbnode routes for a rule have in common.
func (t *translation) action(r *route, rule rule) (api.RouteInput, error) {
	var in api.RouteInput
	shares := t.shares(r, rule.backends)
	if rule.unsupported != "" {
		return in, fmt.Errorf("%s is not supported; remove the field", rule.unsupported)
	}
	for _, f := range rule.filters {
		if err := t.addFilter(r, &in, f); err != nil {
			return in, err
		}
	}
	invalid := slices.IndexFunc(shares, func(s api.Share) bool { return s.Pool == "" })
	switch {
	case in.Redirect != nil:
	case len(shares) == 0 || len(shares) == 1 && invalid == 0:
		in.Respond = errorResponse(rule.failure)
	case len(shares) == 1:
		in.BackendPool = shares[0].Pool
	default:
		if in.Split = shares; invalid >= 0 {
			shares[invalid].Respond, in.Respond = true, errorResponse(rule.failure)
		}
	}
	// lbnode retries only failed connection attempts, so one timeout covers both the request and the backend request.
	var total time.Duration
	for _, text := range []*gatewayv1.Duration{rule.timeouts.Request, rule.timeouts.BackendRequest} {
		d, err := time.ParseDuration(string(valueOr(text, "0s")))
		if err != nil {
			return in, fmt.Errorf("timeouts: %w", err)
		}
		if d > 0 && (total == 0 || d < total) {
			total, in.Timeouts = d, &api.TimeoutsInput{Total: d.String()}
		}
	}
	return in, nil
}

func (t *translation) addFilter(r *route, in *api.RouteInput, f gatewayv1.HTTPRouteFilter) error {
	switch {
	case f.RequestHeaderModifier != nil:
		in.RequestHeaders = headerOps(f.RequestHeaderModifier)
	case f.ResponseHeaderModifier != nil:
		in.ResponseHeaders = headerOps(f.ResponseHeaderModifier)
	case f.RequestRedirect != nil:
		addRedirect(in, f.RequestRedirect)
	case f.URLRewrite != nil:
		host := string(valueOr(f.URLRewrite.Hostname, ""))
		if host == state.HostBackend || host == state.HostPreserve { // these words are keywords in rewrite.host
			return fmt.Errorf("urlRewrite.hostname %q is not supported; use a full host name", host)
		}
		in.Rewrite = pathRewrite(valueOr(f.URLRewrite.Path, gatewayv1.HTTPPathModifier{}))
		in.Rewrite.Host = host
	case f.RequestMirror != nil:
		return t.addMirror(r, in, f.RequestMirror)
	case f.CORS != nil:
		in.CORS = corsPolicy(f.CORS)
	default:
		return fmt.Errorf("filters of type %s are not supported; remove the filter", f.Type)
	}
	return nil
}

// literal escapes text for a field in which lbnode expands variables.
func literal(text string) string { return strings.ReplaceAll(text, "{", "{{") }

func headerOps(f *gatewayv1.HTTPHeaderFilter) *api.HeaderOpsInput {
	ops := &api.HeaderOpsInput{Remove: f.Remove}
	// If a name is repeated, the first value counts.
	for _, h := range slices.Backward(f.Set) {
		setEntry(&ops.Set, http.CanonicalHeaderKey(string(h.Name)), literal(h.Value))
	}
	for _, h := range slices.Backward(f.Add) {
		setEntry(&ops.Add, http.CanonicalHeaderKey(string(h.Name)), literal(h.Value))
	}
	return ops
}

func pathRewrite(path gatewayv1.HTTPPathModifier) *api.RewriteInput {
	switch {
	case path.ReplaceFullPath != nil:
		return &api.RewriteInput{Regex: "^.*$", Replacement: strings.ReplaceAll(rooted(*path.ReplaceFullPath), "$", "$$"), AllowEncodedSlashes: true}
	case path.ReplacePrefixMatch != nil:
		return &api.RewriteInput{ReplacePrefix: rooted(strings.TrimRight(*path.ReplacePrefixMatch, "/")), AllowEncodedSlashes: true}
	}
	return &api.RewriteInput{}
}

func rooted(path string) string { return "/" + strings.TrimPrefix(path, "/") }

func addRedirect(in *api.RouteInput, f *gatewayv1.HTTPRequestRedirectFilter) {
	in.Redirect = &api.RedirectInput{
		Status: valueOr(f.StatusCode, http.StatusFound), Scheme: valueOr(f.Scheme, ""), Host: string(valueOr(f.Hostname, "")), Always: true,
	}
	switch {
	case f.Port != nil:
		in.Redirect.Port = int(*f.Port)
	case in.Redirect.Scheme == "http":
		in.Redirect.Port = 80
	case in.Redirect.Scheme == "https":
		in.Redirect.Port = 443
	}
	switch {
	case f.Path == nil:
	case f.Path.ReplaceFullPath != nil:
		in.Redirect.Path = literal(rooted(*f.Path.ReplaceFullPath))
	default:
		in.Rewrite = pathRewrite(*f.Path)
	}
}

func (t *translation) addMirror(r *route, in *api.RouteInput, f *gatewayv1.HTTPRequestMirrorFilter) error {
	if in.Mirror != nil {
		return errors.New("only one RequestMirror filter is supported; remove the others")
	}
	percent := float64(valueOr(f.Percent, 100))
	if f.Fraction != nil {
		percent = 100 * float64(f.Fraction.Numerator) / float64(max(valueOr(f.Fraction.Denominator, 100), 1))
	}
	if pool := t.useBackend(r, f.BackendRef); pool != "" && percent > 0 {
		in.Mirror = &api.MirrorInput{Pool: pool, Percent: &percent}
	}
	return nil
}

func corsPolicy(f *gatewayv1.HTTPCORSFilter) *api.CORSInput {
	if len(f.AllowOrigins) == 0 {
		return nil
	}
	// In lbnode, an empty list allows all methods or headers. A value that browsers always allow stands for "none".
	return &api.CORSInput{
		Origins: stringsOr(f.AllowOrigins), Methods: stringsOr(f.AllowMethods, http.MethodGet), Headers: stringsOr(f.AllowHeaders, "accept"),
		Expose: stringsOr(f.ExposeHeaders), Credentials: valueOr(f.AllowCredentials, false),
		MaxAge: min(time.Duration(f.MaxAge)*time.Second, 24*time.Hour).String(),
	}
}

// stringsOr converts list to strings, or returns fallback if the list is empty.
func stringsOr[T ~string](list []T, fallback ...string) []string {
	if len(list) == 0 {
		return fallback
	}
	out := make([]string, len(list))
	for i, s := range list {
		out[i] = string(s)
	}
	return out
}
