package httpapi

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// hostSource is a way in which a site tells its backends the host of a request. Exactly one field is set.
type hostSource struct {
	value   string
	jwt     *state.JWTAuth
	forward *state.ForwardAuth
}

// addsHostSource reports whether a site can name a host to its backends in a way that it could not before. Apply rejects
// the plain headers. It misses the headers that a login fills and the spellings with underscores, and its checks are part
// of the log format.
func addsHostSource(before, after *state.View, site string) bool {
	known := hostSourcesOf(before, site)
	return slices.ContainsFunc(hostSourcesOf(after, site), func(s hostSource) bool {
		return !slices.ContainsFunc(known, func(k hostSource) bool { return reflect.DeepEqual(k, s) })
	})
}

// hostSourcesOf returns the sources that can name a host outside the site.
func hostSourcesOf(v *state.View, site string) []hostSource {
	f, ok := v.Frontend(site)
	if !ok {
		return nil
	}
	sources := loginHostSources(f.Auth)
	for r := range v.SiteRoutes(site) {
		sources = append(sources, loginHostSources(r.Auth)...)
		for _, headers := range []map[string]string{r.RequestHeaders.Set, r.RequestHeaders.Add} {
			for name, value := range headers {
				isOwn := value == "{host}" || slices.Contains(f.Hosts, value)
				if namesHost(name) && strings.Contains(name, "_") && !isOwn {
					sources = append(sources, hostSource{value: value})
				}
			}
		}
	}
	return sources
}

// loginHostSources returns the sources of a login, with only the fields that decide which host it names.
func loginHostSources(a state.Auth) (sources []hostSource) {
	if a.JWT != nil && slices.ContainsFunc(slices.Collect(maps.Keys(a.JWT.ClaimHeaders)), namesHost) {
		signer := state.JWTAuth{JWKSURL: a.JWT.JWKSURL, CA: a.JWT.CA, Issuer: a.JWT.Issuer, ClaimHeaders: maps.Clone(a.JWT.ClaimHeaders)}
		maps.DeleteFunc(signer.ClaimHeaders, func(header, _ string) bool { return !namesHost(header) })
		sources = append(sources, hostSource{jwt: &signer})
	}
	if a.Forward != nil && slices.ContainsFunc(a.Forward.CopyHeaders, namesHost) {
		service := state.ForwardAuth{Pool: a.Forward.Pool, Path: a.Forward.Path, Headers: a.Forward.Headers}
		service.CopyHeaders = slices.DeleteFunc(slices.Clone(a.Forward.CopyHeaders), func(header string) bool { return !namesHost(header) })
		sources = append(sources, hostSource{forward: &service})
	}
	return sources
}

// namesHost reports whether a backend may take the request's host from a header. CGI treats _ like -.
func namesHost(header string) bool {
	name := strings.ReplaceAll(strings.ToLower(header), "_", "-")
	return name == "x-forwarded-host" || name == "forwarded"
}
