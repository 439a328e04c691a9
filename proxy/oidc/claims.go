package oidc

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/proxy/jwks"
	"github.com/lbnode/lbnode/state"
)

// optionalTimeout limits the wait for userinfo that a login can do without. The session then lacks those claims until it ends.
const optionalTimeout = 3 * time.Second

// userOf returns the user of an ID token. Some providers have the other claims only at the userinfo endpoint.
func (l *Pending) userOf(ctx context.Context, m *metadata, claims jwks.Claims, accessToken string) (*User, error) {
	p := l.Provider
	u := &User{Subject: claims.Text("sub"), NoGroups: true}
	p.fill(u, claims)
	isComplete := u.Email != "" && u.Username != "" && !u.NoGroups
	if isComplete || m.UserInfo == "" {
		return u, nil
	}
	isNeeded := l.needsUserInfo(u, claims)
	if !isNeeded {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, optionalTimeout)
		defer cancel()
	}
	body, err := get(ctx, p.client, m.UserInfo, accessToken)
	if err != nil && isNeeded && isTemporary(err) {
		return nil, p.userInfoError(ctx, err)
	}
	var info jwks.Claims
	if err == nil {
		err = info.UnmarshalJSON(body)
	}
	if err == nil && info.Text("sub") != u.Subject {
		const problem = "the provider's userinfo describes another user than its ID token"
		if isNeeded {
			return nil, p.report(operatorError(http.StatusBadGateway, problem, "check the client's settings at the provider", nil))
		}
		err = errors.New(problem)
	}
	if err != nil {
		p.all.cfg.Log.Warn("cannot read the provider's userinfo", "provider", p.Spec.ID, "error", err)
		if u.gap == "" {
			u.gap = noUserInfo
		}
		return u, nil
	}
	p.fill(u, info)
	return u, nil
}

// needsUserInfo reports whether userinfo could change the user's name, or the result of a rule.
func (l *Pending) needsUserInfo(u *User, idToken jwks.Claims) bool {
	statesVerification := idToken.Has("email_verified", "*") || idToken.Has("xms_edov", "*")
	staysUnverified := u.unverified != "" && statesVerification
	knowsName := u.Email != "" || staysUnverified
	needsGroups := func(r *state.LoginRule) bool { return r != nil && u.lacksGroupsFor(r) && !u.Matches(r) }
	return !knowsName || slices.ContainsFunc(l.Rules, needsGroups)
}

// isTemporary reports whether a request may succeed later. Some providers never accept their own tokens at the userinfo endpoint.
func isTemporary(err error) bool {
	status, _ := errors.AsType[statusError](err)
	return status/100 != 4 || status == http.StatusRequestTimeout || status == http.StatusTooManyRequests
}

const userInfoFix = "let the nodes read the provider's userinfo endpoint, or let the provider put the email address and the groups into the ID token"

// userInfoError reports a failed request for userinfo, unless the browser has given up.
func (p *Provider) userInfoError(ctx context.Context, err error) *Error {
	if ctx.Err() != nil {
		return ErrorOf(context.Cause(ctx))
	}
	return p.report(operatorError(http.StatusServiceUnavailable, "the provider's userinfo endpoint is not available", userInfoFix, err))
}

// fill adds the claims that a user lacks.
func (p *Provider) fill(u *User, c jwks.Claims) {
	if u.NoGroups {
		p.fillGroups(u, c)
	}
	if u.verified == "" {
		p.fillEmail(u, c)
	}
	if name := c.Text("preferred_username"); u.Username == "" && isName(name) {
		u.Username = name
	}
}

func (p *Provider) fillGroups(u *User, c jwks.Claims) {
	u.Groups = c.Keys(p.Spec.GroupsClaim) // Zitadel sends an object
	if u.Groups == nil {
		u.Groups = c.List(p.Spec.GroupsClaim)
	}
	u.NoGroups = u.Groups == nil
	if !u.NoGroups {
		u.gap = ""
		return
	}
	isElsewhere := c.Has("_claim_names."+p.Spec.GroupsClaim, "*")
	isOmitted := p.Spec.GroupsClaim == "groups" && isTrue(c, "hasgroups")
	if isElsewhere || isOmitted {
		u.gap = tooManyGroups
	}
	for _, name := range []string{"groups", "roles", "realm_access.roles", "cognito:groups", "urn:zitadel:iam:org:project:roles"} {
		if c.Has(name, "*") {
			p.seen.otherGroups.Store(&name)
			return
		}
	}
}

func (p *Provider) fillEmail(u *User, c jwks.Claims) {
	email := state.LowerASCII(c.Text("email"))
	_, domain, _ := strings.Cut(email, "@")
	if !isName(email) || domain == "" {
		return
	}
	isVerified := isTrue(c, "email_verified") || isTrue(c, "xms_edov") // the second claim is Microsoft Entra's
	if p.Spec.Issuer == googleIssuer && domain != "gmail.com" && c.Text("hd") == "" {
		isVerified = false // a private Google account keeps a company's address after its owner has left
	}
	if isVerified {
		u.verified = email
		u.unverified = ""
	} else if u.unverified == "" {
		u.unverified = email
	}
	p.chooseEmail(u)
}

// isTrue reports whether a claim is true, in any of the spellings that providers use.
func isTrue(c jwks.Claims, name string) bool {
	text := c.Text(name)
	return strings.EqualFold(text, "true") || text == "1"
}
