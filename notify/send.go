package notify

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"unicode"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// Limits in bytes on the texts that come from users and receivers.
const (
	maxText  = 600
	maxError = 300
)

// send makes one attempt to send a prefix of events, and returns the length of that prefix. Its error contains no secret.
func (s *Service) send(ctx context.Context, n *state.Notifier, events []api.Event) (sent int, err error) {
	text, err := s.cfg.URL(n)
	if err != nil {
		return 0, fmt.Errorf("cannot decrypt the URL: %w", err)
	}
	u, err := url.Parse(text)
	if err != nil {
		return 0, errors.New("the URL is invalid") // err quotes the URL
	}
	ctx, cancel := context.WithTimeout(ctx, sendTimeout)
	defer cancel()
	if state.IsMailURL(text) {
		sent, err = len(events), sendMail(ctx, u, n, events)
	} else {
		sent, err = post(ctx, u, events)
	}
	switch {
	case err == nil:
		return sent, nil
	case errors.Is(err, errSomeRecipients):
		return sent, fmt.Errorf("%w %s", errSomeRecipients, oneLine(redact(strings.TrimPrefix(err.Error(), errSomeRecipients.Error()), u), maxError))
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return 0, fmt.Errorf("%s did not respond within %s", u.Host, sendTimeout)
	}
	return 0, errors.New(oneLine(redact(err.Error(), u), maxError))
}

// redact removes the secret parts of u from text, which may quote a receiver that echoes the request. Only the scheme,
// host and port are not secret.
func redact(text string, u *url.URL) string {
	const minToken = 8 // shorter parts of a path are words such as "hooks"
	password, _ := u.User.Password()
	user, encode := u.User.Username(), base64.StdEncoding.EncodeToString
	secrets := []string{u.User.String(), password, encode([]byte(password)), u.RawQuery}
	if user != "" {
		secrets = append(secrets, encode([]byte(user+":"+password)), encode([]byte("\x00"+user+"\x00"+password)))
	}
	if len(u.Path) > 1 {
		secrets = append(secrets, u.Path, u.EscapedPath())
	}
	query, _ := url.QueryUnescape(u.RawQuery) // a malformed query has no other form
	for part := range strings.FieldsFuncSeq(strings.Join([]string{user, u.Path, u.EscapedPath(), u.RawQuery, query}, "/"), func(r rune) bool { return strings.ContainsRune("/&=", r) }) {
		if len(part) >= minToken {
			secrets = append(secrets, part)
		}
	}
	slices.SortFunc(secrets, func(a, b string) int { return len(b) - len(a) })
	for _, secret := range secrets {
		if secret != "" {
			text = strings.ReplaceAll(text, secret, "xxxxx")
		}
	}
	return text
}

// oneLine returns text without line breaks and other control characters, cut to about limit bytes.
func oneLine(text string, limit int) string {
	text = strings.Join(strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsPrint(r) || r == ' ' }), " ")
	if len(text) > limit {
		text = text[:limit] + "…"
	}
	return strings.ToValidUTF8(text, "")
}

// headline returns the first line of an event's description.
func headline(e api.Event) string {
	label := strings.ToUpper(e.Level)
	if e.Type == api.EventEnded {
		label = "RESOLVED"
	}
	return label + ": " + oneLine(e.Text, maxText)
}

// describe returns an event as plain text. It has the time, because a retry can deliver it much later.
func describe(e api.Event) string {
	text := fmt.Sprintf("%s (seen by %s, %s)\n", headline(e), oneLine(e.Node, maxText), e.Time.UTC().Format("Jan 2 15:04:05 UTC"))
	if e.Fix != "" {
		text += "Fix: " + oneLine(e.Fix, maxText) + "\n"
	}
	return text
}
