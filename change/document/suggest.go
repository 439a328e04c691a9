package document

import (
	"path"
	"slices"
	"strings"
)

// translations lists the names that Caddy, nginx and HAProxy have for the settings of a site.
var translations = []struct{ keys, advice string }{
	{"reverse_proxy proxy_pass proxy upstream upstreams server servers to", "write backends: [10.0.1.15:8080]"},
	{"server_name host hosts domain domains", "write aliases: [www.example.com] in the site"},
	{"location locations handle handle_path route routes", "write paths: {/api: 10.0.1.20:9000} in the site"},
	{"file_server static", "write files: /srv/app"},
	{"try_files spa", "write files: {root: /srv/app, fallback: index.html}"},
	{"encode gzip compression", "write compress: true"},
	{"header_up proxy_set_header", "write request_headers: {X-Name: VALUE}"},
	{"header_down add_header", "write response_headers: {X-Name: VALUE}"},
	{"basicauth htpasswd auth_basic_user_file", "write auth: {basic: {users: !file users.htpasswd}}"},
	{"client_max_body_size request_body", "write max_body: 10MB"},
	{"proxy_read_timeout proxy_connect_timeout", "write timeouts: {connect: 5s, first_byte: 60s}"},
	{"limit_req", "write rate_limit: {requests_per_second: 10, per: client_ip}"},
	{"redir return", "write redirect: https://example.com, or respond: 404"},
	{"health_check healthcheck health_uri", "write health: /healthz"},
	{"lb_policy balance", "write algorithm: round_robin"},
	{"ssl", "a site has HTTPS unless it has https: false"},
	{"websocket websockets", "remove it, because WebSockets need no setting"},
}

// Translate returns what to write instead of the unknown key of a site or a path at a JSON pointer, if another proxy has
// that key or if only a site does. Otherwise it returns "".
func (f *Forms) Translate(pointer string) string {
	key := path.Base(pointer)
	isSiteOrPath := strings.HasPrefix(pointer, "/sites/") && slices.Contains(f.Fields(path.Dir(pointer)), "backends")
	if !isSiteOrPath {
		return ""
	}
	for _, t := range translations {
		if slices.Contains(strings.Fields(t.keys), key) {
			return t.advice
		}
	}
	isSiteField := slices.Contains(f.Fields("/sites/HOST"), key)
	if isSiteField && !slices.Contains(f.Fields(path.Dir(pointer)), key) {
		return "move it from the path to the site"
	}
	return ""
}

// Suggest returns the fields that an unknown key of the object at a JSON pointer may mean, as a file would state them.
// They contain all words of the key. If no field of the object does, it looks at the fields of those fields.
func (f *Forms) Suggest(pointer, key string) []string {
	own := f.Fields(pointer)
	if found := closest(key, own); len(found) > 0 {
		return found
	}
	var nested []string
	for _, outer := range own {
		for _, inner := range f.Fields(pointer + "/" + outer) {
			nested = append(nested, outer+": {"+inner+": …}")
		}
	}
	return closest(key, nested)
}

// closest returns the names that have all words of key, and the fewest others. A word also matches its plural.
func closest(key string, names []string) (found []string) {
	wanted := wordsOf(key)
	for _, name := range names {
		words := wordsOf(name)
		isMissing := func(word string) bool {
			return !slices.ContainsFunc(words, func(w string) bool { return w == word || w == word+"s" || w == word+"es" })
		}
		switch {
		case len(wanted) == 0, slices.ContainsFunc(wanted, isMissing):
		case len(found) == 0, len(words) < len(wordsOf(found[0])):
			found = []string{name}
		case len(words) == len(wordsOf(found[0])):
			found = append(found, name)
		}
	}
	return found
}

func wordsOf(name string) []string {
	return strings.FieldsFunc(strings.ToLower(name), func(r rune) bool { return r < 'a' || r > 'z' })
}
