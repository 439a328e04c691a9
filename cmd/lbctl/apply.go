package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/internal/manifest"
	"github.com/lbnode/lbnode/state"
)

// fileCommands returns the commands in which -f means --file instead of --force. See arrange.
func fileCommands() []string { return []string{"apply", "plan", "validate"} }

func (a *app) applyCmd(plan bool) *cobra.Command {
	cmd := &cobra.Command{
		Use: "apply -f FILE", Short: "Apply configuration files as one change", Args: noArgs, Annotations: map[string]string{noOverallTimeout: "true"},
		Long: `Apply configuration files as one change. The files contain YAML or JSON documents with sites, the cluster's
settings, and lists of objects that each have an id. The top-level keys are:

  ` + strings.Join(jsonNames(reflect.TypeFor[api.ApplyInput]()), ", ") + `

A site gets HTTPS as with "lbctl expose". Without backends, it leaves them to "lbctl deploy":

  sites:
    blog.example.com: 10.0.2.15:8080
    shop.example.com:
      aliases: [www.shop.example.com]
      paths:
        /api: [10.0.1.20:9000, 10.0.1.21:9000]

A document that declares "variables: [DOMAIN]" gets ${DOMAIN} from the environment. "!file PATH" stands for the contents of
a file, relative to the document.

All documents are merged, and an object may appear in only one of them. Objects that already match are left unchanged.
With --prune, objects that are missing from a list are deleted (backends are drained first). If a list is omitted, objects of
that kind are left unchanged. "lbctl example" prints a starter file, and "lbctl plan" shows what would change.

  lbctl apply -f lb.yaml
  lbctl apply -f pools.yaml -f shop.yaml --prune
  lbctl apply -f conf.d/              # all .yaml, .yml and .json files in the directory
  cat *.yaml | lbctl apply -f -

With --confirm-within 5m, the cluster rolls the change back unless you run "lbctl confirm" in time. Use it for changes that
could lock you out. The rollback does not undo other changes made in the meantime.`,
	}
	if plan {
		cmd.Use, cmd.Short = "plan -f FILE", "Show what apply would change"
		cmd.Long = "Show what `lbctl apply` would change with the same flags. Exits with code 64 if nothing would change."
	}
	files := cmd.Flags().StringArray("file", nil, "file, directory, or - for standard input (short form -f); repeatable")
	prune := cmd.Flags().Bool("prune", false, "delete objects that are missing from the document's lists")
	agree := cmd.Flags().Bool("agree-tos", false, "accept the Let's Encrypt terms of service; required when a site first uses it")
	email := cmd.Flags().String("email", "", "contact email address for Let's Encrypt; applies only on first use")
	within := new(time.Duration)
	if !plan {
		confirmFlag(cmd, within)
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if len(*files) == 0 {
			return usagef("%s requires -f FILE", cmd.CommandPath())
		}
		m, err := a.readManifest(*files)
		if err != nil {
			return err
		}
		if err := checkPrune(m, *files, *prune); err != nil {
			return err
		}
		if slices.Contains(*files, "-") && a.tty && !plan { // the file has used up standard input, so questions need the terminal
			if tty, err := os.Open("/dev/tty"); err == nil {
				defer tty.Close()
				a.stdin = tty
			}
		}
		if m.Empty() {
			a.notef("warning: no configuration found in %s", sanitize(strings.Join(*files, ", ")))
		}
		a.fileName = nameOfFiles(*files)
		q := url.Values{}
		if *prune {
			q.Set("prune", "true")
		}
		if plan {
			q.Set("dry_run", "true")
		}
		if *within != 0 {
			q.Set("confirm_within", within.String())
		}
		if *agree {
			m.Sections()["agree_tos"] = true
		}
		if *email != "" {
			m.Sections()["email"] = *email
		}
		return a.addSourceLocations(a.applyManifest(cmd, m, q), m)
	}
	return cmd
}

// nameOfFiles returns the name by which the cluster recognizes files. Each run of a CI job may have another directory.
func nameOfFiles(paths []string) string {
	var names []string
	for _, path := range paths {
		names = append(names, filepath.Base(path))
	}
	slices.Sort(names)
	return state.ShortHash(strings.Join(names, "/"))
}

// applyManifest applies the merged files. If the CA's terms of service must be accepted, it asks and tries again.
func (a *app) applyManifest(cmd *cobra.Command, m *manifest.Manifest, q url.Values) error {
	body, err := m.JSON()
	if err != nil {
		return err
	}
	if !cmd.Flags().Changed("timeout") {
		a.timeout = api.RestoreTime(len(body))
	}
	if err = a.applyDocument(cmd.Context(), body, q, m.FilledHeaders()...); !needsConsent(err, m.Sections()) {
		return err
	}
	if in, ok := a.stdin.(*os.File); !ok || !term.IsTerminal(int(in.Fd())) {
		return &hintedError{err, "add --agree-tos --email ADDRESS, or give the sites `issuer: local`"}
	}
	if err := a.askConsent(cmd.Context(), m.Sections()); err != nil {
		return err
	}
	m.Sections()["agree_tos"] = true
	return a.applyManifest(cmd, m, q)
}

func (a *app) exportCmd() *cobra.Command {
	var sites bool
	cmd := &cobra.Command{
		Use: "export", Short: "Print the configuration in the format that lbctl apply accepts", Args: noArgs,
		Long: `Print the configuration in the format that apply reads: YAML, or JSON with -o json. Default values, secrets and backends that
are being removed or were replaced are omitted. Applying the file to the same cluster keeps the existing secrets.

  lbctl export > lb.yaml
  lbctl apply -f lb.yaml      # changes nothing until you edit the file

On another cluster, apply names every missing secret. Put the secrets in a second file, under the key "secrets":

  lbctl apply -f lb.yaml -f secrets.yaml

To copy a whole cluster, including its secrets and tokens, use "lbctl snapshot".`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			q := url.Values{}
			if sites {
				q.Set("sites", "true")
			}
			resp, err := a.get(cmd.Context(), "/apply", q)
			if err != nil {
				return err
			}
			a.noteStale(resp)
			switch a.output {
			case formatJSON:
				return printJSON(a.stdout, resp.Body)
			case "", formatYAML:
				return manifest.WriteYAML(a.stdout, resp.Body)
			}
			return usagef("%s supports -o yaml and -o json, got %q", cmd.CommandPath(), a.output)
		},
	}
	cmd.Flags().BoolVar(&sites, "sites", false, "write sites in their short form; objects that do not fit it stay in their lists")
	return cmd
}

// readManifest reads and merges all documents from the given files, directories and standard input.
func (a *app) readManifest(paths []string) (*manifest.Manifest, error) {
	var sources []manifest.Source
	for _, path := range paths {
		files, err := filesOf(path)
		if err != nil {
			return nil, err
		}
		for _, file := range files {
			text, err := a.readText(file, api.MaxApply)
			if err != nil {
				return nil, err
			}
			sources = append(sources, manifest.Source{Name: file, Text: text, Inputs: a.inputsOf(file)})
		}
	}
	schema := manifest.Schema{"secrets": reflect.TypeFor[map[string]string](), "uploaded_certificates": reflect.TypeFor[api.UploadedCertificate]()}
	schema["sites"], schema["agree_tos"] = reflect.MapOf(reflect.TypeFor[string](), site.EntryType()), reflect.TypeFor[bool]()
	for _, n := range append(a.resources(), settingsResource()) {
		schema[n.path] = n.input
	}
	m, err := manifest.Read(sources, schema)
	if err != nil {
		var errs []api.FieldError
		unfilled, _ := errors.AsType[manifest.Errors](err)
		for _, text := range unfilled {
			errs = append(errs, api.FieldError{Message: text})
		}
		return nil, invalidError(err.Error(), errs...)
	}
	for _, text := range m.Warnings() {
		a.warn(text)
	}
	expandShorthands(m.Sections(), append(a.resources(), settingsResource()))
	return m, nil
}

// filesOf returns the configuration files in a directory, without recursing. Any other path is returned as is.
func filesOf(path string) ([]string, error) {
	if info, err := os.Stat(path); path == "-" || err != nil || !info.IsDir() {
		return []string{path}, nil
	}
	entries, err := os.ReadDir(path)
	if err != nil {
		return nil, err
	}
	var out []string
	for _, e := range entries {
		if ext := filepath.Ext(e.Name()); !e.IsDir() && slices.Contains([]string{".yaml", ".yml", ".json"}, ext) {
			out = append(out, filepath.Join(path, e.Name()))
		}
	}
	if len(out) == 0 {
		return nil, invalidError(path + " contains no .yaml, .yml or .json file")
	}
	return out, nil
}

// checkPrune rejects --prune if an input file is empty. An empty file usually comes from a failed template, and pruning
// would delete the objects that it should have listed.
func checkPrune(m *manifest.Manifest, files []string, prune bool) error {
	blank := m.Blank()
	if m.Empty() {
		blank = files
	}
	if !prune || len(blank) == 0 {
		return nil
	}
	return invalidError(fmt.Sprintf("%s is empty, so --prune would delete any objects that are meant to be defined there; nothing was changed", strings.Join(blank, ", ")))
}

// inputsOf returns the variables and the files that a document can refer to. Paths are relative to the document.
func (a *app) inputsOf(document string) *manifest.Inputs {
	return &manifest.Inputs{
		Getenv: func(name string) string { return a.env[name] },
		ReadFile: func(path string) (string, error) {
			if !filepath.IsAbs(path) {
				path = filepath.Dir(document) + string(filepath.Separator) + path // Join would turn ./- into standard input
			}
			return a.readFile(path)
		},
	}
}

// applyDocument sends a whole configuration to POST /apply and prints the result, without the values of the hidden headers.
func (a *app) applyDocument(ctx context.Context, body []byte, q url.Values, hidden ...manifest.Header) error {
	resp, err := a.do(ctx, client.Request{Method: http.MethodPost, Path: "/apply", Query: q, Body: body, File: a.fileName})
	if err != nil {
		return err
	}
	resp.Body, err = hideHeaders(resp.Body, hidden)
	if err != nil {
		return err
	}
	return a.printApplyResponse(ctx, resp)
}

// printApplyResponse prints the response of POST /apply.
func (a *app) printApplyResponse(ctx context.Context, resp *client.Response) error {
	out, err := client.Decode[api.ApplyResult](resp)
	if err != nil {
		return err
	}
	if a.output == formatJSON || a.output == formatYAML {
		err = a.emitDocument(resp.Body)
	} else {
		err = a.printApplyResult(out)
	}
	a.adviseLogins(ctx, out.Objects, out.DryRun)
	if err == nil && len(out.Objects) == 0 {
		return errUnchanged
	}
	return err
}

func (a *app) printApplyResult(out api.ApplyResult) error {
	if err := printObjectChanges(a.stdout, out.Objects); err != nil {
		return err
	}
	for _, ref := range out.Kept {
		why := "it still has backends that are not listed"
		if strings.HasPrefix(ref, "backend/") {
			why = "the file is out of date for its pool"
		}
		fmt.Fprintf(a.stdout, "kept %s: %s\n", sanitize(ref), why)
	}
	if n := len(out.UnlistedSites); n > 0 {
		const most = 5
		hosts := strings.Join(out.UnlistedSites[:min(n, most)], ", ")
		if n > most {
			hosts += fmt.Sprintf(" and %d more", n-most)
		}
		fmt.Fprintf(a.stdout, "kept %s: add --prune to remove the sites that are not in the file\n", sanitize(hosts))
	}
	for _, name := range out.MissingSecrets {
		fmt.Fprintf(a.stdout, "missing secret: %s\n", sanitize(name))
	}
	n := map[string]int{}
	for _, o := range out.Objects {
		n[outcomeOf(o)]++
	}
	counts := fmt.Sprintf("%d created, %d updated, %d deleted", n[api.EffectCreated], n[api.EffectUpdated], n[api.EffectDeleted])
	switch {
	case len(out.Objects) == 0:
		fmt.Fprintln(a.stdout, "no changes: the configuration is up to date")
	case out.DryRun:
		fmt.Fprintf(a.stdout, "plan: %s; nothing was changed\n", counts)
	default:
		fmt.Fprintf(a.stdout, "applied: %s as change %d\n", counts, out.Index)
		a.printConfirmHint(out.Index, out.ConfirmBy)
	}
	return nil
}
