package site

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/state"
)

// toggle returns the value of true, false, or one of YAML's other words for them, and reports whether v is such a value.
func toggle(v value) (on, ok bool) {
	switch strings.ToLower(v.Text()) {
	case "true", "yes", "on":
		return true, true
	case "false", "no", "off":
		return false, true
	}
	return jsontree.As[bool](v)
}

// switched returns on for true, off for false, and any other value unchanged.
func switched[T any](v value, on T, off value) value {
	switch isOn, ok := toggle(v); {
	case !ok:
		return v
	case isOn:
		return jsontree.Of(on)
	}
	return off
}

// expandShortForms replaces the short forms of a site or a path with long forms. sticky is left to the pool, because the
// cookie is named after it.
func (r *reader) expandShortForms(given value, pointer string) value {
	for _, name := range given.Only(slices.Concat(keys().route, keys().pool)...).Names() {
		given = given.With(name, r.longValue(name, given.Get(name), pointer+"/"+name))
	}
	switch login, auth := given.Get("login"), given.Get("auth"); {
	case !login.Present():
	case !login.IsObject():
		r.bad(pointer+"/login", "must name a provider and a rule, such as {provider: company, groups: [staff]}; to exempt a path from the site's login, use auth: {none: true}")
	case auth.Get("login").Present():
		r.bad(pointer+"/login", "is short for auth.login; remove one of them")
	case auth.IsObject() || !auth.Given(): // validation rejects any other auth
		given = given.WithDefault(login, "auth", "login")
	}
	return given
}

func (r *reader) longValue(key string, v value, pointer string) value {
	text, isText := jsontree.As[string](v)
	number, isNumber := jsontree.As[json.Number](v) // it may be quoted, because the value of a variable is a string
	switch {
	case key == "health" && isText:
		return jsontree.Of(api.HealthCheckInput{Path: text})
	case key == "rate_limit" && isNumber:
		return jsontree.Object().With("requests_per_second", jsontree.Of(number))
	case key == "respond" && isText:
		return jsontree.Of(api.RespondInput{Status: http.StatusOK, Body: text})
	case key == "respond" && isNumber:
		return jsontree.Object().With("status", v)
	case key == "files" && isText:
		if text == "" {
			r.bad(pointer, "must be a directory, such as /srv/app")
		}
		return jsontree.Of(api.FilesInput{Root: text})
	case key == "redirect" && isText:
		if text == "" || strings.ContainsAny(text, "?#") {
			r.bad(pointer, "must be a URL without a query or fragment, such as https://shop.example.com, got %q", text)
			text = "/"
		}
		return jsontree.Of(redirectTo(text))
	case key == "overload_protection":
		return switched(v, state.OverloadProtectionOn, jsontree.Of(state.OverloadProtectionOff))
	case key == "compress":
		types := []string{"application/javascript", "application/json", "application/xml", "image/svg+xml", "text/*"}
		return switched(v, api.CompressInput{Types: types}, jsontree.Null())
	case key == "error_pages":
		return nested(v, "pages", func(name string) bool { return strings.IndexAny(name, "0123456789") == 0 || name == "maintenance" })
	case key == "request_headers" || key == "response_headers": // a misspelled set, add or remove must not become a header
		return nested(v, "set", func(name string) bool { return name != strings.ToLower(name) || strings.Contains(name, "-") })
	}
	return v
}

// nested moves a plain map into the field of its long form, if all of its keys belong there.
func nested(v value, field string, belongs func(key string) bool) value {
	if v.Len() == 0 || len(slices.DeleteFunc(v.Names(), belongs)) > 0 {
		return v
	}
	return jsontree.Object().With(field, v)
}

// redirectTo returns a permanent redirect to a URL, a host or a path. A URL without a path keeps the request's path.
func redirectTo(url string) api.RedirectInput {
	r := api.RedirectInput{Status: http.StatusPermanentRedirect}
	if scheme, rest, ok := strings.Cut(url, "://"); ok {
		r.Scheme = scheme
		url = rest
	}
	end := strings.IndexByte(url+"/", '/')
	if at := strings.Index(url[:end], "{path}"); at >= 0 {
		end = at
	}
	r.Host = url[:end]
	if r.Host == "" || url[end:] != "/" {
		r.Path = url[end:]
	}
	return r
}

// stickyOf expands sticky: true. Each pool gets its own cookie, because the paths of a site share their cookies.
func stickyOf(v value, pool string) value {
	return switched(v, api.StickyInput{Cookie: "lb_" + shortHash(pool)}, jsontree.Null())
}
