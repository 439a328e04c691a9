package main

import (
	"net/http"
	"reflect"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

func notifierResource() *resource {
	return &resource{
		name: "notifier", path: "notifiers", args: "ID", needs: []string{"id"}, input: reflect.TypeFor[api.NotifierInput](),
		fields: []field{
			{flag: "url", path: "url", usage: "URL of a Slack-compatible webhook, or a mail server as smtp://USER:PASSWORD@HOST:PORT or smtps://; it is stored encrypted and never shown"},
			{flag: "url-file", path: "url", typ: fileField, usage: "file with the URL, which keeps it out of the shell's history"},
			{flag: "to", path: "to", typ: listField, usage: "recipients of email"},
			{flag: "from", path: "from", usage: "sender of email (default: the URL's user name if it is an address, or the first recipient)"},
			{flag: "level", path: "level", usage: "lowest level to send: note, warning or critical (default note)"},
		},
		place:    placeID,
		describe: textOf(describeNotifier),
		table:    tableOf(notifierColumns),
	}
}

func notifierColumns(*app) []column[api.Notifier] {
	return []column[api.Notifier]{
		{head: "ID", cell: func(n api.Notifier) string { return n.ID }},
		{head: "SENDS-TO", cell: func(n api.Notifier) string { return firstOf(strings.Join(n.To, ","), "webhook") }},
		{head: "LEVEL", cell: func(n api.Notifier) string { return n.Level }},
		{head: "MODIFIED-AT", cell: func(n api.Notifier) string { return strconv.FormatUint(n.ModifyIndex, 10) }, wide: true},
	}
}

func describeNotifier(a *app, n api.Notifier) {
	printFacts(a.stdout, []fact{
		{"Notifier", n.ID},
		{"Sends to", firstOf(strings.Join(n.To, ", "), "webhook")},
		{"From", n.From},
		{"Lowest level", n.Level},
		{"Modified at", strconv.FormatUint(n.ModifyIndex, 10)},
	})
}

func (a *app) testCmd() *cobra.Command {
	cmd := &cobra.Command{Use: "test", Short: "Send a test message to a notifier", Args: cobra.ArbitraryArgs, RunE: requireSubcommand}
	n := notifierResource()
	sub := n.command("Send a test message now, and show the error if it fails", "ID")
	sub.Args, sub.ValidArgsFunction = wantArgs(1, 1, "ID"), a.completeIDs(n)
	sub.RunE = func(cmd *cobra.Command, args []string) error {
		resp, err := a.do(cmd.Context(), client.Request{Method: http.MethodPost, Path: client.Path(n.path, args[0], "test")})
		if err != nil {
			return err
		}
		return a.result(n, resp.Body, "sent a test message to notifier "+args[0])
	}
	cmd.AddCommand(sub)
	return cmd
}
