package api

// The paths that lbnode serves itself on every host, once the cluster has a provider.
const (
	LoginCallbackPath = "/.lbnode/callback"
	LogoutPath        = "/.lbnode/logout"
)

// Provider is an OpenID Connect provider at which users log in. Its secrets are never shown.
type Provider struct {
	ID string `json:"id" ref:"ObjectID"`
	// The issuer's URL, exactly as in its discovery document. It needs HTTPS, except on loopback.
	Issuer string `json:"issuer" example:"https://id.example.com"`
	// The ID under which lbnode is registered at the provider.
	ClientID string `json:"client_id"`
	// The CA certificates that verify the provider, as PEM. If empty, the system's roots are used.
	CA string `json:"ca"`
	// The scopes to request in addition to openid. The default is email, profile and groups, as far as the provider lists them.
	Scopes []string `json:"scopes"`
	// The claim with the user's groups. It may be a path, such as realm_access.roles. The default is groups.
	GroupsClaim string `json:"groups_claim"`
	// Whether email addresses count as verified, whatever the provider reports. Set it only if users cannot choose their own address.
	TrustUnverifiedEmail bool `json:"trust_unverified_email,omitempty"`
	// How long a login lasts, from 1m to 720h. The default is 12h.
	SessionLifetime string `json:"session_lifetime" ref:"Duration"`
	// The users who may log in to the dashboard, by role.
	Dashboard DashboardRoles `json:"dashboard"`
	// The addresses to register at the provider, one for each host that has a login. They assume the default ports.
	RedirectURIs []string `json:"redirect_uris"`

	CreateIndex uint64 `json:"create_index"`
	ModifyIndex uint64 `json:"modify_index"`
}

// ProviderInput is the writable form of [Provider].
type ProviderInput struct {
	// A short name for the provider.
	ID       string `json:"id,omitempty" nullable:"true" ref:"-"`
	Issuer   string `json:"issuer"`
	ClientID string `json:"client_id"`
	// The secret that the provider issued with the client ID. If omitted, the stored secret is kept.
	ClientSecret    string   `json:"client_secret,omitempty" secret:"true" nullable:"true"`
	CA              string   `json:"ca,omitempty" nullable:"true"`
	Scopes          []string `json:"scopes,omitempty" nullable:"true" max:"32"`
	GroupsClaim     string   `json:"groups_claim,omitempty" nullable:"true"`
	SessionLifetime string   `json:"session_lifetime,omitempty" nullable:"true"`
	// Any text. A new value makes the server generate another key, which ends all sessions. If omitted, the stored key is kept.
	SessionKey string          `json:"session_key,omitempty" secret:"true" nullable:"true"`
	Dashboard  *DashboardRoles `json:"dashboard,omitempty"`

	TrustUnverifiedEmail bool `json:"trust_unverified_email,omitempty" nullable:"true"`
}

// DashboardRoles gives roles to the users who log in to the dashboard. A user gets the highest role whose rule matches.
type DashboardRoles struct {
	Admin    *LoginRule `json:"admin,omitempty"`    // The users with the admin role.
	Operator *LoginRule `json:"operator,omitempty"` // The users with the operator role.
	Viewer   *LoginRule `json:"viewer,omitempty"`   // The users with the viewer role.
}

// LoginRule specifies who may enter. It admits a user who matches any entry.
type LoginRule struct {
	Groups   []string `json:"groups,omitempty" max:"100"`   // Groups, exactly as the provider names them.
	Emails   []string `json:"emails,omitempty" max:"1000"`  // Email addresses. The provider must have verified the address.
	Domains  []string `json:"domains,omitempty" max:"1000"` // The domains of verified email addresses, without their subdomains.
	Everyone bool     `json:"everyone,omitempty"`           // Whether every account at the provider may enter.
}

// Login sends browsers to an OpenID Connect provider. It admits a user who matches any entry of groups, emails or domains.
type Login struct {
	Provider string   `json:"provider"`                     // The ID of the provider.
	Groups   []string `json:"groups,omitempty" max:"100"`   // Groups, exactly as the provider names them.
	Emails   []string `json:"emails,omitempty" max:"1000"`  // Email addresses. The provider must have verified the address.
	Domains  []string `json:"domains,omitempty" max:"1000"` // The domains of verified email addresses, without their subdomains.
	Everyone bool     `json:"everyone,omitempty"`           // Whether every account at the provider may enter.
}

// ProviderCheck is the body of POST /provider-check.
type ProviderCheck struct {
	Issuer string `json:"issuer"`       // The issuer's URL.
	CA     string `json:"ca,omitempty"` // The CA certificates that verify the provider, as PEM.
}
