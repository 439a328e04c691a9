package sign

import (
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
)

// Name is the name of the checksum parameter.
const Name = "checksum"

// Errors returned by Check. They never reveal the expected checksum.
var (
	// ErrMalformed means that the query or form cannot be decoded.
	ErrMalformed = errors.New("malformed parameters")
	// ErrTwice means that a parameter appears in both the query and the body, or that the checksum appears twice.
	ErrTwice = errors.New("parameter given twice")
	// ErrMissing means that the request has no checksum.
	ErrMissing = errors.New("no checksum")
	// ErrMismatch means that the checksum does not match for any of the secrets.
	ErrMismatch = errors.New("checksums do not match")
)

// Request is an incoming API call.
type Request struct {
	Call  string // call name as included in the checksum, such as "create" or "hooks/create"
	Query string // the raw query of the URL
	Form  string // request body if it is a form, otherwise empty
}

// Params returns the query parameters followed by the form parameters. The checksum is returned separately.
func (r Request) Params() (p Params, checksum string, err error) {
	query, err := Parse(r.Query)
	if err != nil {
		return nil, "", err
	}
	form, err := Parse(r.Form)
	if err != nil {
		return nil, "", err
	}
	seen := make(map[string]bool, len(query))
	for _, q := range query {
		seen[q.Name] = true
	}
	for _, q := range form {
		if seen[q.Name] {
			return nil, "", fmt.Errorf("%w: %q appears in both the query and the body", ErrTwice, q.Name)
		}
	}
	all := append(query, form...)
	if _, n := cut(r.Query); n > 1 {
		return nil, "", fmt.Errorf("%w: %q", ErrTwice, Name)
	}
	if _, n := cut(r.Form); n > 1 {
		return nil, "", fmt.Errorf("%w: %q", ErrTwice, Name)
	}
	return all.Without(Name), all.Get(Name), nil
}

// Check verifies a request's checksum. It returns the request's parameters and the index of the matching secret.
func Check(r Request, secrets []string) (Params, int, error) {
	p, sum, err := r.Params()
	if err != nil {
		return nil, -1, err
	}
	if sum == "" {
		return nil, -1, ErrMissing
	}
	query, _ := cut(r.Query)
	i := Match(sum, r.Call, query, secrets)
	if i < 0 && r.Query == "" {
		i = Match(sum, r.Call, sorted(p), secrets) // BigBlueButton before 3.0 signs the sorted form parameters
	}
	if i < 0 {
		return nil, -1, ErrMismatch
	}
	return p, i, nil
}

// sorted encodes form parameters the way BigBlueButton 2.4 to 2.7 do for checksums: sorted by name, with Java's URL
// escaping.
func sorted(p Params) string {
	p = slices.Clone(p)
	slices.SortStableFunc(p, func(a, b Param) int { return strings.Compare(a.Name, b.Name) })
	var b strings.Builder
	for i, q := range p {
		if i > 0 {
			b.WriteByte('&')
		}
		b.WriteString(q.Name + "=" + strings.NewReplacer("%2A", "*", "~", "%7E").Replace(url.QueryEscape(q.Value)))
	}
	return b.String()
}

// cut removes the checksum parameter from a raw query and returns the number of occurrences. All other bytes are
// preserved.
func cut(raw string) (rest string, n int) {
	for at := 0; at <= len(raw); {
		end := len(raw)
		if k := strings.IndexByte(raw[at:], '&'); k >= 0 {
			end = at + k
		}
		name, _, _ := strings.Cut(raw[at:end], "=")
		if name != Name {
			at = end + 1
			continue
		}
		n++
		switch {
		case end < len(raw):
			raw = raw[:at] + raw[end+1:]
		case at > 0:
			raw = raw[:at-1]
		default:
			raw = ""
		}
		if raw == "" {
			break
		}
	}
	return raw, n
}
