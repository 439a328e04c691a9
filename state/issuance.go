package state

import (
	"slices"
	"time"
)

// maxRefusals is the number of failed ACME orders that are remembered per certificate.
const maxRefusals = 16

// Issuance is the status of obtaining a certificate through ACME. Its changes do not update modify_index and are not
// recorded in the history.
type Issuance struct {
	Epoch uint64 `json:"epoch"` // log index of the last status change
	Pair  uint64 `json:"pair"`  // log index at which the current certificate and key were stored
	IssuanceState
}

// IssuanceState is the part of an [Issuance] that the leader reports.
type IssuanceState struct {
	Due    time.Time `json:"due,omitzero"`     // time of the next order; zero if the leader has not scheduled it yet
	Issuer string    `json:"issuer,omitempty"` // issuer of the current certificate, if any
	// Tries counts the consecutive attempts in which every issuer failed. Error holds the CA's message and a suggested
	// fix.
	Tries int    `json:"tries,omitempty"`
	Error string `json:"error,omitempty"`
	// Refusals lists recent failed orders, so that the leader can respect the CA's rate limits.
	Refusals []Refused `json:"refusals,omitempty"`
	Order    *Order    `json:"order,omitempty"` // the order in progress, or nil
}

// Refused records a failed order from an issuer.
type Refused struct {
	Issuer string    `json:"issuer"`
	At     time.Time `json:"at"`
	Until  time.Time `json:"until,omitzero"` // the CA asked not to retry before this time
}

// Order is an ACME order in progress. It is replicated so that a new leader can resume it.
type Order struct {
	Issuer     string       `json:"issuer"`
	URL        string       `json:"url"`
	PrivateKey string       `json:"private_key"` // key for the new certificate, encrypted with the cluster key
	Step       string       `json:"step"`        // human-readable progress
	Challenge  Challenge    `json:"challenge,omitempty"`
	Tokens     []OrderToken `json:"tokens,omitempty"` // challenge responses to publish on the nodes or in DNS
}

// OrderToken is the ACME challenge response for one name.
type OrderToken struct {
	Name   string `json:"name"` // without any "*." prefix
	Token  string `json:"token"`
	Answer string `json:"answer"` // the ACME key authorization
}

// IssuanceChange replaces a certificate's issuance status, provided that its epoch still equals Was.
type IssuanceChange struct {
	ID  string `json:"id"`
	Was uint64 `json:"was"` // the Issuance.Epoch that the certificate must still have for the change to apply
	IssuanceState
	// Certificate and PrivateKey hold a newly issued certificate and its encrypted key. If they are empty, the current
	// pair is kept.
	Certificate string    `json:"certificate,omitempty"`
	PrivateKey  string    `json:"private_key,omitempty"`
	Until       time.Time `json:"until,omitzero"`
}

// AccountChange sets the ACME account key of an issuer that does not have one yet.
type AccountChange struct {
	ID  string `json:"id"`
	Key string `json:"key"` // encrypted with the cluster key
}

// initIssuance sets the issuance status of an ACME certificate. The last argument is the certificate being replaced, or
// nil.
func (c *Certificate) initIssuance(index uint64, was *Certificate) {
	c.Issuance = &Issuance{Epoch: index, Pair: index}
	if was == nil || was.Issuance == nil {
		return
	}
	c.Automatic = c.Automatic && slices.Equal(c.Names, was.Names)
	same := slices.Equal(c.Names, was.Names) && slices.Equal(c.Issuers, was.Issuers) && c.KeyType == was.KeyType
	if same && was.Until.After(c.Until) { // keep the newer certificate after an undo or a restore
		c.CertificateSpec.Certificate, c.PrivateKey, c.Until = was.CertificateSpec.Certificate, was.PrivateKey, was.Until
	}
	pair := c.CertificateSpec.Certificate == was.CertificateSpec.Certificate
	switch {
	case same && pair:
		c.Issuance = was.Issuance
	default: // keep the list of failed orders, because the CA's rate limits still apply
		c.Issuance.Refusals = was.Issuance.Refusals
		if pair {
			c.Issuance.Pair, c.Issuance.Issuer = was.Issuance.Pair, was.Issuance.Issuer
		}
	}
}

// applyIssuanceChanges applies the leader's updates to the issuance status of certificates.
func (a *applier) applyIssuanceChanges(changes []IssuanceChange) {
	for _, ch := range changes {
		c, ok := a.t.get(KindCertificate, ch.ID).(*Certificate)
		if !ok || c.Issuance == nil || c.Issuance.Epoch != ch.Was {
			continue
		}
		next := *c
		next.Issuance = &Issuance{Epoch: a.index, Pair: c.Issuance.Pair, IssuanceState: ch.IssuanceState}
		if r := next.Issuance.Refusals; len(r) > maxRefusals {
			next.Issuance.Refusals = r[len(r)-maxRefusals:]
		}
		if ch.Certificate != "" && ch.PrivateKey != "" {
			next.CertificateSpec.Certificate, next.PrivateKey, next.Until = ch.Certificate, ch.PrivateKey, ch.Until
			next.Issuance.Pair = a.index
			a.config = true // a new certificate is a configuration change, because backend connections may use it
		}
		a.state = true
		a.t.put(&next)
	}
}

// applyAccountChanges stores newly generated ACME account keys.
func (a *applier) applyAccountChanges(changes []AccountChange) {
	for _, ch := range changes {
		i, ok := a.t.get(KindIssuer, ch.ID).(*Issuer)
		if !ok || i.AccountKey != "" || !sealedText(ch.Key) {
			continue
		}
		next := *i
		next.AccountKey = ch.Key
		a.config = true // count this as a configuration change, because the key may need re-encryption
		a.t.put(&next)
	}
}

// Failing reports whether every issuer failed in the last attempt.
func (i *Issuance) Failing() bool { return i.Tries > 0 }
