package main

import (
	"reflect"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/api"
)

func networkResource() *resource {
	return &resource{
		name: "network", path: "networks", args: "ID", needs: []string{"id"}, input: reflect.TypeFor[api.NetworkInput](),
		fields: []field{
			{flag: "addresses", path: "addresses", typ: listField, usage: "IP addresses and networks, such as 192.0.2.7,10.0.0.0/8; replaces the whole list"},
			{flag: "addresses-file", path: "addresses", typ: linesField, usage: "file with one entry per line, or - for standard input; # and ; start comments"},
			{flag: "add", path: "add", typ: listField, usage: "IP addresses and networks to add to the list", only: "set"},
			{flag: "remove", path: "remove", typ: listField, usage: "IP addresses and networks to remove from the list", only: "set"},
			{flag: "description", path: "description", usage: "one-line description"},
		},
		filters:  []field{{flag: "address", path: "address", usage: "show only networks that contain this address"}},
		place:    placeID,
		describe: textOf(describeNetwork),
		table:    tableOf(networkColumns),
	}
}

func networkColumns(*app) []column[api.Network] {
	return []column[api.Network]{
		{head: "ID", cell: func(n api.Network) string { return n.ID }},
		{head: "ADDRESSES", cell: func(n api.Network) string { return strconv.Itoa(len(n.Addresses)) }},
		{head: "DESCRIPTION", cell: func(n api.Network) string { return n.Description }},
		{head: "MODIFIED-AT", cell: func(n api.Network) string { return strconv.FormatUint(n.ModifyIndex, 10) }, wide: true},
	}
}

func describeNetwork(a *app, n api.Network) {
	printFacts(a.stdout, []fact{
		{"Network", n.ID},
		{"Description", n.Description},
		{"Addresses", strings.Join(n.Addresses, " ")},
		{"Owner", sourceText(n.Owner)},
		{"Modified at", strconv.FormatUint(n.ModifyIndex, 10)},
	})
}
