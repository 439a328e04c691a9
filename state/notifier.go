package state

import (
	"cmp"
	"fmt"
	"iter"
	"net/url"
	"regexp"
	"slices"
	"strings"
)

// Limits of a notifier.
const (
	maxRecipients  = 50
	maxNotifierURL = 4096
)

// mailboxPattern matches an email address that needs no quoting in an SMTP command or a header.
var mailboxPattern = regexp.MustCompile(`^[A-Za-z0-9._%+=/'-]{1,64}@[A-Za-z0-9.-]{1,189}$`)

// NotifierSpec is the configuration of a receiver of notifications: a webhook or a mail server.
type NotifierSpec struct {
	ID    string   `json:"id"`
	URL   string   `json:"url"`   // an http, https, smtp or smtps URL, encrypted with the cluster key
	To    []string `json:"to"`    // the recipients of email, sorted
	From  string   `json:"from"`  // the sender of email
	Level string   `json:"level"` // the lowest level that is sent
}

// Notifier is a stored notifier.
type Notifier struct {
	NotifierSpec
	Stamp
}

// notifierLevels returns the levels of events, least severe first.
func notifierLevels() []string { return []string{"note", "warning", "critical"} }

// Wants reports whether the notifier sends events of a level.
func (s *NotifierSpec) Wants(level string) bool {
	return slices.Index(notifierLevels(), level) >= slices.Index(notifierLevels(), s.Level)
}

// Kind implements [Spec] and [Object].
func (*NotifierSpec) Kind() Kind { return KindNotifier }

// ObjectID implements [Spec] and [Object].
func (s *NotifierSpec) ObjectID() string { return s.ID }

// SetID implements [Spec].
func (s *NotifierSpec) SetID(id string) { s.ID = id }

// Spec implements [Object].
func (n *Notifier) Spec() Spec { s := n.NotifierSpec; return &s }

// Inherit implements [Spec]. It keeps the stored URL, because API responses omit it.
func (s *NotifierSpec) Inherit(old Object) {
	if n, ok := old.(*Notifier); ok {
		s.URL = cmp.Or(s.URL, n.URL)
	}
}

// Normalize implements [Spec].
func (s *NotifierSpec) Normalize() {
	s.To, s.From = sortedSet(s.To), strings.TrimSpace(s.From)
	setDefault(&s.Level, "note")
}

// Lists implements [Listed].
func (s *NotifierSpec) Lists() map[string][]string {
	return map[string][]string{"/to": slices.Clone(s.To)}
}

// Validate implements [Spec].
func (s *NotifierSpec) Validate() []FieldError {
	const notMailbox = "must be an email address such as ops@example.com, got %q"
	var c checks
	c.id("/id", s.ID)
	if len(s.URL) > maxSealed {
		c.add("/url", "must be at most %d bytes", maxNotifierURL)
	}
	if len(s.To) > maxRecipients {
		c.add("/to", "must have at most %d addresses, got %d", maxRecipients, len(s.To))
	} else if i := slices.IndexFunc(s.To, func(to string) bool { return !IsMailbox(to) }); i >= 0 {
		c.add(fmt.Sprint("/to/", i), notMailbox, s.To[i])
	}
	if s.From != "" && !IsMailbox(s.From) {
		c.add("/from", notMailbox, s.From)
	} else if s.From != "" && len(s.To) == 0 {
		c.add("/from", "applies only to email; set the recipients in to, or omit it")
	}
	oneOf(&c, "/level", s.Level, notifierLevels())
	return c.errs
}

// IsMailbox reports whether s is a plain email address.
func IsMailbox(s string) bool { return mailboxPattern.MatchString(s) }

// IsMailURL reports whether the decrypted URL of a notifier names a mail server.
func IsMailURL(text string) bool { return strings.HasPrefix(strings.ToLower(text), "smtp") }

func (s *NotifierSpec) stored(_ *applier, stamp Stamp, _ Object) Object {
	return &Notifier{NotifierSpec: *s, Stamp: stamp}
}

// check requires a URL. Validate cannot do this, because the URL may be inherited from the stored notifier.
func (s *NotifierSpec) check(*applier, Object) *Refusal {
	if s.URL != "" {
		return nil
	}
	return &Refusal{Code: CodeInvalid, Message: "the notifier has no URL", Errors: []FieldError{{Pointer: "/url", Message: "is required: the URL of a webhook, or smtp://HOST:PORT for email"}}}
}

// CheckSecret implements [SecretChecker].
func (s *NotifierSpec) CheckSecret(_, text string) string {
	u, err := url.Parse(text)
	switch {
	case len(text) > maxNotifierURL:
		return fmt.Sprintf("must be at most %d bytes", maxNotifierURL)
	case err != nil || u.Hostname() == "" || !slices.Contains([]string{"http", "https", "smtp", "smtps"}, u.Scheme):
		return "must be a URL that starts with https://, http://, smtp:// or smtps://; percent-encode special characters in a password"
	case IsMailURL(text) && (len(u.Path) > 1 || strings.ContainsAny(text, "?#")):
		return "must have the form smtp://USER:PASSWORD@HOST:PORT, without a path or query; percent-encode special characters in the password"
	case !IsMailURL(text) && len(s.To) > 0:
		return "is a webhook, which has no recipients; remove them, or use an smtp:// or smtps:// URL"
	}
	return ""
}

// SecretFields implements [Secretive].
func (s *NotifierSpec) SecretFields() []SecretField {
	return []SecretField{{Name: "url", Pointer: "/url", Texts: []*string{&s.URL}, Sealed: true}}
}

// Notifier returns a notifier by id.
func (v *View) Notifier(id string) (*Notifier, bool) { return get[*Notifier](v, KindNotifier, id) }

// Notifiers yields all notifiers in id order.
func (v *View) Notifiers() iter.Seq[*Notifier] { return all[*Notifier](v, KindNotifier) }
