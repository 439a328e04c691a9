package state

import "strings"

// CutUserinfo slices a URL around its user name and password, without decoding anything. Concatenating the three
// results yields the URL. If there are no credentials, userinfo is empty; otherwise after starts with "@".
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

// URLField is a field of a spec that holds a URL with a user name or password. API responses redact these credentials.
type URLField struct {
	Pointer string  // JSON Pointer (RFC 6901) of the field
	Text    *string // points into the spec, so the URL can be edited in place
}

// Userinfo returns the user name and password.
func (f URLField) Userinfo() string {
	_, userinfo, _ := CutUserinfo(*f.Text)
	return userinfo
}

// URLsWithUserinfo returns the URLs of a spec that contain credentials. All other URL fields reject them.
func URLsWithUserinfo(s Spec) []URLField {
	var f URLField
	switch s := s.(type) {
	case *IssuerSpec:
		f = URLField{"/dns/webhook", &s.DNS.Webhook}
	case *FrontendSpec:
		if s.BBB.DefaultPresentation != nil {
			own := *s.BBB.DefaultPresentation
			s.BBB.DefaultPresentation = &own
			f = URLField{"/bbb/default_presentation/url", &own.URL}
		}
	}
	if f.Text == nil || f.Userinfo() == "" {
		return nil
	}
	return []URLField{f}
}
