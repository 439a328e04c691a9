package api

// Issuer is a CA that issues certificates through ACME (RFC 8555), or a local CA in the cluster. Its secrets are never shown.
type Issuer struct {
	ID string `json:"id" ref:"ObjectID"`
	// The https URL of an ACME directory, or letsencrypt, letsencrypt-staging, zerossl or google. The value local
	// selects a local CA, which signs certificates for any name without a challenge.
	Directory string `json:"directory" example:"letsencrypt"`
	// An optional contact address for the CA.
	Email string `json:"email"`
	// The CA certificates that verify the ACME server, as PEM. If empty, the system's roots are used.
	CA string `json:"ca"`
	// The name of the certificate profile to request. If empty, the CA's default is used.
	Profile string `json:"profile"`
	// The ACME challenge type. The default is dns-01 if dns is set, and otherwise http-01.
	Challenge string    `json:"challenge" enum:"http-01,tls-alpn-01,dns-01"`
	EAB       IssuerEAB `json:"eab"`
	DNS       IssuerDNS `json:"dns"`
	// Whether to also issue certificates automatically for route and frontend hosts that have no certificate.
	Hosts bool `json:"hosts"`

	CreateIndex uint64 `json:"create_index"`
	ModifyIndex uint64 `json:"modify_index"`
}

// IssuerRoot is the response of GET /issuers/{id}/root.
type IssuerRoot struct {
	Certificate string `json:"certificate"` // The root certificate of the local CA, as PEM.
	Fingerprint string `json:"fingerprint"` // The SHA-256 hash of the root certificate, in hexadecimal.
}

// IssuerEAB binds the ACME account to an existing account at the CA.
type IssuerEAB struct {
	KeyID string `json:"kid"` // The key ID for external account binding, if the CA requires it.
}

// IssuerDNS specifies how records for dns-01 are created. Set one of zone, provider, server and webhook.
type IssuerDNS struct {
	// The cluster's zone in which the nodes serve the records. Each domain needs a CNAME, which the certificate lists in
	// dns_records.
	Zone string `json:"zone,omitempty" example:"lb.example.com"`
	// The DNS provider whose API creates the records. The secret is its API token.
	Provider string `json:"provider,omitempty" enum:",cloudflare"`
	// The name server that accepts signed updates (RFC 2136), as host:port.
	Server string `json:"server" example:"ns1.example.com:53"`
	// The name of the TSIG key, as configured on the name server.
	Key string `json:"key"`
	// The algorithm of the TSIG key. The default is hmac-sha256.
	Algorithm string `json:"algorithm" example:"hmac-sha256"`
	// The webhook's URL. Responses mask any credentials in it as xxxxx; writing the masked URL back keeps the stored
	// credentials.
	Webhook string `json:"webhook"`
	// The resolver that finds the zone's name servers, as host:port. If empty, the leader's system resolver is used.
	Resolver string `json:"resolver" example:"192.0.2.53:53"`
	// The longest time to wait for all name servers to have the records, up to 1h. The order then continues anyway. The
	// default is 1m.
	Wait string `json:"wait" example:"5m"`
}

// IssuerInput is the writable form of [Issuer]. A PUT that omits a secret keeps the stored one.
type IssuerInput struct {
	// A short name that other objects and commands use for the issuer.
	ID        string          `json:"id,omitempty" nullable:"true" ref:"-"`
	Directory string          `json:"directory,omitempty" nullable:"true"`
	Email     string          `json:"email,omitempty" nullable:"true"`
	CA        string          `json:"ca,omitempty" nullable:"true"`
	Profile   string          `json:"profile,omitempty" nullable:"true"`
	Challenge string          `json:"challenge,omitempty" nullable:"true" enum:"-"`
	EAB       *IssuerEABInput `json:"eab,omitempty" inline:"true" nullable:"true"`
	DNS       *IssuerDNSInput `json:"dns,omitempty" inline:"true" nullable:"true"`
	Hosts     bool            `json:"hosts,omitempty" nullable:"true"`
	// The private key of an existing account or of a new local CA, as PEM. If omitted, the cluster generates a key.
	AccountKey string `json:"account_key,omitempty" secret:"true" nullable:"true"`
}

// IssuerEABInput is the writable form of [IssuerEAB].
type IssuerEABInput struct {
	KeyID   string `json:"kid,omitempty"`
	HMACKey string `json:"hmac_key,omitempty" secret:"true"` // The HMAC key for external account binding, in base64url. If omitted, the stored key is kept.
}

// IssuerDNSInput is the writable form of [IssuerDNS].
type IssuerDNSInput struct {
	Zone      string `json:"zone,omitempty"`
	Provider  string `json:"provider,omitempty"`
	Server    string `json:"server,omitempty"`
	Key       string `json:"key,omitempty"`
	Algorithm string `json:"algorithm,omitempty"`
	Webhook   string `json:"webhook,omitempty"`
	// The TSIG secret in base64, the provider's API token, or the webhook's bearer token. If omitted, the stored secret is
	// kept. Changing the webhook or provider requires sending the secret again.
	Secret   string `json:"secret,omitempty" secret:"true"`
	Resolver string `json:"resolver,omitempty"`
	Wait     string `json:"wait,omitempty"`
}
