package api

import "time"

// Certificate is a certificate that the proxies present to clients or backends. Its private key is never shown.
type Certificate struct {
	ID string `json:"id" ref:"ObjectID"`
	// PEM: the leaf, followed by the chain.
	Certificate string `json:"certificate"`
	// Additional names that the certificate is served for.
	Hosts []string `json:"hosts"`
	// All names that the certificate is served for.
	Names  []string `json:"names"`
	Issuer string   `json:"issuer"`
	// In hexadecimal.
	Serial    string     `json:"serial"`
	NotBefore *time.Time `json:"not_before"`
	NotAfter  *time.Time `json:"not_after"`
	// According to the responding node's clock.
	Expired bool `json:"expired"`

	// The IDs of the issuers to ask, in order. Empty if an operator uploads the certificate.
	Issuers []string `json:"issuers"`
	// Whether an issuer with hosts created it for a route or frontend. It is deleted some time after that host is removed.
	Automatic bool `json:"automatic"`
	// The ID of the issuer that issued it, if any.
	IssuedBy string `json:"issued_by"`
	// Pending means that no certificate with these names was issued yet. Failing means that the last attempt failed; the
	// current certificate stays in use.
	Status string `json:"status" enum:"pending,valid,failing,expired"`
	// The progress of the running order, if any.
	Progress string `json:"progress"`
	// When the issuers are asked again.
	NextRenewal *time.Time `json:"next_renewal"`
	// The CA's error for the last attempt, with the fix. Empty after a success.
	LastError string `json:"last_error"`

	CreateIndex uint64 `json:"create_index"`
	ModifyIndex uint64 `json:"modify_index"`
}

// What Certificate.Status says.
const (
	CertificatePending = "pending" // the issuers have given none with these names yet
	CertificateValid   = "valid"
	CertificateFailing = "failing" // the last try failed; what there is stays in force
	CertificateExpired = "expired" // and no issuer renews it
)

// CertificateInput is the writable form of [Certificate]. It needs either certificate and private_key, or names and
// issuers.
type CertificateInput struct {
	// A short name that other objects and commands use for the certificate.
	ID          string   `json:"id,omitempty" ref:"-"`
	Certificate string   `json:"certificate,omitempty"`
	PrivateKey  string   `json:"private_key,omitempty"` // PEM, without a passphrase. A PUT that omits it keeps the stored key.
	Hosts       []string `json:"hosts,omitempty"`

	Names   []string `json:"names,omitempty"` // The names to request from the issuers: DNS names, or *.domain with dns-01.
	Issuers []string `json:"issuers,omitempty"`
}
