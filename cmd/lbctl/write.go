package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/client"
)

func (a *app) addCmd() *cobra.Command {
	cmd := &cobra.Command{Use: "add", Aliases: []string{"a", "create"}, Short: "Create a site or another object", Args: cobra.ArbitraryArgs, RunE: requireSubcommand}
	for _, n := range a.resources() {
		sub := n.command("Create "+n.withArticle(), n.args)
		if n.name == "backend" {
			sub.Use += "..."
		}
		register(sub, "add", n.fields)
		if n.moreFlags != nil {
			n.moreFlags(sub, "add")
		}
		n.settleFlag(sub)
		sub.RunE = func(cmd *cobra.Command, args []string) error { return a.add(cmd, n, args) }
		cmd.AddCommand(sub)
	}
	cmd.AddCommand(a.addSiteCmd())
	return cmd
}

func (a *app) add(cmd *cobra.Command, n *resource, args []string) error {
	if len(args) > 1 && n.name != "backend" {
		return usagef("%s accepts one %s, but also got %q", cmd.CommandPath(), n.args, args[1])
	}
	doc, _, err := a.document(cmd, n)
	if err != nil {
		return err
	}
	if len(args) > 1 {
		return a.addSeveral(cmd.Context(), n, doc, args)
	}
	if len(args) == 1 {
		if err := n.place(doc, args[0]); err != nil {
			return err
		}
	} else if n.needsArg(doc) {
		return usagef("%s requires %s", cmd.CommandPath(), n.args)
	}
	if n.prepare != nil {
		if err := n.prepare(a, cmd, "", doc); err != nil {
			return err
		}
	}
	id, _ := doc["id"].(string)
	return a.waitIfRequested(cmd, n, id, a.create(cmd.Context(), n, doc))
}

// addSeveral creates one object per argument, each with the fields in doc.
func (a *app) addSeveral(ctx context.Context, n *resource, doc map[string]any, args []string) error {
	if doc["id"] != nil {
		return usagef("an id can apply to only one %s, but %d were given; omit the id, or add them one at a time", n.name, len(args))
	}
	if err := a.checkSingleObjectFlags(args); err != nil {
		return err
	}
	return each(args, func(arg string) error {
		one := maps.Clone(doc)
		if err := n.place(one, arg); err != nil {
			return err
		}
		return a.create(ctx, n, one)
	})
}

// settleFlag adds the --wait flag to cmd if this kind of object takes time to become ready after a write.
func (n *resource) settleFlag(cmd *cobra.Command) {
	if n.settle != nil {
		cmd.Flags().Bool(flagWait, false, n.until)
	}
}

// waitIfRequested waits for the object to become ready if --wait is set. written is the result of the preceding write.
func (a *app) waitIfRequested(cmd *cobra.Command, n *resource, id string, written error) error {
	if n.settle == nil || a.dry || written != nil && !errors.Is(written, errUnchanged) {
		return written
	}
	if on, err := cmd.Flags().GetBool(flagWait); err != nil || !on {
		return errors.Join(written, err)
	}
	return n.settle(cmd.Context(), a, id)
}

// needsArg reports whether "add" requires its positional argument, which is the case if doc sets none of the fields in
// n.needs.
func (n *resource) needsArg(doc map[string]any) bool {
	return len(n.needs) > 0 && !slices.ContainsFunc(n.needs, func(field string) bool { return doc[field] != nil })
}

func (a *app) create(ctx context.Context, n *resource, doc map[string]any) error {
	if a.confirmWithin != 0 {
		return usagef("--confirm-within requires an existing %s; create it with `lbctl add %s`", n.name, n.name)
	}
	resp, err := a.send(ctx, http.MethodPost, client.Path(n.path), doc)
	if err != nil {
		return err
	}
	h, err := client.Decode[objectMeta](resp)
	if err != nil {
		return err
	}
	if resp.Status != http.StatusCreated {
		return a.unchanged(n, resp.Body, fmt.Sprintf("no changes: %s %s already exists with these settings", n.name, a.nameOf(h.label())))
	}
	text := fmt.Sprintf("created %s: %s", n.name, a.nameOf(h.ID))
	if more := firstOf(h.Address, h.Key); more != "" && more != h.ID {
		text += " " + more
	}
	if err := a.result(n, resp.Body, text); err != nil {
		return err
	}
	if n.advise != nil {
		n.advise(a, h.ID, doc)
	}
	if n.created != nil && a.output == "" {
		return n.created(a, resp.Body)
	}
	return a.printShares(n, doc, resp)
}

// unchanged prints the result of a write that changed nothing and returns errUnchanged.
func (a *app) unchanged(n *resource, body []byte, text string) error {
	if err := a.result(n, body, text); err != nil {
		return err
	}
	return errUnchanged
}

func (a *app) setCmd() *cobra.Command {
	cmd := &cobra.Command{Use: "set", Aliases: []string{"update", "u"}, Short: "Change a site or another object", Args: cobra.ArbitraryArgs, RunE: requireSubcommand}
	for _, n := range a.resources() {
		sub := n.command("Change fields of "+n.withArticle(), refArg(n))
		sub.Args = wantArgs(1, 1, refArg(n))
		sub.ValidArgsFunction = a.completeIDs(n)
		register(sub, "set", n.fields)
		if n.moreFlags != nil {
			n.moreFlags(sub, "set")
		}
		n.settleFlag(sub)
		a.matchFlag(sub)
		confirmFlag(sub, &a.confirmWithin)
		sub.RunE = func(cmd *cobra.Command, args []string) error { return a.set(cmd, n, args[0]) }
		cmd.AddCommand(sub)
	}
	cmd.AddCommand(a.setSettingsCmd(), a.setSiteCmd())
	return cmd
}

// refArg returns the placeholder for an object reference in usage lines.
func refArg(n *resource) string {
	if n.ref == "" {
		return "ID"
	}
	return "ID|" + n.ref
}

func (a *app) set(cmd *cobra.Command, n *resource, ref string) error {
	doc, from, err := a.document(cmd, n)
	if err != nil {
		return err
	}
	if n.prepare != nil {
		if err := n.prepare(a, cmd, ref, doc); err != nil {
			return err
		}
	}
	if len(doc) == 0 && n.name != "frontend" {
		return usagef("%s requires at least one field to set, as a flag or with -j; see --help", cmd.CommandPath())
	}
	resetDisabled(doc)
	ctx := cmd.Context()
	if ref, err = a.resolveHost(ctx, n.name, ref); err != nil {
		return err
	}
	stored, before, err := n.lookup(ctx, a, ref)
	if err == nil && n.name == "route" {
		err = replaceDestination(doc, stored)
	}
	switch {
	case errors.Is(err, client.ErrNotFound) && n.name == "frontend":
		return a.setMissingFrontend(ctx, n, ref, doc, from.renamed && !from.flags && len(doc) == 1)
	case errors.Is(err, client.ErrNotFound):
		return &hintedError{err, fmt.Sprintf("use `lbctl add %s` to create it", n.name)}
	case err != nil:
		return err
	}
	return a.waitIfRequested(cmd, n, before.ID, a.patch(ctx, n, before, doc))
}

// patch applies doc as a merge patch to the object described by before.
func (a *app) patch(ctx context.Context, n *resource, before objectMeta, doc map[string]any) error {
	resp, txn, err := a.sendPatch(ctx, n, before.ID, doc)
	if err != nil {
		return err
	}
	after, err := client.Decode[objectMeta](resp)
	if err != nil {
		return err
	}
	if after.ModifyIndex == before.ModifyIndex {
		return a.unchanged(n, resp.Body, fmt.Sprintf("no changes: %s %s", n.name, a.nameOf(after.label())))
	}
	defer a.printConfirmHint(txn.Index, txn.ConfirmBy)
	if err := a.result(n, resp.Body, fmt.Sprintf("updated %s: %s", n.name, a.nameOf(after.label()))); err != nil {
		return err
	}
	return a.printShares(n, doc, resp)
}

func (a *app) deleteCmd() *cobra.Command {
	cmd := &cobra.Command{Use: "delete", Aliases: []string{"del", "rm", "remove", "d"}, Short: "Remove sites or other objects", Args: cobra.ArbitraryArgs, RunE: requireSubcommand}
	for _, n := range a.resources() {
		sub := n.command("Remove "+n.withArticle(), refArg(n)+"...")
		sub.Args = wantArgs(1, -1, refArg(n))
		sub.ValidArgsFunction = a.completeIDs(n)
		usage := "has no effect on this kind of object"
		if n.name == "frontend" {
			usage = "delete it even if it has meetings, which keep running, or recordings, which are deleted"
		}
		if n.name == "issuer" {
			usage = "delete it even if it is a local CA, whose root certificate clients may trust"
		}
		if n.name == "pool" {
			usage = "delete it even if routes refer to it; its backends are removed immediately"
		}
		if n.name == "backend" {
			sub.Short = "Drain a backend and then remove it"
			usage = "remove it immediately, without draining"
			waitFlag(sub, "until the backend is removed")
			drainFlags(sub)
		}
		sub.Flags().BoolP("force", "f", false, usage)
		a.matchFlag(sub)
		sub.RunE = func(cmd *cobra.Command, args []string) error { return a.remove(cmd, n, args) }
		if n.name == "source" {
			a.sourceDeleteFlags(sub, n)
		}
		cmd.AddCommand(sub)
	}
	cmd.AddCommand(a.deleteSiteCmd())
	return cmd
}

func (a *app) remove(cmd *cobra.Command, n *resource, refs []string) error {
	force, err := cmd.Flags().GetBool("force")
	if err != nil {
		return err
	}
	if err := a.checkSingleObjectFlags(refs); err != nil {
		return err
	}
	var w wait // stays zero unless deleting a backend, the only asynchronous removal
	query := url.Values{}
	if n.name == "backend" {
		if w, err = waitOf(cmd, goalRemoved); err != nil {
			return err
		}
		if query, err = drainQuery(cmd); err != nil {
			return err
		}
	}
	if force {
		query.Set("force", "true")
	}
	ctx := cmd.Context()
	err = each(refs, func(ref string) error {
		done, err := a.removeOne(ctx, n, ref, query)
		if err == nil || errors.Is(err, errUnchanged) {
			w.add(done)
		}
		return err
	})
	return a.waitFor(ctx, n, w, err)
}

// removeOne removes one object or, for a backend, starts its removal.
func (a *app) removeOne(ctx context.Context, n *resource, ref string, query url.Values) (target, error) {
	before, err := a.lookupToDelete(ctx, n, ref)
	if err != nil {
		return target{}, err
	}
	label := a.nameOf(before.label()) // a deleted object has no name
	resp, err := a.do(ctx, client.Request{Method: http.MethodDelete, Path: client.Path(n.path, before.ID), Query: query})
	if err != nil {
		return target{}, err
	}
	t := target{id: before.ID, label: label, index: resp.Index()}
	switch {
	case resp.Status != http.StatusAccepted:
		return t, a.result(n, nil, fmt.Sprintf("deleted %s: %s", n.name, label))
	case before.AdminState == "decommissioned" && len(query) == 0:
		return t, a.unchanged(n, resp.Body, fmt.Sprintf("no changes: %s %s is already marked for decommissioning", n.name, label))
	}
	return t, a.result(n, resp.Body, fmt.Sprintf("%s marked for decommissioning: %s (it is removed when its requests have finished)", n.name, label))
}

// matchFlag adds --if-match, which makes a write conditional on the object's modify_index.
func (a *app) matchFlag(cmd *cobra.Command) {
	cmd.Flags().Uint64Var(&a.ifMatch, "if-match", 0, "write only if the object still has this modify_index, as shown by -o json; 0 means any")
}

// checkSingleObjectFlags rejects --request-id and --if-match when the command names several objects.
func (a *app) checkSingleObjectFlags(refs []string) error {
	switch {
	case len(refs) < 2:
	case a.requestID != "":
		return usagef("--request-id applies to one change, but %d objects were given", len(refs))
	case a.ifMatch != 0:
		return usagef("--if-match applies to one object, but %d were given", len(refs))
	}
	return nil
}

// switchCmd returns the enable or the disable command.
func (a *app) switchCmd(enable bool) *cobra.Command {
	cmd := &cobra.Command{Use: "disable", Aliases: []string{"dis", "stop"}, Short: "Stop sending new requests to backends and let in-flight requests finish", Args: cobra.ArbitraryArgs, RunE: requireSubcommand}
	goal, until := goalIdle, "until the backend has no requests in flight (idle), or until the change is committed or applied on every node"
	if enable {
		cmd.Use, cmd.Aliases, cmd.Short = "enable", []string{"en", "start"}, "Return backends to service"
		goal, until = goalReady, "until the backend is healthy (ready), or until the change is committed or applied on every node"
	}
	for _, n := range a.resources() {
		sub := n.command(cmd.Short, refArg(n)+"...")
		cmd.AddCommand(sub)
		if n.name != "backend" {
			sub.Hidden = true
			sub.RunE = func(cmd *cobra.Command, _ []string) error {
				return usagef("%s: only backends can be enabled and disabled; a %s can be changed with set and removed with delete", cmd.CommandPath(), n.name)
			}
			continue
		}
		sub.Args = wantArgs(1, -1, refArg(n))
		sub.ValidArgsFunction = a.completeIDs(n)
		waitFlag(sub, until)
		a.matchFlag(sub)
		if !enable {
			drainFlags(sub)
		}
		sub.RunE = func(cmd *cobra.Command, refs []string) error { return a.switchBackends(cmd, n, refs, goal) }
	}
	return cmd
}

func (a *app) switchBackends(cmd *cobra.Command, n *resource, refs []string, goal goal) error {
	if err := a.checkSingleObjectFlags(refs); err != nil {
		return err
	}
	w, err := waitOf(cmd, goal)
	if err != nil {
		return err
	}
	query := url.Values{}
	if goal == goalIdle {
		if query, err = drainQuery(cmd); err != nil {
			return err
		}
	}
	ctx := cmd.Context()
	err = each(refs, func(ref string) error {
		done, err := a.switchOne(ctx, n, ref, goal, query)
		if err == nil || errors.Is(err, errUnchanged) {
			w.add(done)
		}
		return err
	})
	return a.waitFor(ctx, n, w, err)
}

func (a *app) switchOne(ctx context.Context, n *resource, ref string, goal goal, query url.Values) (target, error) {
	_, before, err := n.lookup(ctx, a, ref)
	if err != nil {
		return target{}, err
	}
	verb := "disable"
	if goal == goalReady {
		verb = "enable"
	}
	resp, err := a.do(ctx, client.Request{Method: http.MethodPost, Path: client.Path(n.path, before.ID, verb), Query: query})
	if err != nil {
		return target{}, err
	}
	after, err := client.Decode[objectMeta](resp)
	if err != nil {
		return target{}, err
	}
	t := target{id: after.ID, label: a.nameOf(after.label()), index: resp.Index()}
	if after.ModifyIndex == before.ModifyIndex {
		return t, a.unchanged(n, resp.Body, fmt.Sprintf("no changes: backend %s is already %sd", t.label, verb))
	}
	text := fmt.Sprintf("%sd backend: %s", verb, t.label)
	if goal == goalIdle && after.InFlight > 0 {
		text += fmt.Sprintf(" (%s in flight)", count(int(after.InFlight), "request"))
	}
	return t, a.result(n, resp.Body, text)
}
