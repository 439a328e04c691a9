package main

import (
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/api"
)

func zoneResource() *resource {
	return &resource{
		name: "zone", path: "zones", args: "NAME", needs: []string{"id"}, input: reflect.TypeFor[api.ZoneInput](),
		fields: []field{
			{flag: "ttl", path: "ttl", usage: "TTL of the address records (default 5s)"},
			{flag: "point", path: "point", usage: "what the name resolves to: nodes or vips (default nodes)"},
			{flag: "answers", path: "answers", typ: numberField, usage: "maximum number of addresses per response (default 8)"},
			{flag: "update-server", path: "update.server", usage: "external name server that receives the addresses through signed updates (RFC 2136)"},
			{flag: "update-key", path: "update.key", usage: "name of the TSIG key that signs the updates"},
			{flag: "update-algorithm", path: "update.algorithm", usage: "TSIG algorithm (default hmac-sha256)"},
			{flag: "update-secret-file", path: "update.secret", typ: fileField, usage: "file with the TSIG secret in base64; the secret is stored encrypted with the cluster key and never shown"},
		},
		place:    placeID,
		describe: textOf(describeZone),
		table:    tableOf(zoneColumns),
	}
}

func zoneColumns(*app) []column[api.Zone] {
	return []column[api.Zone]{
		{head: "NAME", cell: func(z api.Zone) string { return z.ID }},
		{head: "POINT", cell: func(z api.Zone) string { return z.Point }},
		{head: "TTL", cell: func(z api.Zone) string { return z.TTL }},
		{head: "ADDRESSES", cell: func(z api.Zone) string { return strings.Join(z.Addresses, " ") }},
		{head: "UPDATES", cell: func(z api.Zone) string { return z.Update.Server }, wide: true},
		{head: "MODIFIED-AT", cell: func(z api.Zone) string { return strconv.FormatUint(z.ModifyIndex, 10) }, wide: true},
	}
}

func describeZone(a *app, z api.Zone) {
	printFacts(a.stdout, []fact{
		{"Name", z.ID},
		{"Points to", z.Point},
		{"Current addresses", strings.Join(z.Addresses, " ")},
		{"TTL", z.TTL},
		{"Addresses per response", "at most " + strconv.Itoa(z.Answers)},
		{"Update server", z.Update.Server},
		{"Signed with", strings.TrimSpace(z.Update.Key + " " + z.Update.Algorithm)},
		{"Modified at", strconv.FormatUint(z.ModifyIndex, 10)},
	})
	if len(z.Delegation) > 0 {
		fmt.Fprintln(a.stdout, "\nAdd these records to the parent zone to delegate the name to the nodes:")
		for _, line := range z.Delegation {
			fmt.Fprintln(a.stdout, sanitize(line)) // not indented, because leading space is significant in zone files
		}
	}
}
