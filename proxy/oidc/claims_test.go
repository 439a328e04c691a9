package oidc

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/internal/oidctest"
	"github.com/lbnode/lbnode/state"
)

func TestFinish_userInfoFails(t *testing.T) {
	t.Parallel()
	byDomain := state.LoginRule{Domains: []string{"example.com"}}
	staff := state.LoginRule{Groups: []string{"staff"}}
	for _, c := range []struct {
		name    string
		only    string // the claim that the ID token lacks
		status  int
		rule    state.LoginRule
		refused bool
	}{
		{"groups that no rule needs", "groups", 503, byDomain, false},
		{"groups that this user does not need", "groups", 503, state.LoginRule{Groups: staff.Groups, Domains: byDomain.Domains}, false},
		{"user name", "preferred_username", 503, staff, false},
		{"needed groups", "groups", 429, staff, true},
		{"address that names the user", "email_verified", 429, staff, true},
		{"endpoint that never works", "email_verified", 401, staff, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			f.rules = append(f.rules, &c.rule)
			f.idp.Set(func(s *oidctest.Settings) {
				s.UserInfoOnly = []string{c.only}
				s.UserInfoStatus = c.status
			})
			u, err := f.finish(f.node, f.authorize())
			if (err != nil) != c.refused || err == nil && !u.Matches(&c.rule) {
				t.Fatalf("Finish = %+v, %v", u, err)
			}
			if failures := fmt.Sprint(f.node.Failures()); strings.Contains(failures, "userinfo") != c.refused {
				t.Errorf("Failures = %s", failures)
			}
			f.idp.Set(func(s *oidctest.Settings) { s.UserInfoStatus = 0 })
			if u := f.session(); !u.Matches(&c.rule) || u.Name() != "ada@example.com" || u.Username != "ada" {
				t.Errorf("after the recovery, the user is %+v", u)
			}
		})
	}
}

func TestFinish_discardsUnneededUserInfo(t *testing.T) {
	t.Parallel()
	ended := make(chan struct{})
	defer close(ended)
	for name, edit := range map[string]func(oidctest.Claims){
		"another user": func(c oidctest.Claims) { c["sub"] = "other" },
		"slow": func(oidctest.Claims) {
			select {
			case <-ended:
			case <-time.After(2 * optionalTimeout):
			}
		},
	} {
		f := newFixture(t)
		f.idp.Set(func(s *oidctest.Settings) {
			s.UserInfoOnly = []string{"preferred_username"}
			s.EditUserInfo = edit
		})
		if u, err := f.finish(f.node, f.authorize()); err != nil || u.Username != "" || u.Email == "" {
			t.Errorf("%s: Finish = %+v, %v", name, u, err)
		}
	}
}

func TestFinish_waitsForDistantUserInfo(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.idp.Set(func(s *oidctest.Settings) {
		s.UserInfoOnly = []string{"preferred_username"}
		s.EditUserInfo = func(oidctest.Claims) { time.Sleep(600 * time.Millisecond) }
	})
	if u := f.session(); u.Username != "ada" {
		t.Errorf("the user is %+v, want the name from userinfo", u)
	}
}

// session logs in, and returns the user as later requests see it.
func (f *fixture) session() *User {
	u, _ := f.provider().OpenSession(site, must(f.provider().SealSession(site, f.logIn())))
	return u
}

func TestDenied_namesTheSetting(t *testing.T) {
	t.Parallel()
	byDomain := state.LoginRule{Domains: []string{"example.com"}}
	staff := state.LoginRule{Groups: []string{"staff"}}
	const zitadel = "urn:zitadel:iam:org:project:roles"
	for _, c := range []struct {
		name   string
		claims oidctest.Claims
		rule   state.LoginRule
		want   string // in the page and in the failure; empty if the denial is right
	}{
		{"Authentik", oidctest.Claims{"email": "ada@example.com", "email_verified": false}, byDomain, "--trust-unverified-email"},
		{"unverified outsider", oidctest.Claims{"email": "ada@other.example", "email_verified": false}, byDomain, ""},
		{"no address", oidctest.Claims{}, byDomain, "--scope email"},
		{"Zitadel", oidctest.Claims{zitadel: oidctest.Claims{"staff": oidctest.Claims{}}}, staff, "--groups-claim " + zitadel},
		{"Entra ID with many groups", oidctest.Claims{"_claim_names": oidctest.Claims{"groups": "src1"}}, staff, "assigned to the application"},
		{"Keycloak with full paths", oidctest.Claims{"groups": []string{"/staff"}}, staff, "Full group path"},
		{"other group", oidctest.Claims{"groups": []string{"dev"}}, staff, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			f := newFixture(t)
			c.claims["sub"] = "u-1"
			f.idp.Set(func(s *oidctest.Settings) { s.User = c.claims })
			page := f.provider().Denied(f.session(), &c.rule).Text
			failures := f.node.Failures()
			if !strings.Contains(page, c.want) || !strings.Contains(fmt.Sprint(failures), c.want) || c.want == "" && len(failures) > 0 {
				t.Errorf("the page is %q, and the failures are %v; want %q", page, failures, c.want)
			}
		})
	}
}

func TestDenied_remembersGroupsAfterChange(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	staff := &state.LoginRule{Groups: []string{"staff"}}
	member := must(f.provider().SealSession(site, f.logIn()))
	f.edit(func(s *state.ProviderSpec) { s.SessionLifetime /= 2 })
	if e := f.provider().Denied(&User{Subject: "u-2", NoGroups: true}, staff); len(f.node.Failures()) > 0 {
		t.Errorf("%v is reported, although another user has had groups", e)
	}
	f.edit(func(s *state.ProviderSpec) { s.GroupsClaim = "typo" })
	f.provider().OpenSession(site, member)
	if e := f.provider().Denied(f.session(), staff); !strings.Contains(fmt.Sprint(f.node.Failures()), "--groups-claim groups") {
		t.Errorf("%v is not reported", e)
	}
}

// A new cluster key encrypts the secrets again, which repairs nothing.
func TestFailures_outlastKeyRotation(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	e := f.provider().Denied(&User{Subject: "u-2", NoGroups: true}, &state.LoginRule{Groups: []string{"staff"}})
	f.put("company", "first session key")
	if len(f.node.Failures()) != 1 {
		t.Errorf("%v is no longer reported", e)
	}
	f.edit(func(s *state.ProviderSpec) { s.GroupsClaim = "roles" })
	if failures := f.node.Failures(); len(failures) > 0 {
		t.Errorf("%v is reported after the repair", failures)
	}
}

func TestTrustUnverifiedEmail_appliesToSessions(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.idp.Set(func(s *oidctest.Settings) { s.User["email_verified"] = false })
	rule := &state.LoginRule{Emails: []string{"ada@example.com"}}
	var sessions []string
	for _, trust := range []bool{false, true, false} {
		f.edit(func(s *state.ProviderSpec) { s.TrustUnverifiedEmail = trust })
		sessions = append(sessions, must(f.provider().SealSession(site, f.logIn())))
		for i, session := range sessions {
			if u, ok := f.provider().OpenSession(site, session); !ok || u.Matches(rule) != trust {
				t.Errorf("with trust %v, session %d has the user %+v", trust, i, u)
			}
		}
	}
}

// An upgrade of Authentik turns all verified addresses into unverified ones.
func TestDenied_providerStopsVerifying(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	earlier := must(f.provider().SealSession(site, f.logIn()))
	for i, subject := range []string{"a", "a", "b", "c"} {
		f.idp.Set(func(s *oidctest.Settings) {
			s.User["sub"] = subject
			s.User["email_verified"] = false
		})
		e := f.provider().Denied(f.session(), &state.LoginRule{Domains: []string{"example.com"}})
		f.provider().OpenSession(site, earlier)
		if reported := len(f.node.Failures()) > 0; reported != (subject == "c") {
			t.Errorf("login %d is denied with %v, and reported: %v", i, e, reported)
		}
	}
}
