package notify

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/smtp"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// errSomeRecipients means that a message was sent, but not to all of its recipients.
var errSomeRecipients = errors.New("the other recipients got the message, but the server rejected")

// sendMail sends events in one email.
func sendMail(ctx context.Context, u *url.URL, n *state.Notifier, events []api.Event) error {
	port := "25"
	if u.Scheme == "smtps" {
		port = "465"
	} else if u.User != nil {
		port = "587"
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(u.Hostname(), cmp.Or(u.Port(), port)))
	if err != nil {
		return err
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	peer, _ := conn.RemoteAddr().(*net.TCPAddr)
	c, err := openSession(conn, u, peer.IP.IsLoopback(), &tls.Config{})
	if err != nil {
		return err
	}
	if len(n.To) == 0 {
		return errors.New("the notifier has no recipients")
	}
	from := n.From
	if user := u.User.Username(); from == "" && state.IsMailbox(user) {
		from = user
	}
	return submit(c, cmp.Or(from, n.To[0]), n.To, events)
}

// boundedConn limits what a server can send, because net/smtp reads replies of any length.
type boundedConn struct {
	net.Conn
	r io.Reader
}

func (c boundedConn) Read(p []byte) (int, error) { return c.r.Read(p) }

// openSession greets the server, starts TLS and logs in. Unless the server is on loopback, a password is sent only over
// TLS with a valid certificate. Otherwise STARTTLS is opportunistic (RFC 7435), as between mail servers, whose
// certificates are often self-signed.
func openSession(conn net.Conn, u *url.URL, loopback bool, cfg *tls.Config) (*smtp.Client, error) {
	local, _ := conn.LocalAddr().(*net.TCPAddr)
	name := "[" + local.IP.String() + "]" // unlike an unqualified host name, an address literal is always valid
	if local.IP.To4() == nil {
		name = "[IPv6:" + name[1:]
	}
	conn, cfg.ServerName = boundedConn{conn, io.LimitReader(conn, 1<<20)}, u.Hostname()
	if u.Scheme == "smtps" {
		conn = tls.Client(conn, cfg)
	}
	c, err := smtp.NewClient(conn, u.Hostname())
	if err == nil {
		err = c.Hello(name)
	}
	if err != nil {
		return nil, fmt.Errorf("no greeting from the mail server: %w", err)
	}
	if u.Scheme == "smtp" {
		needsTLS := u.User != nil && !loopback
		if offered, _ := c.Extension("STARTTLS"); offered {
			cfg.InsecureSkipVerify = !needsTLS
			if err := c.StartTLS(cfg); err != nil {
				return nil, fmt.Errorf("STARTTLS failed: %w", err)
			}
		} else if needsTLS {
			return nil, errors.New("the server does not offer STARTTLS, so the password was not sent; use smtps://, or another port")
		}
	}
	if u.User != nil {
		if err := c.Auth(&login{user: u.User}); err != nil {
			return nil, fmt.Errorf("the login failed: %w", err)
		}
	}
	return c, nil
}

// login implements the PLAIN mechanism, and LOGIN for servers such as Microsoft's that lack it.
type login struct {
	user    *url.Userinfo
	answers []string
}

func (l *login) Start(server *smtp.ServerInfo) (string, []byte, error) {
	password, _ := l.user.Password()
	switch {
	case slices.Contains(server.Auth, "PLAIN"):
		return "PLAIN", []byte("\x00" + l.user.Username() + "\x00" + password), nil
	case slices.Contains(server.Auth, "LOGIN"):
		l.answers = []string{l.user.Username(), password}
		return "LOGIN", nil, nil
	}
	return "", nil, errors.New("the server offers neither AUTH PLAIN nor AUTH LOGIN; use another port, or remove the user from the URL")
}

func (l *login) Next(_ []byte, more bool) ([]byte, error) {
	if !more {
		return nil, nil
	}
	if len(l.answers) == 0 {
		return nil, errors.New("unexpected challenge")
	}
	answer := l.answers[0]
	l.answers = l.answers[1:]
	return []byte(answer), nil
}

// submit sends the message to the recipients that the server accepts.
func submit(c *smtp.Client, from string, to []string, events []api.Event) error {
	if err := c.Mail(from); err != nil {
		return fmt.Errorf("the server rejected the sender %s: %w", from, err)
	}
	var rejected []error
	for _, address := range to {
		if err := c.Rcpt(address); err != nil {
			rejected = append(rejected, fmt.Errorf("%s: %w", address, err))
		}
	}
	if len(rejected) == len(to) {
		return fmt.Errorf("the server rejected %w", errors.Join(rejected...))
	}
	w, err := c.Data()
	if err == nil {
		err = writeMail(w, from, to, events)
	}
	if err == nil {
		err = w.Close()
	}
	if err != nil {
		return fmt.Errorf("the server did not accept the message: %w", err)
	}
	_ = c.Quit() // the server has taken the message, so an error must not cause a retry
	if len(rejected) > 0 {
		return fmt.Errorf("%w %w", errSomeRecipients, errors.Join(rejected...))
	}
	return nil
}

// writeMail writes a plain text message. Its subject is the first critical event, or else the first event.
func writeMail(w io.Writer, from string, to []string, events []api.Event) error {
	worst := max(0, slices.IndexFunc(events, func(e api.Event) bool { return e.Level == api.LevelCritical && e.Type != api.EventEnded }))
	subject := "[lbnode] " + oneLine(headline(events[worst]), 120)
	if len(events) > 1 {
		subject += fmt.Sprintf(" (and %d more)", len(events)-1)
	}
	subject = strings.ReplaceAll(subject, "=?", "= ?") // mail programs would decode it as an encoded word
	_, domain, _ := strings.Cut(from, "@")
	var b bytes.Buffer
	fmt.Fprintf(&b, "From: lbnode <%s>\nTo: %s\nSubject: %s\nDate: %s\nMessage-ID: <%s@%s>\n",
		from, strings.Join(to, ",\n "), mime.QEncoding.Encode("utf-8", subject), time.Now().Format(time.RFC1123Z), rand.Text(), domain)
	b.WriteString("Auto-Submitted: auto-generated\nMIME-Version: 1.0\nContent-Type: text/plain; charset=utf-8\nContent-Transfer-Encoding: quoted-printable\n\n")
	body := quotedprintable.NewWriter(&b)
	for _, e := range events {
		fmt.Fprintln(body, describe(e))
	}
	if err := body.Close(); err != nil {
		return err
	}
	_, err := b.WriteTo(w)
	return err
}
