package api

import "time"

// Certificate is a certificate that the proxies present to clients or backends. Its private key is never shown.
type Certificate struct {
	ID string `json:"id" ref:"ObjectID"`
	// The leaf certificate followed by its chain, as PEM.
	Certificate string `json:"certificate"`
	// Additional names that the certificate is served for.
	Hosts []string `json:"hosts"`
	// Whether the certificate is served only for hosts, instead of also for the names that it contains. For those hosts,
	// it takes precedence over other certificates.
	HostsOnly bool `json:"hosts_only,omitempty"`
	// The IDs of the only listeners that present the certificate. Empty means all ports.
	Listeners []string `json:"listeners,omitempty"`
	// Whether those listeners also present the certificate for the names that have no other.
	Fallback bool `json:"fallback,omitempty"`
	// All names that the certificate is served for.
	Names  []string `json:"names"`
	Issuer string   `json:"issuer"`
	// The serial number, in hexadecimal.
	Serial    string     `json:"serial"`
	NotBefore *time.Time `json:"not_before"`
	NotAfter  *time.Time `json:"not_after"`
	// Whether the certificate has expired, according to the responding node's clock.
	Expired bool `json:"expired"`

	// The IDs of the issuers to request the certificate from, in order of preference. Empty for an uploaded certificate.
	Issuers []string `json:"issuers"`
	// The type of key to request from the issuers: ecdsa (P-256, the default) or rsa (2048 bits).
	KeyType string `json:"key_type" enum:",ecdsa,rsa"`
	// Whether the certificate was created automatically for a route or frontend host name. Such a certificate is
	// deleted some time after the host name is removed.
	Automatic bool `json:"automatic"`
	// The ID of the issuer that issued the current certificate, if any.
	IssuedBy string `json:"issued_by"`
	// The certificate's status. Pending means that it has not been issued yet with the current names, issuers and key
	// type. Failing means that the last attempt to issue it failed; the current certificate stays in use.
	Status string `json:"status" enum:"pending,valid,failing,expired"`
	// The progress of the current ACME order, if any.
	Progress string `json:"progress"`
	// When the next renewal will be attempted.
	NextRenewal *time.Time `json:"next_renewal"`
	// Why the last attempt failed, with a suggested fix. Empty after a success.
	LastError string `json:"last_error"`
	// The records that your DNS provider must have if an issuer uses dns.zone, in zone file format: a CNAME for each
	// domain, and the zone's delegation.
	DNSRecords []string `json:"dns_records,omitempty"`

	// The ID of the source that owns the object. Empty if the object belongs to the operator.
	Owner string `json:"owner"`

	CreateIndex uint64 `json:"create_index"`
	ModifyIndex uint64 `json:"modify_index"`
}

// The values of [Certificate.Status].
const (
	CertificatePending = "pending" // no certificate with these settings has been issued yet
	CertificateValid   = "valid"
	CertificateFailing = "failing" // the last attempt failed; the current certificate stays in use
	CertificateExpired = "expired" // the certificate has expired and will not be renewed
)

// CertificateInput is the writable form of [Certificate]. It needs either certificate and private_key, or names and
// issuers.
type CertificateInput struct {
	// A short name that other objects and commands use for the certificate.
	ID          string   `json:"id,omitempty" ref:"-"`
	Certificate string   `json:"certificate,omitempty"`
	PrivateKey  string   `json:"private_key,omitempty"` // The private key as PEM, without a passphrase. A PUT that omits it keeps the stored key.
	Hosts       []string `json:"hosts,omitempty"`
	HostsOnly   bool     `json:"hosts_only,omitempty"`
	Listeners   []string `json:"listeners,omitempty"`
	Fallback    bool     `json:"fallback,omitempty"`

	Names   []string `json:"names,omitempty"` // The names to request from the issuers: DNS names, or *.domain with dns-01.
	Issuers []string `json:"issuers,omitempty"`
	KeyType string   `json:"key_type,omitempty"`
}
