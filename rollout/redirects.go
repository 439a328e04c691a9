package rollout

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/state"
)

const (
	// maxRedirects is the number of consecutive redirects that count as a loop.
	maxRedirects = 10
	// missingPath is a path that no site has. It shows whether a redirect of the home page applies to every path.
	missingPath = "/lbnode-no-such-page"
)

// detour ranks how a backend redirects, from best to worst.
type detour int

const (
	noDetour detour = iota
	redirectsAll
	redirectLoop
	unknownDetour // the backend did not respond, or reported an error
)

// findDetours describes the new backends that redirect in a loop or redirect every path, unless the old version does so too.
func (c *Controller) findDetours(ctx context.Context, pool *state.Pool, best *baseline, versions [2][]*state.Backend) (problems []string) {
	examine := func(b *state.Backend) (p probe) {
		p.detour, p.saw = c.detourOf(ctx, b, pool)
		return p
	}
	suspects := slices.DeleteFunc(c.onAll(versions[newVersion], examine), func(p probe) bool { return p.saw == "" })
	if len(suspects) == 0 {
		return nil
	}
	for _, p := range c.onAll(c.working(ctx, versions[oldVersion], pool), examine) {
		best.detour = min(best.detour, p.detour)
	}
	for _, p := range suspects {
		if p.detour > best.detour {
			problems = append(problems, fmt.Sprintf("%s %s, unlike the old version; if that is intended, run `lbctl rollout promote %s` while the rollout waits", p.address, p.saw, pool.ID))
		}
	}
	return problems
}

// detourOf returns how a backend redirects, and describes a loop or a redirect of every path. It tries the home page as
// well as the path of the health check, which applications often exempt from their redirects.
func (c *Controller) detourOf(ctx context.Context, b *state.Backend, pool *state.Pool) (_ detour, saw string) {
	home, loops := c.follow(ctx, b, pool, "/")
	switch {
	case loops:
		return redirectLoop, fmt.Sprintf("redirects %s/ in a loop", pool.Health.Site)
	case home.Status == 0 || home.Status >= http.StatusInternalServerError:
		return unknownDetour, ""
	}
	if path := cmp.Or(pool.Health.Path, "/"); path != "/" {
		if _, loops := c.follow(ctx, b, pool, path); loops {
			return redirectLoop, fmt.Sprintf("redirects %s%s in a loop", pool.Health.Site, path)
		}
	}
	if !home.redirects() {
		return noDetour, ""
	}
	if other, _ := c.follow(ctx, b, pool, missingPath); !other.redirects() {
		return noDetour, ""
	}
	return redirectsAll, fmt.Sprintf("redirects every path, such as %s/ to %.200q", pool.Health.Site, home.Header.Get("Location"))
}

// follow requests a path from a backend, and follows the redirects within the same host as a browser would. It returns
// the first response, and reports whether the redirects do not end.
func (c *Controller) follow(ctx context.Context, b *state.Backend, stored *state.Pool, path string) (first Response, loops bool) {
	pool := *stored
	pool.Health.Method = http.MethodGet
	pool.Health.Path = path
	at, err := checkURL(b, &pool.Health)
	if err != nil {
		return first, false // the health check reports the invalid setting
	}
	cookies := map[string]string{}
	for hop := range maxRedirects {
		resp, _ := c.cfg.Probe(ctx, b, &pool) // the error is the verdict of the health check, which does not apply to these paths
		if hop == 0 {
			first = resp
		}
		to, err := at.Parse(resp.Header.Get("Location"))
		if !resp.redirects() || err != nil || !strings.EqualFold(to.Hostname(), at.Hostname()) {
			return first, false
		}
		at = to
		pool.Health.Site = to.Scheme + "://" + to.Host
		pool.Health.Path = to.RequestURI()
		for _, cookie := range (&http.Response{Header: resp.Header}).Cookies() {
			cookies[cookie.Name] = cookie.Name + "=" + cookie.Value
		}
		if len(cookies) > 0 {
			pool.Health.Headers = map[string]string{}
			maps.Copy(pool.Health.Headers, stored.Health.Headers)
			pool.Health.Headers["Cookie"] = strings.Join(slices.Sorted(maps.Values(cookies)), "; ")
		}
	}
	return first, true
}

func (r Response) redirects() bool {
	return upstream.IsRedirect(r.Status) && r.Header.Get("Location") != ""
}

// checkURL returns the URL that a health check requests, as the backend sees it.
func checkURL(b *state.Backend, h *state.HealthCheck) (*url.URL, error) {
	addr, err := state.ParseAddress(b.Address)
	if err != nil {
		return nil, err
	}
	scheme, host, _ := strings.Cut(h.Site, "://")
	return url.Parse(cmp.Or(scheme, addr.Scheme, "http") + "://" + cmp.Or(h.Host, host, addr.HostPort()) + h.Path)
}
