package action

import (
	"strings"
	"testing"
)

func TestOriginPattern(t *testing.T) {
	for pattern, tc := range map[string]struct{ match, reject string }{
		"https://app.example":   {"https://app.example", "http://app.example https://app.example:8443 https://xapp.example https://app.example.evil https://app.example/ null"},
		"https://*.app.example": {"https://a.app.example https://a.b.app.example", "https://app.example https://evilapp.example https://evil/.app.example https://a.app.example:1"},
		"http://localhost:*":    {"http://localhost http://localhost:3000", "http://localhost.evil:3000 http://localhost:3000.evil"},
		"http://[::1]:8080":     {"http://[::1]:8080", "http://[::1]"},
	} {
		for want, origins := range map[bool]string{true: tc.match, false: tc.reject} {
			for origin := range strings.FieldsSeq(origins) {
				if got := compileOrigin(pattern).matches(origin); got != want {
					t.Errorf("%s matches %s = %t, want %t", pattern, origin, got, want)
				}
			}
		}
	}
}
