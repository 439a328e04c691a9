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
	"github.com/lbnode/lbnode/internal/auth"
)

func tokenResource() *resource {
	return &resource{
		name: "token", path: "tokens", args: "ID", input: reflect.TypeFor[api.TokenInput](),
		fields: []field{
			{flag: "role", path: "role", usage: "viewer (read only), operator (can change traffic handling) or admin (full access)"},
			{flag: "description", path: "description", usage: "description of the token's user or purpose"},
			{flag: "pool", path: "pools", typ: listField, usage: "restrict writes to this pool's backends and routes; repeatable, replaces the whole list"},
			{flag: "site", path: "site", usage: "restrict the token to reading, deploying and changing the site with this host; the default role is then operator"},
			{flag: "source", path: "source", usage: "restrict the token to writing the groups of this source, instead of giving it a role"},
			{flag: "expires-at", path: "expires_at", usage: "expiry time, such as 2027-01-31T00:00:00Z"},
		},
		place:    placeID,
		describe: textOf(describeToken),
		table:    tableOf(tokenColumns),
	}
}

// tokenCmd returns the commands that manage API tokens.
func (a *app) tokenCmd() *cobra.Command {
	n := tokenResource()
	cmd := &cobra.Command{
		Use: "token", Aliases: []string{"tokens"}, Short: "Manage API tokens", Args: cobra.ArbitraryArgs, RunE: requireSubcommand,
		Long: `Manage the tokens that grant access to the API. Until a token exists, every client on the loopback interface has full access.
The first token must have the admin role, and after that every request needs a token. On a node's own host, root and the user
that runs lbnode can still use lbctl without one.

  lbctl token create root --role admin > root.token
  export LBCTL_TOKEN_FILE=root.token
  lbctl token create ci --site shop.example.com --expires-in 2160h
  lbctl token rotate ci`,
	}
	create := n.command("Create a token and print its secret, which is shown only once", "[ID]")
	create.Use, create.Aliases = "create [ID]", []string{"add"}
	register(create, "add", n.fields)
	create.Flags().Duration("expires-in", 0, "validity period, such as 720h")
	create.RunE = func(cmd *cobra.Command, args []string) error { return a.createToken(cmd, n, args) }

	list := &cobra.Command{Use: "list", Aliases: []string{"ls"}, Short: "List the tokens", Args: noArgs, RunE: func(cmd *cobra.Command, _ []string) error { return a.show(cmd, n, nil) }}
	show := &cobra.Command{Use: "show ID...", Aliases: []string{"get"}, Short: "Show tokens without their secrets", Args: wantArgs(1, -1, "ID"), ValidArgsFunction: a.completeIDs(n)}
	show.RunE = func(cmd *cobra.Command, refs []string) error { return a.show(cmd, n, refs) }
	set := &cobra.Command{Use: "set ID", Aliases: []string{"update"}, Short: "Change a token's permissions", Args: wantArgs(1, 1, "ID"), ValidArgsFunction: a.completeIDs(n)}
	register(set, "set", n.fields)
	set.RunE = func(cmd *cobra.Command, args []string) error { return a.set(cmd, n, args[0]) }
	remove := &cobra.Command{Use: "delete ID...", Aliases: []string{"rm", "revoke"}, Short: "Revoke tokens", Args: wantArgs(1, -1, "ID"), ValidArgsFunction: a.completeIDs(n)}
	remove.Flags().BoolP("force", "f", false, "delete even the last admin token")
	remove.RunE = func(cmd *cobra.Command, refs []string) error { return a.remove(cmd, n, refs) }
	rotate := &cobra.Command{Use: "rotate ID", Short: "Replace a token's secret and print the new one; the old one stops working", Args: wantArgs(1, 1, "ID"), ValidArgsFunction: a.completeIDs(n)}
	rotate.RunE = func(cmd *cobra.Command, args []string) error {
		resp, err := a.do(cmd.Context(), client.Request{Method: http.MethodPost, Path: client.Path(n.path, args[0], "rotate")})
		if err != nil {
			return err
		}
		return a.printTokenSecret(n, resp)
	}
	mint := &cobra.Command{
		Use: "mint", Short: "Generate a token for --api-token-file, without contacting a node", Args: noArgs,
		RunE: func(*cobra.Command, []string) error {
			fmt.Fprintln(a.stdout, auth.Mint("bootstrap"))
			return nil
		},
	}
	cmd.AddCommand(create, list, show, set, remove, rotate, mint, a.whoamiCmd())
	return cmd
}

// hasSiteToken reports whether the caller's token is bound to a site, and so may not roll back.
func (a *app) hasSiteToken() bool {
	ctx, cancel := context.WithTimeout(a.untimed, namesTimeout)
	defer cancel()
	caller, _ := fetch[api.Identity](ctx, a, "/whoami", nil) // the answer only chooses a hint
	return caller.Site != ""
}

func (a *app) whoamiCmd() *cobra.Command {
	return &cobra.Command{
		Use: "whoami", Short: "Show the current token and its permissions", Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			resp, err := a.get(cmd.Context(), "/whoami", nil)
			if err != nil {
				return err
			}
			if a.output == formatJSON || a.output == formatYAML {
				return a.emitDocument(resp.Body)
			}
			who, err := client.Decode[api.Identity](resp)
			if err != nil {
				return err
			}
			text := who.Actor + ", " + who.Role
			if len(who.Pools) > 0 {
				text += ", can change backends and routes of " + strings.Join(who.Pools, ", ")
			}
			if who.Site != "" {
				text += ", only for the site " + a.nameOf(who.Site)
			}
			if who.Source != "" {
				text = who.Actor + ", can write the groups of source " + who.Source
			}
			if who.Open {
				text += ": no token exists yet, so every local client has full access"
			}
			fmt.Fprintln(a.stdout, sanitize(text))
			return nil
		},
	}
}

func (a *app) createToken(cmd *cobra.Command, n *resource, args []string) error {
	if len(args) > 1 {
		return usagef("%s accepts one ID, but also got %q", cmd.CommandPath(), args[1])
	}
	doc, _, err := a.document(cmd, n)
	if err != nil {
		return err
	}
	if len(args) == 1 {
		if err := n.place(doc, args[0]); err != nil {
			return err
		}
	}
	if cmd.Flags().Changed("expires-in") {
		d, err := cmd.Flags().GetDuration("expires-in")
		if err != nil {
			return err
		}
		if d <= 0 {
			return usagef("--expires-in must be positive, got %s", d)
		}
		if !put(doc, []string{"expires_at"}, a.now().Add(d).UTC().Truncate(time.Second).Format(time.RFC3339)) {
			return usagef("--expires-in and expires_at cannot be used together")
		}
	}
	resp, err := a.send(cmd.Context(), http.MethodPost, client.Path(n.path), doc)
	if err != nil {
		return err
	}
	return a.printTokenSecret(n, resp)
}

// printTokenSecret prints a token's secret alone to standard output, so that it can be redirected to a file. The details go to
// standard error.
func (a *app) printTokenSecret(n *resource, resp *client.Response) error {
	t, err := client.Decode[api.TokenSecret](resp)
	if err != nil {
		return err
	}
	if a.output != "" {
		return a.emit(n, resp.Body)
	}
	access := t.Role
	if t.Source != "" {
		access = "for source " + t.Source
	}
	if t.Site != "" {
		access += " of the site " + a.nameOf(t.Site)
	}
	a.notef("token %s, %s%s; its secret is shown only once:", t.ID, access, expiry(t.Token))
	fmt.Fprintln(a.stdout, t.Text)
	return nil
}

func expiry(t api.Token) string {
	switch {
	case t.ExpiresAt == nil:
		return ""
	case t.Expired:
		return ", expired at " + t.ExpiresAt.Format(time.RFC3339)
	}
	return ", until " + t.ExpiresAt.Format(time.RFC3339)
}

func expiryText(t api.Token) string {
	switch {
	case t.ExpiresAt == nil:
		return "never"
	case t.Expired:
		return "expired at " + t.ExpiresAt.Format(time.RFC3339)
	}
	return t.ExpiresAt.Format(time.RFC3339)
}

// roleText returns a token's role for display. The stored role of a source's token does not apply.
func roleText(t api.Token) string {
	if t.Source != "" {
		return "source"
	}
	return t.Role
}

func siteText(id string) string {
	if id == "" {
		return ""
	}
	return "site " + id
}

func tokenColumns(a *app) []column[api.Token] {
	return []column[api.Token]{
		{head: "ID", cell: func(t api.Token) string { return t.ID }},
		{head: "ROLE", cell: roleText},
		{head: "POOLS", cell: func(t api.Token) string {
			return firstOf(strings.Join(a.namesOf(t.Pools), ","), sourceText(t.Source), siteText(a.nameOf(t.Site)), "all")
		}},
		{head: "EXPIRES", cell: expiryText},
		{head: "DESCRIPTION", cell: func(t api.Token) string { return t.Description }},
		{head: "MODIFIED-AT", cell: func(t api.Token) string { return strconv.FormatUint(t.ModifyIndex, 10) }, wide: true},
	}
}

func describeToken(a *app, t api.Token) {
	printFacts(a.stdout, []fact{
		{"Token", t.ID},
		{"Role", roleText(t)},
		{"Changes", firstOf(strings.Join(a.namesOf(t.Pools), ", "), sourceText(t.Source), siteText(a.nameOf(t.Site)), "all pools")},
		{"Expires", expiryText(t)},
		{"Description", t.Description},
		{"Modified at", fmt.Sprint(t.ModifyIndex)},
	})
}
