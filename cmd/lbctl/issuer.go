package main

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

func issuerResource() *resource {
	return &resource{
		name: "issuer", path: "issuers", args: "ID", needs: []string{"id"}, input: reflect.TypeFor[api.IssuerInput](),
		fields: []field{
			{flag: "directory", path: "directory", usage: "https URL of an ACME directory, or one of letsencrypt, letsencrypt-staging, zerossl and google; use local to create a CA in the cluster"},
			{flag: "email", path: "email", usage: "contact email address for the CA"},
			{flag: "ca-file", path: "ca", typ: fileField, usage: "PEM file with the CAs used to verify the ACME server (default: the system's CAs)"},
			{flag: "profile", path: "profile", usage: "certificate profile, as named by the CA"},
			{flag: "challenge", path: "challenge", usage: "ACME challenge type: http-01, tls-alpn-01 or dns-01 (default http-01, or dns-01 if DNS is configured)"},
			{flag: "eab-kid", path: "eab.kid", usage: "key id for external account binding (EAB)"},
			{flag: "eab-hmac-key-file", path: "eab.hmac_key", typ: fileField, usage: "file with the EAB key in base64url; the key is stored encrypted with the cluster key and never shown"},
			{flag: "dns-zone", path: "dns.zone", usage: "zone of the cluster in which the nodes serve the dns-01 records; each domain needs one CNAME"},
			{flag: "dns-provider", path: "dns.provider", usage: "DNS provider whose API creates the dns-01 records: cloudflare"},
			{flag: "dns-server", path: "dns.server", usage: "name server that accepts signed updates (RFC 2136), for dns-01"},
			{flag: "dns-key", path: "dns.key", usage: "name of the TSIG key that signs the updates"},
			{flag: "dns-algorithm", path: "dns.algorithm", usage: "TSIG algorithm (default hmac-sha256)"},
			{flag: "dns-secret-file", path: "dns.secret", typ: fileField, usage: "file with the TSIG secret in base64, the provider's API token, or the webhook's bearer token; the secret is stored encrypted and never shown"},
			{flag: "dns-webhook", path: "dns.webhook", usage: "URL of a webhook that creates the DNS records, instead of --dns-server"},
			{flag: "dns-resolver", path: "dns.resolver", usage: "DNS resolver used to look up the zone's name servers (default: the leader's system resolver)"},
			{flag: "dns-wait", path: "dns.wait", usage: "maximum time to wait for the records to reach all name servers (default 1m)"},
			{flag: "hosts", path: "hosts", typ: toggleField, usage: "also order certificates for route and frontend hosts that do not have one"},
			{flag: "account-key-file", path: "account_key", typ: fileField, usage: "PEM file with the key of an existing ACME account (default: the cluster generates one)"},
		},
		place:    placeID,
		describe: textOf(describeIssuer),
		table:    tableOf(issuerColumns),
	}
}

func issuerColumns(*app) []column[api.Issuer] {
	return []column[api.Issuer]{
		{head: "ID", cell: func(i api.Issuer) string { return i.ID }},
		{head: "DIRECTORY", cell: func(i api.Issuer) string { return i.Directory }},
		{head: "CHALLENGE", cell: func(i api.Issuer) string { return challengeText(i) }},
		{head: "EMAIL", cell: func(i api.Issuer) string { return i.Email }},
		{head: "MODIFIED-AT", cell: func(i api.Issuer) string { return strconv.FormatUint(i.ModifyIndex, 10) }, wide: true},
	}
}

// challengeText returns the issuer's ACME challenge type. A local CA uses no challenge.
func challengeText(i api.Issuer) string {
	if i.Directory == "local" {
		return "none"
	}
	return i.Challenge
}

func describeIssuer(a *app, i api.Issuer) {
	wait := i.DNS.Wait
	if wait == "0s" {
		wait = ""
	}
	printFacts(a.stdout, []fact{
		{"Issuer", i.ID},
		{"Directory", i.Directory},
		{"E-mail", i.Email},
		{"Profile", i.Profile},
		{"Challenge", challengeText(i)},
		{"Hosts of routes and frontends", yesNo(i.Hosts)},
		{"EAB key id", i.EAB.KeyID},
		{"DNS zone", i.DNS.Zone},
		{"DNS provider", i.DNS.Provider},
		{"DNS updates", strings.TrimSpace(firstOf(i.DNS.Webhook, i.DNS.Server) + " " + i.DNS.Key)},
		{"DNS resolver", i.DNS.Resolver},
		{"DNS wait", wait},
		{"Modified at", strconv.FormatUint(i.ModifyIndex, 10)},
	})
}

func (a *app) showRootCmd() *cobra.Command {
	return &cobra.Command{
		Use: "root [ISSUER]", Short: "Print the root certificate of a local CA (default issuer: local)",
		Args: wantArgs(0, 1, "ISSUER"), ValidArgsFunction: a.completeIDs(issuerResource()),
		RunE: func(cmd *cobra.Command, args []string) error {
			resp, err := a.get(cmd.Context(), client.Path("issuers", firstOf(append(args, "local")...), "root"), nil)
			if err != nil {
				return err
			}
			if a.wantsDocument() {
				return a.emitDocument(resp.Body)
			}
			root, err := client.Decode[api.IssuerRoot](resp)
			for line := range strings.Lines(root.Certificate) {
				fmt.Fprintln(a.stdout, sanitize(strings.TrimSpace(line)))
			}
			return err
		},
	}
}
