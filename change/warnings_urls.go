package change

import "github.com/lbnode/lbnode/state"

// checkURLPorts warns about the URLs of an object whose port is out of range. The warning omits the URL, which may
// contain a password.
func (a *adviser) checkURLPorts(o state.Object) {
	check := func(field, url string) {
		if err := state.CheckURLPort(url); err != nil {
			a.add("%s %q: %s %s", o.Kind(), a.names.Object(o), field, err)
		}
	}
	var jwt *state.JWTAuth
	switch o := o.(type) {
	case *state.Route:
		jwt = o.Auth.JWT
	case *state.Frontend:
		jwt = o.Auth.JWT
		if p := o.BBB.DefaultPresentation; p != nil {
			check("bbb.default_presentation.url", p.URL)
		}
	case *state.Issuer:
		check("directory", o.Directory)
		check("dns.webhook", o.DNS.Webhook)
	case *state.Settings:
		check("public_url", o.PublicURL)
		check("playback_url", o.PlaybackURL)
		check("player_url", o.PlayerURL)
	}
	if jwt != nil {
		check("auth.jwt.jwks_url", jwt.JWKSURL)
	}
}
