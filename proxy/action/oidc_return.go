package action

import (
	"bytes"
	"compress/flate"
	"encoding/base64"
	"io"
	"net/url"
	"strings"

	"github.com/lbnode/lbnode/proxy/oidc"
)

// A return address is the path and query to which a browser returns after its login. It travels through the provider, or in
// a cookie if it is longer than providers allow.

const (
	// addressCookie has the long return address of one login. With one for each tab, a browser could exceed the limit for headers.
	addressCookie = LoginCookiePrefix + "r"
	// maxReturnAddress limits the work for an address that is unlikely to fit into the headers.
	maxReturnAddress = 3000
	// minReturnAddress is the length that fits even beside the largest session.
	minReturnAddress = 256
	// headerBudget limits the size of a login's Location and cookies. By default, nginx has 4,096 bytes for the headers of
	// a response, and responds with 502 to more. The rest is for its cache's record, and for lbnode's and the operator's headers.
	headerBudget = 3300
	// packLevel is the lowest level of package flate that also shrinks text without repetitions, such as a token.
	packLevel = 7
)

// returnAddress returns a copy of an address from a client, or "/" if it is not a path. The result may begin with "//", so it
// must follow an origin in a redirect.
func returnAddress(address string) string {
	isControl := func(c rune) bool { return c < ' ' || c == 0x7f }
	if !strings.HasPrefix(address, "/") || strings.ContainsFunc(address, isControl) {
		return "/"
	}
	return strings.Clone(shortened(strings.ReplaceAll(address, " ", "%20"), maxReturnAddress))
}

// shortened returns the first of an address, its path and "/" that has at most limit bytes.
func shortened(address string, limit int) string {
	path, _, _ := strings.Cut(address, "?")
	switch {
	case len(address) <= limit:
		return address
	case len(path) <= limit:
		return path
	}
	return "/"
}

// endpointURL returns the address of LoginPath or LogoutPath with its parameters. provider may be empty.
func endpointURL(path, provider, back string) string {
	query := url.Values{paramReturn: {back}}
	if provider != "" {
		query.Set(paramProvider, provider)
	}
	return path + "?" + query.Encode()
}

// headerRoom returns the bytes of headerBudget that the cookies of the response to q have left. The request's URL counts
// too, because nginx keeps it in the same buffer, as the key for its cache.
func headerRoom(q *Request) int {
	room := headerBudget - len(q.Host) - len(q.Path) - len(q.Query)
	for _, cookie := range q.Cookies {
		room -= len("Set-Cookie: \r\n") + len(cookie)
	}
	return room
}

// packLongAddress compresses a return address for addressCookie. It returns "" if the address can travel through the provider.
func packLongAddress(back string) string {
	if len(back) <= oidc.MaxData {
		return ""
	}
	var packed bytes.Buffer
	w, _ := flate.NewWriter(&packed, packLevel) // the level is valid
	_, _ = io.WriteString(w, back)              // a buffer does not fail
	_ = w.Close()
	return base64.RawURLEncoding.EncodeToString(packed.Bytes())
}

// keepLongAddress gives the browser the result of packLongAddress, if it fits into the redirect that starts the login.
func keepLongAddress(q *Request, start oidc.Start, packed string) {
	if packed == "" {
		return
	}
	others := q.Cookies
	setCookie(q, addressCookie, start.ID+"."+packed, oidc.LoginLifetime)
	if headerRoom(q) < len(start.URL) {
		q.Cookies = others
	}
}

// takeReturnAddress returns the return address of a login, and deletes its cookie if it has one.
func takeReturnAddress(q *Request, login *oidc.Pending) string {
	for name, value := range loginCookies(q) {
		encoded, isOwn := strings.CutPrefix(value, login.ID+".")
		if name != addressCookie || !isOwn {
			continue
		}
		setCookie(q, name, "", 0)
		packed := base64.NewDecoder(base64.RawURLEncoding, strings.NewReader(encoded))
		if address, err := io.ReadAll(io.LimitReader(flate.NewReader(packed), maxReturnAddress)); err == nil {
			return returnAddress(string(address))
		}
	}
	return login.Data
}
