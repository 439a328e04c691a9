//go:build linux

package main

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/lbnode/lbnode/test/explore/plan"
)

// A dialect is the form in which the login provider describes a user (docs/guides/company-login.md, "Providers").
type dialect string

// These dialects work with the default settings.
const (
	keycloak       dialect = "keycloak"
	entra          dialect = "entra"           // xms_edov replaces email_verified
	onlyUserInfo   dialect = "only-userinfo"   // the ID token has only the subject
	unusedUserInfo dialect = "unused-userinfo" // userinfo fails, but the ID token lacks only the user name
)

// These need a setting or a repair. They are the variants of the operation "claims".
const (
	unverified     dialect = "unverified"      // Authentik and Pocket ID
	zitadel        dialect = "zitadel"         // an object of roles replaces the groups
	groupPaths     dialect = "group-paths"     // Keycloak with "Full group path"
	tooManyGroups  dialect = "too-many-groups" // Entra ID then sends only the roles
	neededUserInfo dialect = "needed-userinfo" // like onlyUserInfo, but userinfo fails
)

// ordinaryDialect returns a random dialect that needs no setting.
func (l *lab) ordinaryDialect() dialect {
	if l.mixed.Load() {
		return keycloak
	}
	return pick(keycloak, entra, onlyUserInfo, unusedUserInfo)
}

func serveDiscovery(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "application/json")
	document := `{"issuer": "%", "authorization_endpoint": "%/authorize", "token_endpoint": "%/token", "jwks_uri": "%/keys", "userinfo_endpoint": "%/userinfo",
		"scopes_supported": ["openid", "email", "groups"], "response_types_supported": ["code"],
		"code_challenge_methods_supported": ["S256"], "id_token_signing_alg_values_supported": ["ES256"]}`
	_, _ = io.WriteString(w, strings.ReplaceAll(document, "%", plan.Issuer)) // the client may have left
}

func (l *lab) serveKeys(w http.ResponseWriter, _ *http.Request) {
	writeJSON(w, jose.JSONWebKeySet{Keys: []jose.JSONWebKey{{Key: l.secrets.key.Public(), KeyID: "1", Algorithm: "ES256", Use: "sig"}}})
}

// A grant holds all that the provider needs to know about a login. Its text serves as the code and the access token.
type grant struct {
	user    string
	dialect dialect
	nonce   string
}

func (g grant) String() string { return fmt.Sprintf("%s.%s.%s", g.user, g.dialect, g.nonce) }

func parseGrant(text string) grant {
	user, rest, _ := strings.Cut(text, ".")
	name, nonce, _ := strings.Cut(rest, ".")
	return grant{user, dialect(name), nonce}
}

// authorize plays the user at the provider, and returns the address to which the browser goes back.
func authorize(location, user string, d dialect) (*url.URL, error) {
	asked, err := url.Parse(location)
	if err != nil {
		return nil, err
	}
	q := asked.Query()
	back, err := url.Parse(q.Get("redirect_uri"))
	if err != nil {
		return nil, err
	}
	code := grant{user, d, q.Get("nonce")}
	back.RawQuery = url.Values{"state": {q.Get("state")}, "iss": {plan.Issuer}, "code": {code.String()}}.Encode()
	return back, nil
}

func (l *lab) serveToken(w http.ResponseWriter, r *http.Request) {
	g := parseGrant(r.PostFormValue("code"))
	c := g.claims()
	switch g.dialect {
	case onlyUserInfo, neededUserInfo:
		c.person = person{}
	case unusedUserInfo:
		c.Username = ""
	}
	token, err := l.secrets.sign(c)
	l.must(err)
	writeJSON(w, map[string]string{"id_token": token, "access_token": g.String(), "token_type": "Bearer"})
}

func serveUserInfo(w http.ResponseWriter, r *http.Request) {
	g := parseGrant(strings.TrimPrefix(r.Header.Get("Authorization"), "Bearer "))
	if g.dialect == unusedUserInfo || g.dialect == neededUserInfo {
		http.Error(w, "down", http.StatusServiceUnavailable)
		return
	}
	writeJSON(w, g.claims())
}

type claims struct {
	Issuer   string `json:"iss"`
	Subject  string `json:"sub"`
	Audience string `json:"aud"`
	Nonce    string `json:"nonce,omitempty"`
	Issued   int64  `json:"iat"`
	Expires  int64  `json:"exp"`
	person
}

// person holds the claims that describe a user.
type person struct {
	Username       string                       `json:"preferred_username,omitempty"`
	Email          string                       `json:"email,omitempty"`
	Verified       *bool                        `json:"email_verified,omitempty"`
	DomainVerified bool                         `json:"xms_edov,omitempty"`
	Groups         []string                     `json:"groups,omitempty"`
	HasGroups      bool                         `json:"hasgroups,omitempty"`
	Roles          []string                     `json:"roles,omitempty"`
	ProjectRoles   map[string]map[string]string `json:"urn:zitadel:iam:org:project:roles,omitempty"`
}

func claimsOf(user, audience, nonce string) claims {
	c := claims{Issuer: plan.Issuer, Subject: user, Audience: audience, Nonce: nonce, Issued: time.Now().Unix()}
	c.Expires = c.Issued + 3600
	c.person = person{Username: user, Email: user + "@example.org", Verified: new(true), Groups: []string{"others"}}
	if user == plan.Alice {
		c.Email = user + "@example.com"
		c.Groups = []string{"staff"}
	}
	return c
}

// claims returns the user's claims in the grant's dialect.
func (g grant) claims() claims {
	c := claimsOf(g.user, "lbnode", g.nonce)
	switch g.dialect {
	case entra:
		c.Verified = nil
		c.DomainVerified = true
	case unverified:
		c.Verified = new(false)
	case zitadel:
		c.ProjectRoles = map[string]map[string]string{c.Groups[0]: {"1": "example.com"}}
		c.Groups = nil
	case groupPaths:
		c.Groups[0] = "/" + c.Groups[0]
	case tooManyGroups:
		c.HasGroups = true
		c.Roles = c.Groups
		c.Groups = nil
	}
	return c
}

func (s *secrets) sign(c claims) (string, error) {
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.ES256, Key: jose.JSONWebKey{Key: s.key, KeyID: "1"}}, nil)
	if err != nil {
		return "", err
	}
	payload, err := json.Marshal(c)
	if err != nil {
		return "", err
	}
	signed, err := signer.Sign(payload)
	if err != nil {
		return "", err
	}
	return signed.CompactSerialize()
}
