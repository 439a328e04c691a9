package state

import "strings"

// CutUserinfo slices a URL around its user name and password, without decoding anything. The parts add up to the URL.
// If there are no credentials, userinfo is empty; otherwise after starts with "@".
func CutUserinfo(url string) (before, userinfo, after string) {
	scheme, authority, ok := strings.Cut(url, "://")
	if end := strings.IndexAny(authority, "/?#"); end >= 0 {
		authority = authority[:end]
	}
	at := strings.LastIndexByte(authority, '@')
	if !ok || at < 0 {
		return url, "", ""
	}
	start := len(scheme) + len("://")
	return url[:start], url[start : start+at], url[start+at:]
}
