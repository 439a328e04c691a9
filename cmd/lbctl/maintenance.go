package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/client"
)

func (a *app) maintenanceCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "maintenance", Aliases: []string{"maint"}, Short: "Respond with 503 during maintenance",
		Long: `Respond with 503, Retry-After and an HTML page to the requests of a site, a path, a route, or all routes. In-flight requests
and open WebSockets continue, and --all spares a published dashboard. Without on or off, list what is in maintenance.`,
		Example: `  lbctl maintenance on shop.example.com --for 10m --allow 10.0.0.0/8
  lbctl maintenance off shop.example.com
  lbctl maintenance on --all`,
		Args: noArgs, RunE: func(cmd *cobra.Command, _ []string) error { return a.showMaintenance(cmd.Context()) },
	}
	on := &cobra.Command{Use: "on [" + siteArg + "]", Short: "Turn on maintenance mode, or change its duration and exceptions"}
	on.Flags().Duration("for", 0, "end maintenance automatically after this time, such as 10m (default: until turned off)")
	on.Flags().StringSlice("allow", nil, "IP address, network or stored network (@NAME) that can still reach the site during maintenance")
	on.RunE = func(cmd *cobra.Command, _ []string) error {
		allow, _ := cmd.Flags().GetStringSlice("allow") // cannot fail: both flags are registered
		d, _ := cmd.Flags().GetDuration("for")
		m := map[string]any{"on": true, "until": nil, "allow": allow}
		switch {
		case d > 0:
			m["for"] = d.String()
		case cmd.Flags().Changed("for"):
			return usagef("--for must be positive, such as 10m")
		}
		return a.switchMaintenance(cmd, m)
	}
	off := &cobra.Command{Use: "off [" + siteArg + "]", Short: "End maintenance", RunE: func(cmd *cobra.Command, _ []string) error { return a.switchMaintenance(cmd, nil) }}
	for _, sub := range []*cobra.Command{on, off} {
		sub.Flags().String("route", "", "apply to this route")
		sub.Flags().String("frontend", "", "apply to this frontend's hosts")
		sub.Flags().Bool("all", false, "apply to all routes")
		sub.Args = wantArgs(0, 1, siteArg)
		sub.ValidArgsFunction = a.listed("/sites", "hosts", "%v")
		sub.PreRunE = oneScope
		cmd.AddCommand(sub)
	}
	return cmd
}

// oneScope returns an error unless there is exactly one of a site, --route, --frontend and --all. An empty value counts as
// unset, so that an undefined shell variable cannot select all routes.
func oneScope(cmd *cobra.Command, args []string) error {
	if slices.Contains(args, "") {
		return usagef("%s: the host must not be empty", cmd.CommandPath())
	}
	given := len(args)
	for _, name := range []string{"route", "frontend", "all"} {
		if f := cmd.Flag(name); f.Value.String() != f.DefValue {
			given++
		}
	}
	if given != 1 {
		return usagef("%s requires exactly one of HOST, --route ID, --frontend ID and --all", cmd.CommandPath())
	}
	return nil
}

// switchMaintenance turns on maintenance mode, with the options in m, for the site, route, frontend or whole cluster that
// the command line selects. A nil m turns it off.
func (a *app) switchMaintenance(cmd *cobra.Command, m map[string]any) error {
	ctx, n, what := cmd.Context(), settingsResource(), "everything"
	find := func() (*client.Response, error) { return a.get(ctx, "/settings", nil) }
	refs, err := a.maintenanceTargets(cmd)
	if err != nil {
		return err
	}
	for _, r := range []*resource{routeResource(), frontendResource()} {
		if ref := refs[r.name]; ref != "" {
			n = r
			find = func() (*client.Response, error) { resp, _, err := r.lookup(ctx, a, ref); return resp, err }
		}
	}
	resp, err := find()
	if err != nil {
		return err
	}
	before, err := client.Decode[objectMeta](resp)
	if err != nil {
		return err
	}
	path := "/settings"
	if n.name != "settings" {
		path = client.Path(n.path, before.ID)
		what = a.maintainedName(n.name, before.ID)
	}
	var doc any = m
	if m == nil {
		doc = nil
	}
	if resp, err = a.send(ctx, http.MethodPatch, path, map[string]any{"maintenance": doc}); err != nil {
		return err
	}
	after, err := client.Decode[maintained](resp)
	if err != nil {
		return err
	}
	text := "maintenance is off: " + what
	if after.Maintenance.On {
		text = "maintenance is on: " + what + ", " + maintenanceText(after.Maintenance)
	}
	if m == nil {
		rest, err := a.maintenanceRows(ctx)
		if err != nil {
			a.notef("cannot list what is still in maintenance: %s", sanitize(err.Error()))
		}
		var names []string
		for _, r := range rest {
			names = append(names, a.maintainedName(r.What, r.ID))
		}
		if len(names) > 0 && n.name == "settings" {
			text = "the maintenance of the whole cluster is off"
		}
		if len(names) > 0 {
			text += "; still in maintenance: " + strings.Join(names, ", ")
		}
	}
	if after.ModifyIndex == before.ModifyIndex {
		return a.unchanged(n, resp.Body, "no changes: "+text)
	}
	return a.result(n, resp.Body, text)
}

// maintenanceTargets returns the route or the frontend that the command line selects, by kind.
func (a *app) maintenanceTargets(cmd *cobra.Command) (map[string]string, error) {
	arg := cmd.Flags().Arg(0)
	if arg == "" {
		return map[string]string{"route": cmd.Flag("route").Value.String(), "frontend": cmd.Flag("frontend").Value.String()}, nil
	}
	ref := site.ParseRef(arg)
	if ref.IsPath() {
		id, err := a.resolvePath(cmd.Context(), "route", ref)
		return map[string]string{"route": id}, err
	}
	f, err := a.frontendOfHost(cmd.Context(), ref.Host)
	if err == nil && f.ID == "" {
		err = &hintedError{notFoundError("site", ref.Host), "`lbctl show sites` lists the sites; for a host that has only routes, use --route"}
	}
	return map[string]string{"frontend": f.ID}, err
}

// maintainedName returns the name of a site or a path, and the kind and id of any other object.
func (a *app) maintainedName(kind, id string) string {
	if kind == "everything" {
		return kind
	}
	name := a.nameOf(id)
	isRoot := kind == "route" && !strings.Contains(name, "/")
	if name == id || isRoot {
		return kind + " " + name
	}
	return name
}

// maintained holds the maintenance fields common to routes, frontends and settings.
type maintained struct {
	ID          string          `json:"id"`
	ModifyIndex uint64          `json:"modify_index"`
	Maintenance api.Maintenance `json:"maintenance"`
}

// maintenanceText describes when maintenance ends and which clients are exempt.
func maintenanceText(m api.Maintenance) string {
	if !m.On {
		return "off"
	}
	text := "until turned off"
	if m.Until != nil {
		text = "until " + m.Until.Format(time.RFC3339)
	}
	if len(m.Allow) > 0 {
		text += ", except for " + strings.Join(m.Allow, " ")
	}
	return text
}

type maintenanceRow struct {
	What string `json:"what"`
	maintained
}

// maintenanceRows returns the objects that are in maintenance.
func (a *app) maintenanceRows(ctx context.Context) ([]maintenanceRow, error) {
	rows := []maintenanceRow{}
	for _, n := range []struct{ name, path string }{{"everything", "/settings"}, {"frontend", "/frontends"}, {"route", "/routes"}} {
		resp, err := a.get(ctx, n.path, nil)
		if p, _ := problemOf(err); p.Code == api.CodeForbidden && n.path == "/settings" { // a site's token sees only that site
			continue
		}
		if err != nil {
			return nil, err
		}
		if n.path == "/settings" {
			resp.Body = asList(resp.Body)
		}
		all, err := client.Decode[[]maintained](resp)
		if err != nil {
			return nil, err
		}
		for _, o := range all {
			if o.Maintenance.On {
				rows = append(rows, maintenanceRow{n.name, o})
			}
		}
	}
	return rows, nil
}

// showMaintenance lists the objects that are in maintenance.
func (a *app) showMaintenance(ctx context.Context) error {
	rows, err := a.maintenanceRows(ctx)
	if err != nil {
		return err
	}
	if a.output == formatJSON || a.output == formatYAML {
		return a.emitValue(rows)
	}
	if len(rows) == 0 {
		fmt.Fprintln(a.stdout, "nothing is in maintenance")
		return nil
	}
	printTable(a.stdout, []column[maintenanceRow]{
		{head: "WHAT", cell: func(r maintenanceRow) string { return r.What }},
		{head: "ID", cell: func(r maintenanceRow) string { return r.ID }},
		{head: "MAINTENANCE", cell: func(r maintenanceRow) string { return maintenanceText(r.Maintenance) }},
	}, rows, false)
	return nil
}
