package httpapi

import (
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// checkWebhooks rejects operations that would send an issuer's stored dns.secret to another URL. Otherwise an operator
// could read the secret by pointing the webhook at a server of their own.
func (c *call) checkWebhooks(ops []state.Op, pointers []string) error {
	var v *state.View
	replaced := map[string]bool{} // issuers whose stored secret an earlier operation has replaced or removed
	for i, op := range ops {
		if op.Kind != state.KindIssuer || replaced[op.ID] {
			continue
		}
		given, ok := givenSpec(op).(*state.IssuerSpec)
		replaced[op.ID] = op.Verb == state.VerbDelete || ok && (given.DNS.Secret != "" || removesDNSSecret(op))
		if !ok || replaced[op.ID] || given.DNS.Webhook == "" {
			continue
		}
		if v == nil {
			v = c.latestView()
		}
		old, ok := v.Issuer(op.ID)
		if !ok || old.DNS.Secret == "" || destination(old.DNS.Webhook) == destination(given.DNS.Webhook) {
			continue
		}
		if op.Verb == state.VerbPatch || old.DNS.Webhook != "" { // a PUT that switches from TSIG to a webhook does not reuse the secret
			return strictjson.Errors{{
				Pointer: pointers[i] + "/dns/secret",
				Message: "the stored secret cannot be reused for a different webhook; supply the secret again, or remove it by setting it to null in a PATCH",
			}}
		}
	}
	return nil
}

// removesDNSSecret reports whether a patch of an issuer empties dns.secret.
func removesDNSSecret(op state.Op) bool {
	fields := flatten(op.Value)
	_, secret := fields["/dns/secret"]
	_, all := fields["/dns"] // the key "/dns" is present only if the patch sets the whole dns object to null
	return op.Verb == state.VerbPatch && (secret || all)
}
