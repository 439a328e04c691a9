package httpapi

import (
	"encoding/json"
	"regexp"
	"strings"

	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// hiddenUserinfo replaces the user name and password of a URL in responses. Tokens are often passed as the user name.
const hiddenUserinfo = "xxxxx"

var userinfoPattern = regexp.MustCompile(`://[^/?#\s"]+@`)

// hideUserinfo returns a text with the credentials of every URL in it hidden.
func hideUserinfo(text string) string {
	return userinfoPattern.ReplaceAllLiteralString(text, "://"+hiddenUserinfo+"@")
}

// destination returns a webhook's URL without its credentials. The path counts, because one host may serve many accounts.
func destination(webhook string) string {
	before, _, after := state.CutUserinfo(strings.TrimSpace(webhook))
	return strings.TrimRight(before+strings.TrimPrefix(after, "@"), "/")
}

// restoreUserinfo puts the stored credentials back into an issuer whose webhook is written the way responses show it.
func (c *call) restoreUserinfo(id, webhook string, issuer json.RawMessage) (json.RawMessage, strictjson.Errors) {
	before, userinfo, after := state.CutUserinfo(webhook)
	if userinfo != hiddenUserinfo {
		return issuer, nil
	}
	if old, ok := c.latest().Issuer(id); ok && destination(old.DNS.Webhook) == destination(webhook) {
		if _, stored, _ := state.CutUserinfo(old.DNS.Webhook); stored != "" {
			return setText(issuer, []string{"dns", "webhook"}, before+stored+after), nil
		}
	}
	return issuer, strictjson.Errors{{
		Pointer: "/dns/webhook", Message: "no credentials are stored for this URL; replace " + hiddenUserinfo + " with the user name and password",
	}}
}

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
			v = c.latest()
		}
		old, ok := v.Issuer(op.ID)
		if !ok || old.DNS.Secret == "" || destination(old.DNS.Webhook) == destination(given.DNS.Webhook) {
			continue
		}
		if op.Verb == state.VerbPatch || old.DNS.Webhook != "" { // a replacement does not inherit a TSIG secret
			return strictjson.Errors{{
				Pointer: pointers[i] + "/dns/secret",
				Message: "the stored secret is not sent to a different webhook; supply the secret again, or remove it by setting it to null in a PATCH",
			}}
		}
	}
	return nil
}

// removesDNSSecret reports whether a patch of an issuer empties dns.secret.
func removesDNSSecret(op state.Op) bool {
	fields := flat(op.Value)
	_, secret := fields["/dns/secret"]
	_, all := fields["/dns"] // a leaf only if it is null
	return op.Verb == state.VerbPatch && (secret || all)
}
