package main

import (
	"bytes"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strconv"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

func (a *app) showCmd() *cobra.Command {
	cmd := &cobra.Command{Use: "show", Aliases: []string{"s", "get", "list", "ls", "describe"}, Short: "Show objects, health, statistics and nodes", Args: cobra.ArbitraryArgs, RunE: requireSubcommand}
	for _, n := range append(a.resources(), tokenResource(), rolloutResource()) {
		sub := n.command("Show all "+n.path+", or the named ones", "["+refArg(n)+"...]")
		sub.ValidArgsFunction = a.completeIDs(n)
		for _, f := range n.filters {
			if f.typ == listField {
				sub.Flags().StringSlice(f.flag, nil, f.usage)
			} else {
				sub.Flags().String(f.flag, "", f.usage)
			}
		}
		sub.RunE = func(cmd *cobra.Command, refs []string) error { return a.show(cmd, n, refs) }
		cmd.AddCommand(sub)
	}
	cmd.AddCommand(a.showSitesCmd(), a.showBlocksCmd(), a.showHealthCmd(), a.showStatsCmd(), a.showTrafficCmd(), a.showRequestsCmd(), a.showNodesCmd(), a.showRootCmd(), a.showSettingsCmd(), a.showPendingCmd(), a.showGroupsCmd(), a.showCallbacksCmd("callbacks"), a.showMeetingsCmd(), a.clusterStatusCmd("cluster"))
	return cmd
}

func (a *app) show(cmd *cobra.Command, n *resource, refs []string) error {
	query := url.Values{}
	for _, f := range n.filters {
		if !cmd.Flags().Changed(f.flag) {
			continue
		}
		if len(refs) > 0 {
			return usagef("%s: --%s filters the list and cannot be combined with %s", cmd.CommandPath(), f.flag, refs[0])
		}
		v, err := a.value(cmd, f)
		if err != nil {
			return err
		}
		if list, ok := v.([]string); ok {
			query[f.path] = list
		} else {
			query.Set(f.path, fmt.Sprint(v))
		}
	}
	if len(refs) == 0 {
		resp, err := a.getAll(cmd.Context(), client.Path(n.path), query)
		if err != nil {
			return err
		}
		a.noteStale(resp)
		if string(resp.Body) == "[]" && a.output == "" {
			a.noteEmpty(cmd, n)
		}
		if n.name == "backend" && a.output == "" && a.terminal() != nil {
			return a.printBackendsForTerminal(cmd.Context(), resp.Body)
		}
		if n.overview != nil && (a.output == "" || a.output == formatTable || a.output == formatWide) {
			return n.overview(cmd.Context(), a, resp.Body)
		}
		return a.emit(n, resp.Body)
	}
	return a.showSome(cmd.Context(), n, refs)
}

// noteEmpty explains why a list is empty.
func (a *app) noteEmpty(cmd *cobra.Command, n *resource) {
	switch {
	case slices.ContainsFunc(n.filters, func(f field) bool { return cmd.Flags().Changed(f.flag) }):
		a.notef("no %s matches", n.name)
	case n.name == "token":
		a.notef("there are no tokens; create one with `lbctl token create`")
	default:
		a.notef("there are no %s; create one with `lbctl add %s %s`", n.path, n.name, n.args)
	}
}

// getAll fetches all pages of a list and returns them as one response.
func (a *app) getAll(ctx context.Context, path string, query url.Values) (*client.Response, error) {
	var pages [][]byte
	resp, err := a.eachPage(ctx, path, query, func(body []byte) {
		if page := bytes.Trim(body, "[] \r\n"); len(page) > 0 {
			pages = append(pages, page)
		}
	})
	if err != nil {
		return nil, err
	}
	resp.Body = asList(pages...)
	return resp, nil
}

// eachPage calls page with each page of a list and returns the last response.
func (a *app) eachPage(ctx context.Context, path string, query url.Values, page func(body []byte)) (*client.Response, error) {
	query.Set("limit", strconv.Itoa(a.page))
	for {
		resp, err := a.get(ctx, path, query)
		if err != nil {
			return nil, err
		}
		page(resp.Body)
		next := api.NextCursor(resp.Header)
		if next == "" {
			return resp, nil
		}
		query.Set("after", next)
	}
}

// showSome prints the named objects that exist and returns errors for the rest.
func (a *app) showSome(ctx context.Context, n *resource, refs []string) error {
	var found [][]byte
	missing := each(refs, func(ref string) error {
		ref, err := a.resolveHost(ctx, n.name, ref)
		if err != nil {
			return err
		}
		resp, _, err := n.lookup(ctx, a, ref)
		if err == nil {
			a.noteStale(resp)
			found = append(found, resp.Body)
		}
		return err
	})
	var err error
	switch {
	case len(found) == 0:
	case len(refs) == 1:
		err = a.emit(n, found[0])
	case a.output != "":
		err = a.emit(n, asList(found...))
	default:
		for i, body := range found {
			if i > 0 {
				fmt.Fprintln(a.stdout)
			}
			if err = n.describe(a, body); err != nil {
				return err
			}
		}
	}
	if err != nil {
		return err
	}
	return missing
}

// noteStale warns if a response may be out of date.
func (a *app) noteStale(resp *client.Response) {
	if resp.Stale() {
		a.notef("note: %s has no leader or has not caught up with it, so this may be out of date", resp.Node)
	}
}
