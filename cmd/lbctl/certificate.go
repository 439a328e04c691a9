package main

import (
	"context"
	"fmt"
	"net/http"
	"reflect"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

func certificateResource() *resource {
	return &resource{
		name: "certificate", path: "certificates", args: "ID", needs: []string{"id"}, input: reflect.TypeFor[api.CertificateInput](),
		fields: []field{
			{flag: "cert-file", path: "certificate", typ: fileField, usage: "PEM file with the certificate and its chain"},
			{flag: "key-file", path: "private_key", typ: fileField, usage: "PEM file with the private key; the key is stored encrypted with the cluster key and never shown"},
			{flag: "names", path: "names", typ: listField, usage: "host names to order a certificate for, instead of uploading files: www.example.com,example.com"},
			{flag: "issuer", path: "issuers", typ: listField, usage: "issuer to obtain the certificate from; repeat to add fallbacks, which are tried in order"},
			{flag: "key-type", path: "key_type", usage: "key type for the ordered certificate: ecdsa or rsa (default ecdsa)"},
			{flag: "host", path: "hosts", typ: listField, usage: "additional host name or *.suffix to serve the certificate for; repeatable, replaces the whole list"},
			{flag: "hosts-only", path: "hosts_only", typ: toggleField, usage: "serve the certificate only for the names in --host, and prefer it for those names"},
			{flag: "listener", path: "listeners", typ: listField, usage: "id of a listener to serve the certificate on (default: every port); replaces the whole list"},
			{flag: "as-fallback", path: "fallback", typ: toggleField, usage: "also serve the certificate on the listeners in --listener for the names that have no other"},
		},
		settle: awaitCertificate, until: "wait until the certificate is issued",
		place:    placeID,
		created:  textOf(printDNSRecords),
		describe: textOf(describeCertificate),
		table:    tableOf(certificateColumns),
	}
}

func certificateColumns(a *app) []column[api.Certificate] {
	return []column[api.Certificate]{
		{head: "ID", cell: func(c api.Certificate) string { return c.ID }},
		{head: "NAMES", cell: func(c api.Certificate) string { return strings.Join(c.Names, ",") }},
		{head: "EXPIRES", cell: func(c api.Certificate) string { return a.certificateEnd(c) }},
		{head: "ISSUER", cell: func(c api.Certificate) string { return c.Issuer }},
		{head: "STATUS", cell: func(c api.Certificate) string { return c.Status }},
		{head: "SERIAL", cell: func(c api.Certificate) string { return c.Serial }, wide: true},
		{head: "MODIFIED-AT", cell: func(c api.Certificate) string { return strconv.FormatUint(c.ModifyIndex, 10) }, wide: true},
	}
}

// expiryWarning is how long before expiry lbctl starts to show a certificate's remaining lifetime.
const expiryWarning = 14 * 24 * time.Hour

func (a *app) certificateEnd(c api.Certificate) string {
	if c.NotAfter == nil {
		return ""
	}
	s := c.NotAfter.Format(time.RFC3339)
	switch left := c.NotAfter.Sub(a.now()); {
	case left <= 0:
		s += " EXPIRED"
	case left < expiryWarning:
		s += fmt.Sprintf(" (in %s)", short(left))
	}
	return s
}

func describeCertificate(a *app, c api.Certificate) {
	next := ""
	if c.NextRenewal != nil {
		next = c.NextRenewal.Format(time.RFC3339)
	}
	printFacts(a.stdout, []fact{
		{"Certificate", c.ID},
		{"Names", strings.Join(c.Names, ", ")},
		{"Status", c.Status},
		{"In progress", c.Progress},
		{"Expires", a.certificateEnd(c)},
		{"Issued by", c.IssuedBy},
		{"Issuers", strings.Join(c.Issuers, ", ")},
		{"Key type", c.KeyType},
		{"Next order", next},
		{"Last error", c.LastError},
		{"Issuer", c.Issuer},
		{"Serial", c.Serial},
		{"Owner", sourceText(c.Owner)},
		{"Modified at", fmt.Sprint(c.ModifyIndex)},
	})
	printDNSRecords(a, c)
}

func printDNSRecords(a *app, c api.Certificate) {
	if len(c.DNSRecords) > 0 {
		fmt.Fprintln(a.stdout, "\nThe certificate needs these records at your DNS provider:")
	}
	for _, line := range c.DNSRecords {
		fmt.Fprintln(a.stdout, sanitize(line))
	}
}

func (a *app) renewCmd() *cobra.Command {
	cmd := &cobra.Command{Use: "renew", Short: "Renew a certificate", Args: cobra.ArbitraryArgs, RunE: requireSubcommand}
	n := certificateResource()
	sub := n.command("Order a new certificate now, for example after its key was compromised", "ID")
	sub.Args, sub.ValidArgsFunction = wantArgs(1, 1, "ID"), a.completeIDs(n)
	n.settleFlag(sub)
	sub.RunE = func(cmd *cobra.Command, args []string) error {
		resp, err := a.do(cmd.Context(), client.Request{Method: http.MethodPost, Path: client.Path(n.path, args[0], "renew")})
		if err == nil {
			err = a.result(n, resp.Body, "requested a new certificate: "+a.nameOf(args[0]))
		}
		return a.waitIfRequested(cmd, n, args[0], err)
	}
	cmd.AddCommand(sub)
	return cmd
}

// awaitCertificate waits until the certificate is issued or the order fails.
func awaitCertificate(ctx context.Context, a *app, id string) error {
	last, began := map[string]string{}, a.now()
	defer a.progress(nil, nil, 0)
	for {
		resp, err := a.get(ctx, client.Path("certificates", id), nil)
		if err != nil && ctx.Err() == nil && !a.temporary(err) {
			return err
		}
		if err == nil {
			c, err := client.Decode[api.Certificate](resp)
			switch {
			case err != nil:
				return err
			case c.Progress != "":
			case c.Status == api.CertificateFailing:
				return &hintedError{fmt.Errorf("certificate %s: %s", id, c.LastError), "the order is retried automatically; see `lbctl show certificate " + id + "`"}
			case c.Status != api.CertificatePending:
				a.progress(nil, nil, 0)
				if a.output == "" {
					fmt.Fprintf(a.stdout, "certificate %s is %s until %s\n", id, c.Status, a.certificateEnd(c))
				}
				return nil
			}
			last[id] = firstOf(c.Progress, "waiting for the leader")
		}
		a.progress([]target{{id: id}}, last, a.now().Sub(began))
		if !sleep(ctx, a.pollPause) {
			a.progress(nil, nil, 0)
			a.notef("certificate %s has not been issued yet: %s; the order is still in progress, and `lbctl show certificate %s` shows its status", id, sanitize(firstOf(last[id], "no node responded")), id)
			return errIncomplete
		}
	}
}
