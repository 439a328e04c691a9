package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/httpapi/importer"
	"github.com/lbnode/lbnode/internal/manifest"
)

// proxyImport is how the configuration of another proxy is taken over.
type proxyImport struct {
	name, title, files string
	read               func(ctx context.Context, files importer.Files, paths []string, rest string) (*importer.Plan, error)
	rest               bool // it can go on beside the nodes, for what they do not do
}

func proxyImports() []proxyImport {
	return []proxyImport{
		{name: "haproxy", title: "HAProxy", files: "/etc/haproxy/haproxy.cfg", read: func(ctx context.Context, f importer.Files, paths []string, _ string) (*importer.Plan, error) {
			return importer.HAProxy(ctx, f, paths)
		}},
		{name: "nginx", title: "nginx", files: "/etc/nginx/nginx.conf", read: importer.Nginx, rest: true},
	}
}

func (a *app) importProxyCmd(p proxyImport) *cobra.Command {
	cmd := &cobra.Command{
		Use: p.name + " FILE...", Short: "Take over a configuration of " + p.title, Args: cobra.ArbitraryArgs,
		Long: fmt.Sprintf(`Take over a configuration of %[1]s: its backends, pools, routes and certificates, in one change.

  lbctl import %[2]s --dry %[3]s                  # what would change
  lbctl import %[2]s --out lb.yaml %[3]s          # as a file to edit, for lbctl apply
  lbctl import %[2]s --confirm-within 5m %[3]s

It lists the lines that were left out or work in another way, with what to do about them, and what is to be set on each node.
If it cannot translate a line that could affect access, it locks the routes concerned and prints the command that unlocks them.
What is already so is not touched, so that the import can be repeated. docs/import.md says what becomes of what.`, p.title, p.name, p.files),
	}
	out := cmd.Flags().String("out", "", "write the configuration to this file, as lbctl apply takes it, and change nothing; - is standard output")
	within := cmd.Flags().Duration("confirm-within", 0, "undo it after this time, unless \"lbctl confirm\" comes before; from 1s to 24h. Certificates stay")
	rest := new(string)
	if p.rest {
		cmd.Flags().StringVar(rest, "rest", "", "HOST:PORT where "+p.title+" goes on with what nodes do not do, such as serving files; these requests are sent there")
	}
	cmd.RunE = func(cmd *cobra.Command, paths []string) error {
		if len(paths) == 0 {
			return usagef("%s needs the files of %s, such as %s; - is standard input", cmd.CommandPath(), p.title, p.files)
		}
		plan, err := p.read(cmd.Context(), configFiles{a}, paths, *rest)
		if err != nil {
			var missing *fs.PathError
			if errors.As(err, &missing) || errors.Is(err, context.Canceled) {
				return err
			}
			return invalidError(err.Error())
		}
		if *out != "" {
			return a.writePlan(plan, *out)
		}
		return a.applyPlan(cmd, plan, *within)
	}
	return cmd
}

// configFiles reads what configurations name.
type configFiles struct{ a *app }

// Read implements [importer.Files].
func (f configFiles) Read(path string) (string, error) { return f.a.readText(path, api.MaxApply) }

// Env implements [importer.Files].
func (f configFiles) Env(name string) string { return f.a.env[name] }

// Glob implements [importer.Files].
func (configFiles) Glob(pattern string) ([]string, error) {
	if info, err := os.Stat(pattern); err == nil && info.IsDir() {
		pattern = filepath.Join(pattern, "*")
	}
	found, err := filepath.Glob(pattern)
	if err == nil && len(found) == 0 { // Glob does not report a folder that is missing or unreadable
		_, err = os.ReadDir(filepath.Dir(pattern))
	}
	return slices.DeleteFunc(found, func(path string) bool {
		info, err := os.Stat(path)
		return err == nil && info.IsDir() // a broken link stays, so that reading it fails
	}), err
}

// writePlan writes a configuration for apply, with the remarks in front.
func (a *app) writePlan(plan *importer.Plan, path string) error {
	body, err := plan.Document()
	if err != nil {
		return err
	}
	var text, notes bytes.Buffer
	for _, c := range plan.Certificates {
		fmt.Fprintf(&notes, "\nlbctl add certificate %s --cert-file %s --key-file %s\n", c.ID, c.Chain, firstOf(c.Key, c.Chain))
	}
	plan.Report(&notes)
	for line := range strings.Lines(strings.TrimLeft(notes.String(), "\n")) {
		text.WriteString(strings.TrimRight("# "+line, " \n") + "\n")
	}
	if err := manifest.WriteYAML(&text, body); err != nil {
		return err
	}
	if path == "-" {
		_, err := a.stdout.Write(text.Bytes())
		return err
	}
	if err := os.WriteFile(path, text.Bytes(), 0o600); err != nil {
		return err
	}
	fmt.Fprintf(a.stdout, "%s has %s, %s and %s; nothing was changed\n", clean(path), count(len(plan.Pools), "pool"), count(len(plan.Backends), "backend"), count(len(plan.Routes), "route"))
	_, err = a.stdout.Write(notes.Bytes())
	return err
}

// applyPlan shows what would change, or does it.
func (a *app) applyPlan(cmd *cobra.Command, plan *importer.Plan, within time.Duration) error {
	body, err := plan.Document()
	if err != nil {
		return err
	}
	q := url.Values{}
	dry := a.dry
	if a.dry = false; dry { // the plan says more than the request
		q.Set("dry_run", "true")
	}
	if within != 0 {
		q.Set("confirm_within", within.String())
	}
	for _, c := range plan.Certificates {
		if err := a.importCertificate(cmd, c, dry); err != nil {
			return err
		}
	}
	if len(plan.Routes) > 0 {
		err = a.applyDocument(cmd.Context(), body, q)
	} else {
		a.notef("nothing in these files can be taken over")
		err = errUnchanged
	}
	if err == nil || errors.Is(err, errUnchanged) {
		w := a.stdout.Writer
		if a.output == formatJSON || a.output == formatYAML {
			w = a.stderr
		}
		plan.Report(w)
	}
	return err
}

// importCertificate stores a certificate with its key. One that cannot be read is for the operator.
func (a *app) importCertificate(cmd *cobra.Command, c importer.Certificate, dry bool) error {
	doc := map[string]any{"id": c.ID}
	for _, part := range []struct{ field, path string }{{"certificate", c.Chain}, {"private_key", firstOf(c.Key, c.Chain)}} {
		text, err := a.readPEM(part.path)
		if err != nil {
			a.notef("%s: %s; add it by hand: lbctl add certificate %s --cert-file %s --key-file %s", c.Mentioned, clean(err.Error()), c.ID, clean(c.Chain), clean(firstOf(c.Key, c.Chain)))
			return nil
		}
		doc[part.field] = text
	}
	if dry {
		a.notef("certificate %s would be that in %s", c.ID, clean(c.Chain))
		return nil
	}
	resp, err := a.send(cmd.Context(), http.MethodPost, client.Path("certificates"), doc)
	switch {
	case errors.Is(err, client.ErrConflict):
		a.notef("there is another certificate %s already; it stays", c.ID)
	case err != nil:
		return fmt.Errorf("certificate in %s: %w", c.Chain, err)
	case resp.Status == http.StatusCreated:
		a.notef("created certificate %s from %s", c.ID, clean(c.Chain))
	}
	return nil
}
