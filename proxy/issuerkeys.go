package proxy

import (
	"github.com/lbnode/lbnode/proxy/jwks"
	"github.com/lbnode/lbnode/state"
)

// KeyFailure describes a JWT issuer whose keys this node failed to fetch.
type KeyFailure struct {
	Kind    state.Kind // Kind and ID identify the first route or frontend that uses the keys
	ID      string
	URL     string
	Err     error
	HasKeys bool // keys from an earlier fetch are still in use
}

// KeyFailures returns the JWT issuers in a view whose last fetch failed. It also retries those fetches in the background, so that a
// failure disappears even if no more tokens arrive.
func (p *Proxy) KeyFailures(v *state.View) (out []KeyFailure) {
	seen := map[*jwks.Keys]bool{}
	check := func(o state.Object, j *state.JWTAuth) {
		if j == nil {
			return
		}
		k := p.issuerKeys.Find(jwks.Source{URL: j.JWKSURL, CA: j.CA, NoRedirects: o.Stamps().Owner != nil})
		if k == nil || seen[k] {
			return
		}
		seen[k] = true
		if err := k.Err(); err != nil {
			out = append(out, KeyFailure{Kind: o.Kind(), ID: o.ObjectID(), URL: k.URL, Err: err, HasKeys: k.Gen() != 0})
			p.runInBackground(k.Refresh)
		}
	}
	for f := range v.Frontends() {
		check(f, f.Auth.JWT)
	}
	for r := range v.Routes() {
		check(r, r.Auth.JWT)
	}
	return out
}
