package oidc

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/state"
)

// A session holds hashes of the user's groups, because their names may not fit into a cookie. A changed rule can thus be
// applied without the provider. The hashes have a secret salt, so a user cannot search for a name that collides.
const (
	hashSize = 6
	// maxGroups keeps a cookie below the 4,096 bytes that browsers accept, even with the longest subject and email address.
	maxGroups = 350
)

func (p *Provider) groupHash(group string) [hashSize]byte {
	text := make([]byte, 0, 128)
	sum := sha256.Sum256(append(append(text, p.salt[:]...), group...))
	return [hashSize]byte(sum[:])
}

func sessionPurpose(audience string) string { return "session " + audience }

// SealSession returns a session for the result of [Pending.Finish]. It is valid only for the audience, such as a site's origin.
func (p *Provider) SealSession(audience string, u *User) (string, error) {
	plain := fmt.Appendf(nil, "%d\n%s\n%s\n%t\n", p.all.cfg.Now().Unix(), u.Subject, u.Email, u.NoGroups)
	for _, group := range p.groupsToKeep(u.Groups) {
		hash := p.groupHash(group)
		plain = append(plain, hash[:]...)
	}
	return p.Seal(sessionPurpose(audience), plain)
}

// groupsToKeep returns as many groups as fit into a session. Groups that appear in a rule come first.
func (p *Provider) groupsToKeep(groups []string) []string {
	if len(groups) <= maxGroups {
		return groups
	}
	named := map[string]bool{}
	add := func(r *state.LoginRule) {
		if r != nil {
			for _, group := range r.Groups {
				named[group] = true
			}
		}
	}
	for _, role := range state.Roles() {
		add(p.Spec.Dashboard.Rule(role))
	}
	if v := p.all.view.Load(); v != nil {
		for login := range v.Logins(p.Spec.ID) {
			add(login.Rule())
		}
	}
	first := slices.DeleteFunc(slices.Clone(groups), func(group string) bool { return !named[group] })
	rest := slices.DeleteFunc(slices.Clone(groups), func(group string) bool { return named[group] })
	return append(first, rest...)[:maxGroups]
}

// OpenSession returns the user of a session, and reports whether the session is valid. It does no I/O.
func (p *Provider) OpenSession(audience, sealed string) (*User, bool) {
	plain, err := p.Open(sessionPurpose(audience), sealed)
	if err != nil {
		return nil, false
	}
	fields := strings.SplitN(string(plain), "\n", 5)
	began, err := strconv.ParseInt(fields[0], 10, 64)
	if err != nil || len(fields) != 5 || p.all.cfg.Now().Sub(time.Unix(began, 0)) >= time.Duration(p.Spec.SessionLifetime) {
		return nil, false
	}
	u := &User{Subject: fields[1], Email: fields[2], NoGroups: fields[3] == "true", hashes: plain[len(plain)-len(fields[4]):], provider: p}
	_, u.Domain, _ = strings.Cut(u.Email, "@")
	p.health.saw(u)
	return u, true
}
