package main

import (
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

func sourceResource() *resource {
	return &resource{
		name: "source", path: "sources", args: "ID", needs: []string{"id"}, input: reflect.TypeFor[api.SourceInput](),
		fields: []field{
			{flag: "host", path: "hosts", typ: listField, usage: "host or *.suffix that the source may serve, or * for all; repeatable, replaces the whole list"},
			{flag: "addresses", path: "addresses", typ: listField, usage: "addresses for the source's virtual IPs and ports, such as 10.0.0.200-10.0.0.250; replaces the whole list"},
			{flag: "ports", path: "ports", typ: listField, usage: "ports that the source may open, such as 80,443,5000-5999; replaces the whole list"},
			{flag: "backend-addresses", path: "backend_addresses", typ: listField, usage: "addresses and host names that the source may forward to, such as 10.244.0.0/16; replaces the whole list (default any IP address except loopback and link-local)"},
			{flag: "uses", path: "uses", typ: listField, usage: "objects of other owners that the source may refer to or share hosts with, such as issuer/letsencrypt; replaces the whole list"},
			{flag: "max-objects", path: "max_objects", typ: numberField, usage: "maximum number of objects (default 10000)"},
			{flag: "expire-after", path: "expire_after", usage: "remove the groups of a writer that has been silent for this long, such as 24h (default never)"},
			{flag: "description", path: "description", usage: "one-line description"},
		},
		place:    placeID,
		describe: textOf(describeSource),
		table:    tableOf(sourceColumns),
	}
}

// sourceFlagAlias resolves --hosts and --keep in a command on sources. They cannot be ordinary flags, because other
// commands have flags with those names and a different number of arguments.
func sourceFlagAlias(arg string) string {
	if arg == "--keep" {
		return "--keep-objects"
	}
	if value, ok := strings.CutPrefix(arg, "--hosts"); ok && (value == "" || value[0] == '=') {
		return "--host" + value
	}
	return arg
}

// sourceText returns "source ID", or "" if id is empty.
func sourceText(id string) string {
	if id == "" {
		return ""
	}
	return "source " + id
}

func sourceColumns(*app) []column[api.Source] {
	return []column[api.Source]{
		{head: "ID", cell: func(s api.Source) string { return s.ID }},
		{head: "HOSTS", cell: func(s api.Source) string { return strings.Join(s.Hosts, ",") }},
		{head: "WRITERS", cell: func(s api.Source) string { return strconv.Itoa(len(s.Writers)) }},
		{head: "GROUPS", cell: func(s api.Source) string { return strconv.Itoa(s.Groups) }},
		{head: "OBJECTS", cell: func(s api.Source) string { return strconv.Itoa(s.Objects) }},
		{head: "PROBLEMS", cell: func(s api.Source) string { return strconv.Itoa(len(s.Problems)) }},
		{head: "DESCRIPTION", cell: func(s api.Source) string { return s.Description }, wide: true},
	}
}

func describeSource(a *app, s api.Source) {
	facts := []fact{
		{"Source", s.ID},
		{"Description", s.Description},
		{"Hosts", firstOf(strings.Join(s.Hosts, " "), "none")},
		{"Addresses", firstOf(strings.Join(s.Addresses, " "), "none")},
		{"Ports", firstOf(strings.Join(s.Ports, " "), "none")},
		{"Backend addresses", firstOf(strings.Join(s.BackendAddresses, " "), "any IP address except loopback and link-local")},
		{"Uses", strings.Join(s.Uses, " ")},
		{"Objects", fmt.Sprintf("%d of at most %d", s.Objects, s.MaxObjects)},
		{"Groups", strconv.Itoa(s.Groups)},
	}
	if s.ExpireAfter != "0s" {
		facts = append(facts, fact{"Expire after", s.ExpireAfter})
	}
	for _, w := range s.Writers {
		facts = append(facts, fact{"Writer", fmt.Sprintf("%s (%s), last seen %s ago", w.Name, w.Holder, short(max(a.now().Sub(w.Renewed), 0)))})
	}
	for _, p := range s.Problems {
		facts = append(facts, fact{"Problem", p})
	}
	printFacts(a.stdout, facts)
}

// showGroupsCmd returns the command that lists the groups of a source.
func (a *app) showGroupsCmd() *cobra.Command {
	return &cobra.Command{
		Use: "groups SOURCE", Short: "List the groups of a source, with their errors", Args: wantArgs(1, 1, "SOURCE"), ValidArgsFunction: a.completeIDs(sourceResource()),
		RunE: func(cmd *cobra.Command, args []string) error {
			resp, err := a.get(cmd.Context(), client.Path("sources", args[0], "groups"), nil)
			if err != nil {
				return err
			}
			a.noteStale(resp)
			if a.output == formatJSON || a.output == formatYAML {
				return a.emitDocument(resp.Body)
			}
			groups, err := client.Decode[[]api.Group](resp)
			if err != nil {
				return err
			}
			if a.output == formatName {
				for _, g := range groups {
					fmt.Fprintln(a.stdout, sanitize(g.Name))
				}
				return nil
			}
			printTable(a.stdout, []column[api.Group]{
				{head: "NAME", cell: func(g api.Group) string { return g.Name }},
				{head: "WRITER", cell: func(g api.Group) string { return g.Writer }},
				{head: "OBJECTS", cell: func(g api.Group) string { return strconv.Itoa(len(g.Objects)) }},
				{head: "STATE", cell: groupState},
				{head: "DECLARES", cell: func(g api.Group) string { return strings.Join(g.Objects, ",") }, wide: true},
			}, groups, a.output == formatWide)
			return nil
		},
	}
}

func groupState(g api.Group) string {
	switch {
	case g.HeldSince != nil:
		return "removal held back"
	case g.Error != "":
		return "error: " + g.Error
	case len(g.Conflicts) > 0:
		return "conflict: " + strings.Join(g.Conflicts, ", ")
	case len(g.Waiting) > 0:
		return "waiting: " + g.Waiting[0]
	}
	return "ok"
}

// sourceDeleteFlags adds the flags that select what "delete source" removes, and sets the command's action.
func (a *app) sourceDeleteFlags(cmd *cobra.Command, n *resource) {
	keep := cmd.Flags().Bool("keep-objects", false, "keep the source's objects, which then belong to the operator")
	prune := cmd.Flags().Bool("prune", false, "remove the source's objects; backends drain first")
	writer := cmd.Flags().String("writer", "", "remove only this writer and its groups, such as a host that is gone")
	group := cmd.Flags().String("group", "", "remove only this group; a running writer will write it again")
	cmd.RunE = func(cmd *cobra.Command, refs []string) error {
		given := 0
		for _, set := range []bool{*keep, *prune, *writer != "", *group != ""} {
			if set {
				given++
			}
		}
		if given > 1 {
			return usagef("%s: use only one of --keep-objects, --prune, --writer and --group", cmd.CommandPath())
		}
		if err := a.checkSingleObjectFlags(refs); err != nil {
			return err
		}
		query, part, name := url.Values{}, "writer", *writer
		switch {
		case *keep:
			query.Set("objects", api.ObjectsKeep)
		case *prune:
			query.Set("objects", api.ObjectsPrune)
		case *group != "":
			part, name = "group", *group
		}
		return each(refs, func(ref string) (err error) {
			if name == "" {
				_, err = a.removeOne(cmd.Context(), n, ref, query)
			} else if _, err = a.do(cmd.Context(), client.Request{Method: http.MethodDelete, Path: client.Path(n.path, ref, part+"s", name)}); err == nil {
				fmt.Fprintf(a.stdout, "deleted %s %s of source %s\n", part, sanitize(name), sanitize(ref))
			}
			return err
		})
	}
}

// confirmSourceCmd returns the command that confirms a mass removal of groups.
func (a *app) confirmSourceCmd() *cobra.Command {
	return &cobra.Command{
		Use: "source ID", Short: "Remove the groups of a source whose removal is held back", Args: wantArgs(1, 1, "ID"), ValidArgsFunction: a.completeIDs(sourceResource()),
		RunE: func(cmd *cobra.Command, args []string) error {
			resp, err := a.do(cmd.Context(), client.Request{Method: http.MethodPost, Path: client.Path("sources", args[0], "confirm")})
			if err != nil {
				return err
			}
			if a.output == formatJSON || a.output == formatYAML {
				return a.emitDocument(resp.Body)
			}
			out, err := client.Decode[api.PruneResult](resp)
			if err != nil {
				return err
			}
			if len(out.Removed) == 0 {
				fmt.Fprintln(a.stdout, "no removals are held back")
			}
			for _, name := range out.Removed {
				fmt.Fprintln(a.stdout, "deleted group", sanitize(name))
			}
			return nil
		},
	}
}
