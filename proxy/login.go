package proxy

import (
	"slices"
	"strings"

	"github.com/lbnode/lbnode/proxy/action"
	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/proxy/oidc"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// explainedLogin stands for the responses of the login endpoints in an explanation, which must not use up a login.
var explainedLogin = reply.New(400, oidc.CodeInvalid, "lbnode itself serves this path, to finish or end a login at a provider", stats.Unauthorized)

// Providers returns the OpenID Connect providers, which [Proxy.Update] keeps up to date.
func (p *Proxy) Providers() *oidc.Providers { return p.providers }

// purgeLogin removes the identity headers that a client has sent, and the cookies of this cluster's logins.
//
// Every host loses the headers, because one without a login may lead to a protected backend under another address. A
// trusted proxy is no exception, because a CDN passes on the headers of any client.
func (x *Exchange) purgeLogin(r *http1.Request) {
	if !x.HasProviders() {
		return
	}
	r.DropFunc(func(f *http1.Field) bool { return isLoginHeader(text(f.Name())) })
	if x.HostHasLogin() {
		purgeLoginCookies(r)
	}
}

func purgeLoginCookies(r *http1.Request) {
	lines := wireFields{&r.Head}.Values("Cookie")
	if !slices.ContainsFunc(lines, func(line string) bool { return strings.Contains(line, action.LoginCookiePrefix) }) {
		return
	}
	left := action.WithoutLoginCookies(lines)
	r.Drop(http1.Cookie)
	if left != "" {
		r.Add(nameCookie, []byte(left)) // cannot fail, because the value is part of headers that were already validated
	}
}

// isLoginHeader reports whether a backend could read a header as one that a login sets.
func isLoginHeader(name string) bool {
	return sameCGIName(name, state.HeaderLoginUser) || sameCGIName(name, state.HeaderLoginSubject) ||
		sameCGIName(name, state.HeaderLoginEmail) || sameCGIName(name, state.HeaderLoginGroups)
}
