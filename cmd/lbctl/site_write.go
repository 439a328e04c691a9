package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/client"
)

// siteArg is the placeholder for a site or one of its paths in usage lines.
const siteArg = "HOST[/PATH]"

// siteResource returns the flags of "lbctl add site" and "lbctl set site", which extend those of "lbctl expose".
func siteResource() *resource {
	n := exposeResource()
	n.input = reflect.TypeFor[api.SiteInput]()
	n.fields = append(n.fields,
		field{flag: "alias", path: "aliases", typ: listField, usage: "host to add to the site; repeatable"},
		field{flag: "remove-alias", path: "remove_aliases", typ: listField, usage: "host to remove from the site; repeatable", only: "set"},
		field{flag: "main-host", path: "main_host", usage: "host that names the site; the previous one stays as an alias", only: "set"},
		field{flag: "auth-none", path: "frontend.auth.none", typ: toggleField, usage: "do not require the site's login on this path"},
	)
	for _, f := range responseFields() {
		if strings.HasPrefix(f.path, "respond.") {
			f.path = "route." + f.path
			f.usage = strings.Replace(f.usage, "; use it instead of --pool, or with @respond as a target in --split", ", instead of using backends", 1)
			n.fields = append(n.fields, f)
		}
	}
	return n
}

// siteFlags holds the flags that the commands which change a site have in common.
type siteFlags struct{ dry, wait, force bool }

// registerSiteFlags adds the flags of n and of siteFlags to cmd, and lists the common ones first.
func (a *app) registerSiteFlags(cmd *cobra.Command, verb string, n *resource, forceUsage, commonNames string) *siteFlags {
	var o siteFlags
	cmd.Flags().BoolVar(&o.dry, "dry-run", false, "show the changes without making them")
	cmd.Flags().BoolVar(&o.wait, "wait", true, "wait until the backends are healthy and the certificate is issued")
	cmd.Flags().BoolVar(&o.force, "force", false, forceUsage)
	a.siteConditionFlags(cmd)
	common := strings.Fields(commonNames)
	rank := func(f field) int { return slices.Index(append(common, f.flag), f.flag) }
	register(cmd, verb, slices.SortedStableFunc(slices.Values(n.fields), func(x, y field) int { return rank(x) - rank(y) }))
	for _, name := range common {
		_ = cmd.Flags().SetAnnotation(name, commonFlags, []string{"true"}) // cannot fail: the flag is registered
	}
	cmd.ValidArgsFunction = cobra.NoFileCompletions
	cmd.Annotations = map[string]string{noOverallTimeout: "true"}
	return &o
}

// siteConditionFlags adds the flags that make the change of a site depend on its version, or on a confirmation.
func (a *app) siteConditionFlags(cmd *cobra.Command) {
	confirmFlag(cmd, &a.confirmWithin)
	cmd.Flags().Uint64Var(&a.ifMatch, "if-match", 0, "write only if the site still has this version, as shown by \"lbctl show site -o json\"; 0 means any")
}

// siteQuery returns the parameters of a request that changes a site.
func (a *app) siteQuery(dry bool) url.Values {
	q := dryRunQuery(dry)
	if a.confirmWithin != 0 {
		q.Set("confirm_within", a.confirmWithin.String())
	}
	return q
}

// checkSiteVersions rejects --if-match for a node before version 0.6.0, which would ignore it.
func (a *app) checkSiteVersions(ctx context.Context) error {
	if a.ifMatch == 0 || a.dry {
		return nil
	}
	all, err := fetch[[]api.Site](ctx, a, "/sites", nil)
	if slices.ContainsFunc(all, func(s api.Site) bool { return s.ID != "" && s.Version == 0 }) {
		return errors.New("--if-match for a site requires version 0.6.0; upgrade the nodes")
	}
	return err
}

const forceBackends = "allow replacing healthy backends with unhealthy ones"

func (a *app) addSiteCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "site " + siteArg + " [BACKEND...]", Aliases: []string{"sites"}, Short: "Create a site, or a path of a site", Args: wantArgs(1, -1, siteArg),
		Long: `Create a site with HTTPS, as lbctl expose does, or add a path to a site. A path serves all hosts of its site, and behaves
like the enclosing path in everything that it does not set, including its backends.`,
	}
	n := siteResource()
	o := a.registerSiteFlags(cmd, "add", n, forceBackends, "dry-run wait alias redirect issuer agree-tos email https health-path users-file allow rate-limit max-body")
	keysFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return a.changeSite(cmd, n, o, http.MethodPost) }
	return cmd
}

func (a *app) setSiteCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "site " + siteArg + " [BACKEND...]", Aliases: []string{"sites"}, Short: "Change a site, or a path of a site", Args: wantArgs(1, -1, siteArg),
		Long: `Change only the settings that you name. Any host of a site stands for the site. Logins, access lists and limits cover all
of its hosts and paths, and a warning names each path that has its own instead. Removing a user also removes that user
from those paths. Settings for backends apply to those of the named site or path, and a warning names the others.

--set takes every key of a file of sites, as in --set max_connections=100 --set listeners=[internal].

--redirect keeps the backends, and --redirect "" returns to them. If the URL has another host of the same site, only the
named host redirects.`,
	}
	n := siteResource()
	o := a.registerSiteFlags(cmd, "set", n, forceBackends, "dry-run wait alias remove-alias main-host redirect health-path add-user remove-user allow rate-limit max-body")
	keysFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return a.changeSite(cmd, n, o, http.MethodPatch) }
	return cmd
}

// changeSite runs "lbctl add site" or "lbctl set site".
func (a *app) changeSite(cmd *cobra.Command, n *resource, o *siteFlags, method string) error {
	doc, _, err := a.document(cmd, n)
	if err != nil {
		return err
	}
	ref, err := placeSiteArgs(doc, cmd.Flags().Args())
	if err != nil {
		return err
	}
	entry, err := a.siteKeys(cmd)
	if err != nil {
		return err
	}
	if entry.Present() && !put(doc, []string{"entry"}, entry) {
		return usagef("--set and -j both set /entry")
	}
	if len(doc) == 0 && method == http.MethodPatch {
		return usagef("%s requires backends or at least one setting; see --help", cmd.CommandPath())
	}
	out, err := a.sendSite(cmd.Context(), method, ref, doc, o)
	if errors.Is(err, client.ErrNotFound) && !ref.IsPath() {
		return &hintedError{err, "`lbctl show sites` lists the sites, and `lbctl add site` creates one"}
	} else if err != nil {
		return err
	}
	a.warnOfScheme(cmd.Flags().Arg(0), out)
	takesTime := func(name string) bool { return doc[name] != nil || entry.Has(name) }
	needsCheck := cmd.Flags().Changed("files") || slices.ContainsFunc([]string{"backends", "aliases", "main_host", "https", "issuer", "redirect", "files"}, takesTime)
	o.wait = o.wait && needsCheck
	if err := a.finishSite(cmd.Context(), out, ref, o); err != nil || len(out.Objects) > 0 || o.dry {
		return err
	}
	return errUnchanged
}

// placeSiteArgs stores the aliases and backends among a command's arguments in doc, and returns the site or path.
func placeSiteArgs(doc map[string]any, args []string) (site.Ref, error) {
	ref := site.ParseRef(args[0])
	if hosts := strings.Split(ref.Host, ","); len(hosts) > 1 {
		ref.Host = site.NormalizeHost(hosts[0])
		if !put(doc, []string{"aliases"}, hosts[1:]) {
			return ref, usagef("give the aliases either in the first argument or with --alias")
		}
	}
	if ref.Host == "" {
		return ref, usagef("the site must be HOST or HOST/PATH, such as shop.example.com/api, got %q", args[0])
	}
	if len(args) > 1 && !put(doc, []string{"backends"}, splitCommas(args[1:])) {
		return ref, usagef("-j must not set backends; give them as arguments")
	}
	for _, part := range []string{"frontend", "route"} {
		if patch, ok := doc[part].(map[string]any); ok {
			resetDisabled(patch)
		}
	}
	return ref, nil
}

// sendSite sends a request that adds or changes a site or a path.
func (a *app) sendSite(ctx context.Context, method string, ref site.Ref, doc map[string]any, o *siteFlags) (api.ExposeResult, error) {
	out, err := a.expose(ctx, client.Request{Method: method, Path: client.Path("sites", ref.String())}, doc, o)
	remote, ok := errors.AsType[*client.Error](err)
	if !ok {
		return out, err
	}
	for i, e := range remote.Problem.Errors { // point to the flag that has set the route's field
		switch field, _, _ := strings.Cut(strings.TrimPrefix(e.Pointer, "/route/"), "/"); {
		case field == "redirect" && doc["redirect"] != nil:
			remote.Problem.Errors[i].Pointer = "/redirect"
		case ref.IsPath() && slices.Contains(site.FieldsOf("frontend", false), field):
			remote.Problem.Errors[i].Pointer = strings.Replace(e.Pointer, "/route/", "/frontend/", 1)
		}
	}
	return out, err
}

// exposeRef runs "lbctl expose" for a path or a redirect, which POST /expose cannot describe.
func (a *app) exposeRef(cmd *cobra.Command, doc map[string]any, o *siteFlags) error {
	ref, err := placeSiteArgs(doc, cmd.Flags().Args())
	if err != nil {
		return err
	}
	method := http.MethodPatch
	if _, err := a.siteDetail(cmd.Context(), ref); errors.Is(err, client.ErrNotFound) || a.dry {
		method = http.MethodPost
	}
	out, err := a.sendSite(cmd.Context(), method, ref, doc, o)
	if err != nil {
		return err
	}
	a.warnOfScheme(cmd.Flags().Arg(0), out)
	return a.finishSite(cmd.Context(), out, ref, o)
}

// warnOfScheme warns if arg names a site as http://HOST, but the site redirects to HTTPS. Other proxies take that scheme
// as a request for plain HTTP.
func (a *app) warnOfScheme(arg string, out api.ExposeResult) {
	if strings.HasPrefix(arg, "http://") && strings.HasPrefix(out.URL, "https://") {
		a.notef("warning: the site uses HTTPS, because http:// in its name has no effect; set --https=false for plain HTTP")
	}
}

// finishSite prints the change of a site, and waits for the site if the flags ask for that.
func (a *app) finishSite(ctx context.Context, out api.ExposeResult, ref site.Ref, o *siteFlags) (err error) {
	if err := a.printSiteChange(out); err != nil {
		return err
	}
	a.printConfirmHint(out.Index, out.ConfirmBy)
	a.adviseLogins(ctx, out.Objects, out.DryRun)
	var status *api.SiteStatus
	if o.wait && !o.dry {
		ref.Host = out.ID
		status, err = a.awaitSite(ctx, ref, out.Index)
	} else if !a.wantsDocument() && !o.dry {
		fmt.Fprintln(a.stdout, sanitize(out.URL))
	}
	return errors.Join(a.emitSite(out, status), err)
}

func (a *app) deleteSiteCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "site " + siteArg + "...", Aliases: []string{"sites"}, Short: "Remove a site, or a path of a site", Args: wantArgs(1, -1, siteArg),
		Long: `Remove a site with its hosts, paths and backends in one change, which lbctl rollback can undo. The requests of a removed
path go to the enclosing path. To remove only an alias, use lbctl set site --remove-alias.`,
		ValidArgsFunction: a.listed("/sites", "hosts", "%v"),
	}
	dry := cmd.Flags().Bool("dry-run", false, "show the changes without making them")
	a.siteConditionFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, refs []string) error {
		if err := a.checkSingleObjectFlags(refs); err != nil {
			return err
		}
		return each(refs, func(ref string) error { return a.unexpose(cmd.Context(), ref, *dry) })
	}
	return cmd
}
