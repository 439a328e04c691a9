package action

import (
	"context"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/lbnode/lbnode/internal/clientid"
	"github.com/lbnode/lbnode/proxy/oidc"
	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/stats"
)

// The paths that lbnode serves itself on every host that has a login on any path. They precede all routes, because a
// site may protect only one path, and have no route for the others.
const (
	CallbackPath = "/.lbnode/callback"
	LogoutPath   = "/.lbnode/logout"
)

// loginEndpoints is the action that responds to CallbackPath and LogoutPath.
type loginEndpoints struct{ providers *oidc.Providers }

// CompileLoginEndpoints returns the Plan that responds to CallbackPath and LogoutPath.
func CompileLoginEndpoints(env *Env) *Plan {
	return &Plan{Actions: []Step{{Name: "login", Action: loginEndpoints{env.Providers}}}}
}

// Do implements [Action].
func (e loginEndpoints) Do(q *Request) *reply.Refusal {
	if q.Path == LogoutPath {
		return e.logOut(q)
	}
	return e.finishLogin(q)
}

// finishLogin handles a browser that returns from a provider. A failure ends on a page with a link, because a redirect
// could loop.
func (e loginEndpoints) finishLogin(q *Request) *reply.Refusal {
	origin := originOf(q)
	query, _ := url.ParseQuery(strings.Clone(q.Query)) // skips malformed parameters, which are then missing
	pending, err := e.providers.Resume(origin+CallbackPath, query)
	if err != nil {
		return loginFailure(q, err, reply.Link{Text: "Try again", URL: "/"})
	}
	p := pending.Provider
	cookie := sessionCookie(p.Spec.ID)
	back := origin + pending.Data // without the origin, a path that begins with // would name another host
	retry := reply.Link{Text: "Try again", URL: back}
	goBack := reply.New(http.StatusSeeOther, "logged_in", "", stats.OK, reply.Field{Name: "Location", Value: back}, noStore)
	secret := takeSecret(q, pending.ID)
	if err := pending.Check(secret); err != nil {
		if sessionOf(q, p, cookie) != nil && !query.Has("error") { // another tab has logged in, or the user has gone back
			return goBack
		}
		return loginFailure(q, err, retry)
	}
	client := clientid.Of(q.Client).Key()
	audience := audienceOf(q)
	return q.Await(func(ctx context.Context) Result {
		var session string
		u, err := pending.Finish(ctx, secret, client)
		if err == nil {
			session, err = p.SealSession(audience, u)
		}
		return func(q *Request) *reply.Refusal {
			if err != nil {
				return loginFailure(q, err, retry)
			}
			q.User = u.Name()
			setCookie(q, cookie, session, time.Duration(p.Spec.SessionLifetime))
			return goBack
		}
	})
}

// takeSecret returns the secret that the browser has kept for a login, or "", and deletes its cookie.
func takeSecret(q *Request, id string) string {
	for name, value := range loginCookies(q) {
		if name == pendingCookie+id {
			setCookie(q, name, "", 0)
			return strings.Clone(value)
		}
	}
	return ""
}

// logOut deletes the session cookies that the request has. It ends on a page, because the provider would log the user in
// again at once.
func (e loginEndpoints) logOut(q *Request) *reply.Refusal {
	var last *oidc.Provider
	for _, p := range e.providers.All() {
		cookie := sessionCookie(p.Spec.ID)
		for name := range loginCookies(q) {
			if name == cookie {
				setCookie(q, cookie, "", 0)
				last = p
				break
			}
		}
	}
	if last == nil {
		return loggedOut("")
	}
	return q.Await(func(ctx context.Context) Result {
		address, err := last.LogoutURL(ctx)
		return func(q *Request) *reply.Refusal {
			q.Err = err
			return loggedOut(address)
		}
	})
}

// loggedOut returns the page after a logout. providerURL is the address that ends the session at the provider, or "".
func loggedOut(providerURL string) *reply.Refusal {
	f := reply.New(http.StatusOK, "logged_out", "You have logged out of this site. You may still be logged in at your provider.", stats.OK)
	f.Page = &reply.Notice{Title: "Logged out", Link: reply.Link{Text: "Log in again", URL: "/"}}
	if providerURL != "" {
		f.Page.Link = reply.Link{Text: "Log out at the provider too", URL: providerURL}
	}
	return f
}
