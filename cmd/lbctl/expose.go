package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/client"
)

// exposeResource returns the flags of "lbctl expose". Most are reused from the commands for the objects that make up a
// site.
func exposeResource() *resource {
	n := &resource{name: "site", input: reflect.TypeFor[api.ExposeInput](), fields: []field{
		{flag: "issuer", path: "issuer", usage: "issuer of the certificate: local, letsencrypt or an issuer's id (default: local for private names such as *.test, otherwise a public CA)"},
		{flag: "agree-tos", path: "agree_tos", typ: toggleField, usage: "accept the Let's Encrypt terms of service; required on first use"},
		{flag: "email", path: "email", usage: "contact email address for Let's Encrypt; applies only on first use"},
		{flag: "https", path: "https", typ: toggleField, usage: "get a certificate and redirect HTTP to HTTPS; --https=false serves plain HTTP (default true for a new site)"},
	}}
	n.fields = append(n.fields, field{flag: "redirect", path: "redirect", usage: "URL to redirect to, instead of using backends; without a path, it keeps the request's path"})
	for _, from := range []struct {
		*resource
		names string // names of the top-level JSON fields whose flags "lbctl expose" reuses
	}{
		{frontendResource(), "access auth rate_limit error_pages https"},
		{routeResource(), "timeouts request_headers response_headers compress max_body cors omit_via rewrite files"},
		{poolResource(), "algorithm protocol health sticky tls overload_protection"},
	} {
		for _, f := range from.fields {
			name, _, _ := strings.Cut(f.path, ".")
			taken := slices.ContainsFunc(n.fields, func(other field) bool { return other.flag == f.flag })
			if slices.Contains(strings.Fields(from.names), name) && f.only != "add" && !taken {
				f.path, f.only = from.name+"."+f.path, ""
				n.fields = append(n.fields, f)
			}
		}
	}
	return n
}

func (a *app) exposeCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "expose HOST[,HOST...][/PATH] [BACKEND...]",
		Short: "Put a site online with HTTPS, or update it",
		Long: `Expose creates a site in one change: a frontend that redirects to HTTPS, a route, a pool with the backends, and a
certificate. All four get the id site-HOST. If necessary, it also adds an issuer and listeners for ports 80 and 443.

Run it again to change the hosts, backends or settings. Backends that are no longer listed drain. Settings that you
omit are kept, and so are the backends if you list none. Logins and limits apply to all routes of the site's hosts.
One host without backends selects its site and removes no other host, unless you add --force.
HOST/PATH adds or changes a path of an existing site. "lbctl set site" adds and removes single hosts.
With --files DIR instead of backends, each node serves that directory from its own disk.

An update is rejected if it removes the site's first host, or if none of the backends that replace the healthy ones
passes its health check. Use --force to make the change anyway.

The command waits up to two minutes for the site to work, and then requests its URL through a node. If something is
missing, or an HTTP site gives a 5xx status or no response, it says so and exits with 7.`,
		Args: wantArgs(1, -1, "HOST"),
	}
	n := exposeResource()
	o := a.registerSiteFlags(cmd, "expose", n, "allow removing the site's first host, and replacing healthy backends with unhealthy ones",
		"dry-run wait force issuer agree-tos email https health-path users-file allow rate-limit max-body")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		doc, _, err := a.document(cmd, n)
		if err != nil {
			return err
		}
		if doc["redirect"] != nil || site.ParseRef(args[0]).IsPath() {
			return a.exposeRef(cmd, doc, o)
		}
		hosts := strings.Split(args[0], ",")
		if len(hosts) == 1 && len(args) == 1 && doc["backends"] == nil && !o.force { // the host only selects the site
			f, err := a.frontendOfHost(cmd.Context(), hosts[0])
			if err != nil {
				return err
			}
			if len(f.Hosts) > 1 && isSite(f) {
				if hosts = f.Hosts; len(doc) == 0 {
					a.notef("the site keeps its other hosts; to remove them, add --force")
				}
			}
		}
		if !put(doc, []string{"hosts"}, hosts) || len(args) > 1 && !put(doc, []string{"backends"}, splitCommas(args[1:])) {
			return usagef("-j must not set hosts or backends; give them as arguments")
		}
		out, err := a.expose(cmd.Context(), client.Request{Method: http.MethodPost, Path: "/expose"}, doc, o)
		if err != nil {
			return err
		}
		return a.finishSite(cmd.Context(), out, site.Ref{Path: "/"}, o)
	}
	return cmd
}

func splitCommas(args []string) []string { return strings.Split(strings.Join(args, ","), ",") }

// exposeArgument returns a description of the "lbctl expose" argument that corresponds to a JSON pointer in the request
// body.
func exposeArgument(cmd *cobra.Command, pointer string) (name string, ok bool) {
	args := cmd.Flags().Args()
	if !slices.Contains([]string{"expose", "deploy", "site"}, cmd.Name()) || len(args) == 0 {
		return "", false
	}
	list, index, _ := strings.Cut(strings.TrimPrefix(pointer, "/"), "/")
	switch i, err := strconv.Atoi(strings.TrimSuffix(index, "/address")); {
	case list == "hosts" && index == "":
		return "the list of hosts", true
	case list == "hosts":
		return "each host", true // no index is needed, because the server's message quotes the invalid host
	case list == "backends" && index == "":
		return "the BACKEND arguments", true
	case list == "backends" && err == nil && i >= 0 && len(args) > 1 && i < len(splitCommas(args[1:])):
		return fmt.Sprintf("backend %q", splitCommas(args[1:])[i]), true
	}
	return "", false
}

// withUpgradeHint adds a hint to the error of a node that is too old to have the /expose endpoints.
func withUpgradeHint(err error) error {
	if p, _ := problemOf(err); strings.HasPrefix(p.Detail, "there is nothing at /expose") {
		return &hintedError{err, "this command requires version 0.3.0; upgrade the nodes"}
	} else if strings.HasPrefix(p.Detail, "the path /sites/") {
		return &hintedError{errors.New("the node runs a version before 0.5.0, which cannot address one site or path"), "upgrade the nodes, or use `lbctl expose`"}
	}
	return err
}

func dryRunQuery(dry bool) url.Values {
	if dry {
		return url.Values{"dry_run": {"true"}}
	}
	return url.Values{}
}

// expose sends the request that creates or updates a site. If the CA's terms of service must be accepted and standard
// input is a terminal, it prompts the user and retries.
func (a *app) expose(ctx context.Context, r client.Request, doc map[string]any, o *siteFlags) (_ api.ExposeResult, err error) {
	if r.Body, err = json.Marshal(doc); err != nil {
		return api.ExposeResult{}, fmt.Errorf("encode the request: %w", err)
	}
	if err := a.checkSiteVersions(ctx); err != nil {
		return api.ExposeResult{}, err
	}
	r.Query = a.siteQuery(o.dry)
	if o.force {
		r.Query.Set("force", "true")
	}
	resp, err := a.do(ctx, r)
	if err == nil {
		resp.Body, err = hideHeaders(resp.Body, a.hiddenHeaders)
	}
	if err == nil {
		return client.Decode[api.ExposeResult](resp)
	}
	if !needsConsent(err, doc) {
		return api.ExposeResult{}, withUpgradeHint(err)
	}
	if !o.dry { // a dry run does not contact the CA, so it needs no consent
		if in, ok := a.stdin.(*os.File); !ok || !term.IsTerminal(int(in.Fd())) {
			return api.ExposeResult{}, &hintedError{err, "add --agree-tos --email ADDRESS, or use --issuer local"}
		}
		if err := a.askConsent(ctx, doc); err != nil {
			return api.ExposeResult{}, err
		}
	}
	doc["agree_tos"] = true
	return a.expose(ctx, r, doc, o)
}

// needsConsent reports whether a request failed because doc says nothing about the CA's terms of service.
func needsConsent(err error, doc map[string]any) bool {
	p, _ := problemOf(err)
	_, answered := doc["agree_tos"]
	return !answered && slices.ContainsFunc(p.Errors, func(e api.FieldError) bool { return e.Pointer == "/agree_tos" })
}

// askConsent asks the user to accept the CA's terms of service, and stores the user's email address in doc.
func (a *app) askConsent(ctx context.Context, doc map[string]any) error {
	in := bufio.NewReader(a.stdin)
	prompt := func(question string) string {
		fmt.Fprint(a.stderr, question)
		lines := make(chan string, 1)
		go func() { // if there is no input, this goroutine ends with the process
			line, _ := in.ReadString('\n') // a read error counts as an empty answer
			lines <- strings.TrimSpace(line)
		}()
		select {
		case line := <-lines:
			return line
		case <-ctx.Done():
			return ""
		}
	}
	answer := strings.ToLower(prompt("The certificate will come from Let's Encrypt.\nDo you accept its terms of service (https://letsencrypt.org/repository/)? [y/N] "))
	if answer != "y" && answer != "yes" {
		return errors.New("the terms were not accepted, so nothing was changed; use --issuer to choose another CA")
	}
	if doc["email"] == nil {
		doc["email"] = prompt("Email address for the CA (optional): ")
	}
	return ctx.Err()
}

func (a *app) unexposeCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "unexpose " + siteArg,
		Short: "Remove a site, or a path of a site",
		Long: `Unexpose removes a site with all of its hosts in one change, which lbctl rollback can undo. Issuers, listeners and
objects that something else uses are kept. In-flight requests finish. To remove only one host, run lbctl set site
with --remove-alias.`,
		Args:              wantArgs(1, 1, "HOST"),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	dry := cmd.Flags().Bool("dry-run", false, "show the changes without making them")
	a.siteConditionFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		ref := site.ParseRef(args[0])
		ref.Host, _, _ = strings.Cut(ref.Host, ",") // accept the same comma-separated hosts as "lbctl expose"
		return a.unexpose(cmd.Context(), ref.String(), *dry)
	}
	return cmd
}

// unexpose removes a site or a path.
func (a *app) unexpose(ctx context.Context, ref string, dry bool) error {
	if err := a.checkSiteVersions(ctx); err != nil {
		return err
	}
	resp, err := a.do(ctx, client.Request{Method: http.MethodDelete, Path: client.Path("expose", ref), Query: a.siteQuery(dry)})
	if err != nil {
		return withUpgradeHint(err)
	}
	out, err := client.Decode[api.ExposeResult](resp)
	if err != nil {
		return err
	}
	defer a.printConfirmHint(out.Index, out.ConfirmBy)
	return errors.Join(a.printSiteChange(out), a.emitSite(out, nil))
}

func (a *app) wantsDocument() bool { return a.output == formatJSON || a.output == formatYAML }

// emitSite prints the change and the site's status, if there is one, for -o json and -o yaml.
func (a *app) emitSite(out api.ExposeResult, status *api.SiteStatus) error {
	if !a.wantsDocument() {
		return nil
	}
	body, err := json.Marshal(struct {
		api.ExposeResult
		Status *api.SiteStatus `json:"status,omitempty"`
	}{out, status})
	if err != nil {
		return fmt.Errorf("encode the result: %w", err)
	}
	return a.emitDocument(body)
}

// printSiteChange prints the changed objects as text. A dry run also shows their fields.
func (a *app) printSiteChange(out api.ExposeResult) error {
	if a.wantsDocument() {
		return nil
	}
	if out.DryRun {
		if err := printObjectChanges(a.stdout, out.Objects); err != nil {
			return err
		}
	}
	for _, o := range out.Objects {
		switch {
		case out.DryRun:
		case outcomeOf(o) != o.Effect && outcomeOf(o) == api.EffectDeleted:
			fmt.Fprintf(a.stdout, "draining %s %s\n", sanitize(o.Kind), sanitize(firstOf(o.Name, o.ID)))
		default:
			fmt.Fprintf(a.stdout, "%s %s %s\n", sanitize(o.Effect), sanitize(o.Kind), sanitize(firstOf(o.Name, o.ID)))
		}
	}
	for _, ref := range out.Kept {
		fmt.Fprintf(a.stdout, "kept %s: it was added by hand, or something else uses it\n", sanitize(a.refName(ref)))
	}
	switch {
	case len(out.Objects) == 0:
		fmt.Fprintln(a.stdout, "no changes: the site is up to date")
	case out.DryRun:
		fmt.Fprintln(a.stdout, "dry run: nothing was changed")
	case a.hasSiteToken():
		fmt.Fprintf(a.stdout, "applied as change %d\n", out.Index)
	default:
		fmt.Fprintf(a.stdout, "applied as change %d; undo it with `lbctl rollback %d`\n", out.Index, out.Index)
	}
	return nil
}
