package state

import (
	"bytes"
	"encoding/json"
	"strings"
)

// This file has the checks that [Command.Recheck] selects. Package change also runs them ahead of Raft.

// recheck rejects a transaction that a concurrent change has made invalid since its writer checked it.
func (a *applier) recheck(before *View, ops []Op) *Refusal {
	at, errs := before.IssuerErrors(ops)
	after := a.t.commit()
	for i := 0; i < len(ops) && len(errs) == 0; i++ {
		if SetsFallback(ops[i]) {
			at, errs = i, after.FallbackErrors(ops[i].ID)
		}
	}
	if len(errs) == 0 {
		return nil
	}
	spec := NewSpec(ops[at].Kind)
	spec.SetID(ops[at].ID)
	refusal := (&checks{errs: errs}).refusal(spec)
	refusal.Op = at
	return refusal
}

// SetsFallback reports whether op sets a pool's fallback.
func SetsFallback(op Op) bool {
	var named struct{ Fallback string }
	return op.Kind == KindPool && bytes.Contains(op.Value, []byte(`"fallback"`)) && json.Unmarshal(op.Value, &named) == nil && named.Fallback != ""
}

// FallbackErrors returns an error if a pool's fallback pools form a cycle or too long a chain.
func (v *View) FallbackErrors(pool string) []FieldError {
	var c checks
	pools, loops := v.Fallbacks(pool)
	if loops {
		c.add("/fallback", "creates a cycle of fallback pools: %s", ChainText(pools))
	} else if len(pools) > MaxFallbacks {
		if last, ok := v.Pool(pools[len(pools)-1]); ok && last.Fallback != "" {
			c.add("/fallback", "creates a chain of more than %d fallback pools: %s", MaxFallbacks, ChainText(pools))
		}
	}
	return c.errs
}

// SetsKeyOrWebhook reports whether op sets an issuer's account key, webhook or DNS provider.
func SetsKeyOrWebhook(op Op) bool {
	if op.Kind != KindIssuer {
		return false
	}
	given, ok := GivenSpec(op).(*IssuerSpec)
	return ok && (given.AccountKey != "" || given.DNS.Webhook != "" || given.DNS.Provider != "")
}

// IssuerErrors returns the index and the error of the first operation that would replace the key, and with it the root
// certificate, of a local CA in v, or send a stored dns.secret to another URL. An operator could otherwise read the
// secret by pointing the webhook at a server of their own.
func (v *View) IssuerErrors(ops []Op) (int, []FieldError) {
	replaced := map[string]bool{} // issuers whose stored secret an operation has replaced or removed
	for i, op := range ops {
		old, exists := v.Get(op.Kind, op.ID).(*Issuer)
		if !exists {
			continue
		}
		given, ok := GivenSpec(op).(*IssuerSpec)
		replaced[op.ID] = replaced[op.ID] || op.Verb == VerbDelete || ok && (given.DNS.Secret != "" || removesDNSSecret(op))
		switch {
		case !ok:
		case holdsRoot(old) && given.AccountKey != "" && given.AccountKey != old.AccountKey:
			return i, []FieldError{{"/account_key", "cannot be changed for a local CA, because clients trust its root certificate; add another issuer instead"}}
		case op.Verb == VerbPatch && !replaced[op.ID] && old.DNS.Secret != "" && given.DNS.Provider != "" && given.DNS.Provider != old.DNS.Provider:
			return i, []FieldError{{"/dns/secret", "the stored secret cannot be reused for a DNS provider; supply the provider's API token"}}
		case replaced[op.ID], given.DNS.Webhook == "", old.DNS.Secret == "", WithoutCredentials(old.DNS.Webhook) == WithoutCredentials(given.DNS.Webhook):
		case op.Verb == VerbPatch || old.DNS.Webhook != "": // a PUT that switches from TSIG to a webhook does not reuse the secret
			return i, []FieldError{{"/dns/secret", "the stored secret cannot be reused for a different webhook; supply the secret again, or remove it by setting it to null in a PATCH"}}
		}
	}
	return 0, nil
}

// GivenSpec returns the fields that an operation sets, without defaults or stored values. It returns nil for a
// deletion, and for a value that Apply will reject as malformed.
func GivenSpec(op Op) Spec {
	spec := NewSpec(op.Kind)
	if op.Verb == VerbDelete || spec == nil || json.Unmarshal(op.Value, spec) != nil {
		return nil
	}
	return spec
}

// removesDNSSecret reports whether a patch of an issuer empties dns.secret.
func removesDNSSecret(op Op) bool {
	var patch, dns map[string]json.RawMessage
	if op.Verb != VerbPatch || json.Unmarshal(op.Value, &patch) != nil || json.Unmarshal(patch["dns"], &dns) != nil {
		return false
	}
	return dns == nil || dns["secret"] != nil // dns is nil if the patch sets the whole object to null
}

// WithoutCredentials returns a URL without its credentials, for comparing URLs. It keeps the path, because one host may serve
// many accounts.
func WithoutCredentials(url string) string {
	before, _, after := CutUserinfo(strings.TrimSpace(url))
	return strings.TrimRight(before+strings.TrimPrefix(after, "@"), "/")
}
