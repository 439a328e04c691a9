package change

import (
	"strings"

	"github.com/lbnode/lbnode/state"
)

// checkUnusedByRespond warns about settings that have no effect on a route that only sends its fixed response
// or files.
func (a *adviser) checkUnusedByRespond(r *state.Route) {
	if r.ServesFiles() && r.Mirror.Pool != "" {
		a.add("route %q serves files, so pool %q gets no mirrored requests; remove the route's mirror", a.names.Route(r.ID), a.names.Pool(r.Mirror.Pool))
	}
	if r.Respond.Status == 0 || len(r.Destinations()) > 0 {
		return
	}
	if r.Mirror.Pool != "" {
		a.add("route %q sends a fixed response, so pool %q gets no mirrored requests; remove the route's mirror", a.names.Route(r.ID), a.names.Pool(r.Mirror.Pool))
	}
	if len(r.Compress.Types) > 0 && !a.sharesCompress(r) {
		a.add("route %q sends a fixed response, which is never compressed; remove the route's compress setting", a.names.Route(r.ID))
	}
}

// checkDroppedFields warns if a PUT request has removed settings that clients older than 0.3.0 do not know. Such a client
// drops those settings whenever it writes an object back.
func (a *adviser) checkDroppedFields(target Ref) {
	var names []string
	dropped := func(name string, before, after bool) {
		if before && !after {
			names = append(names, name)
		}
	}
	switch is := a.after.Get(target.Kind, target.ID).(type) {
	case *state.Route:
		if was, ok := a.before.Route(is.ID); ok {
			dropped("max_body", was.MaxBody > 0, is.MaxBody > 0)
			dropped("cors", len(was.CORS.Origins) > 0, len(is.CORS.Origins) > 0)
			dropped("rewrite.location", was.Rewrite.Location != "", is.Rewrite.Location != "")
			dropped("rewrite.cookie_path", was.Rewrite.CookiePath, is.Rewrite.CookiePath)
			dropped("rewrite.forwarded_prefix", was.Rewrite.ForwardedPrefix, is.Rewrite.ForwardedPrefix)
		}
	case *state.Pool:
		if was, ok := a.before.Pool(is.ID); ok {
			dropped("tls.sni_from_host", was.TLS.SNIFromHost, is.TLS.SNIFromHost)
		}
	}
	if len(names) > 0 {
		a.add("%s %q no longer has %s, because PUT replaces the whole object; if you did not intend that, roll the change back and use PATCH", target.Kind, a.names.Of(target.Kind, target.ID), strings.Join(names, ", "))
	}
}
