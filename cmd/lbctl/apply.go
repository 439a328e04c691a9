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

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/internal/manifest"
)

// fileCommands take -f for --file, which elsewhere means --force; see arrange.
func fileCommands() []string { return []string{"apply", "plan"} }

func (a *app) applyCmd(plan bool) *cobra.Command {
	cmd := &cobra.Command{
		Use: "apply -f FILE", Short: "Make the configuration what files say, in one change", Args: noArgs, Annotations: map[string]string{endless: "true"},
		Long: `Make the configuration what files say, in one change: YAML or JSON documents with lists of objects, each with its id, and
the cluster's settings:

  ` + strings.Join(jsonNames(reflect.TypeFor[api.ApplyInput]()), ", ") + `

All documents of all files are taken together; an object may be in one of them only. What is already so is not touched. With
--prune, objects that a list does not name are deleted, backends by draining; a list that is left out is not touched.
"lbctl example" prints a file to begin with, and "lbctl plan" shows what would change.

  lbctl apply -f lb.yaml
  lbctl apply -f pools.yaml -f shop.yaml --prune
  lbctl apply -f conf.d/              # its .yaml, .yml and .json files
  cat *.yaml | lbctl apply -f -

With --confirm-within 5m the cluster undoes the change by itself unless "lbctl confirm" comes in time: for changes that may cut
you off. What somebody else changes meanwhile is left alone then.`,
	}
	if plan {
		cmd.Use, cmd.Short = "plan -f FILE", "Show what apply would change"
		cmd.Long = "Show what `lbctl apply` with the same flags would change. Exit code 64 if that is nothing."
	}
	files := cmd.Flags().StringArray("file", nil, "a file, a folder, or - for standard input; also -f; repeat for several")
	prune := cmd.Flags().Bool("prune", false, "delete what the lists of the document do not name")
	within := new(time.Duration)
	if !plan {
		cmd.Flags().DurationVar(within, "confirm-within", 0, "undo all of it after this time, unless \"lbctl confirm\" comes before; from 1s to 24h")
	}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if len(*files) == 0 {
			return usagef("%s needs -f FILE", cmd.CommandPath())
		}
		m, err := a.readManifest(*files)
		if err != nil {
			return err
		}
		if err := checkPrune(m, *files, *prune); err != nil {
			return err
		}
		if m.Empty() {
			a.notef("warning: there is no configuration in %s", clean(strings.Join(*files, ", ")))
		}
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
		body, err := m.JSON()
		if err != nil {
			return err
		}
		if !cmd.Flags().Changed("timeout") {
			a.timeout = api.RestoreTime(len(body))
		}
		if err := a.applyDocument(cmd.Context(), body, q); err != nil {
			return located(err, m)
		}
		return nil
	}
	return cmd
}

func (a *app) exportCmd() *cobra.Command {
	return &cobra.Command{
		Use: "export", Short: "Print the configuration as apply takes it", Args: noArgs,
		Long: `Print the configuration as apply takes it, in YAML or with -o json in JSON: without what has its default, and without secrets,
which stay where the same objects are. Backends that are about to be removed are left out.

  lbctl export > lb.yaml
  lbctl apply -f lb.yaml               # changes nothing yet

For another cluster, secrets included, take "lbctl snapshot".`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			resp, err := a.get(cmd.Context(), "/apply", nil)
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
			return usagef("%s takes -o yaml or -o json, got %q", cmd.CommandPath(), a.output)
		},
	}
}

// readManifest reads all documents of files, folders and standard input.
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
			sources = append(sources, manifest.Source{Name: file, Text: text})
		}
	}
	schema := manifest.Schema{}
	for _, n := range append(a.resources(), settingsResource()) {
		schema[n.path] = n.input
	}
	m, err := manifest.Read(sources, schema)
	if err != nil {
		return nil, invalidError(err.Error())
	}
	return m, nil
}

// filesOf lists the configuration files of a folder, not of those below it; any other path is its own.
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
		return nil, invalidError(path + " has no file that ends in .yaml, .yml or .json")
	}
	return out, nil
}

// checkPrune refuses to delete what files without any text do not name: they are what a template that failed leaves.
func checkPrune(m *manifest.Manifest, files []string, prune bool) error {
	blank := m.Blank()
	if m.Empty() {
		blank = files
	}
	if !prune || len(blank) == 0 {
		return nil
	}
	return invalidError(fmt.Sprintf("%s: there is nothing in it, and --prune would delete what it should list; nothing was changed", strings.Join(blank, ", ")))
}

// located adds to the errors about a merged document where each object is written.
func located(err error, m *manifest.Manifest) error {
	var remote *client.Error
	if !errors.As(err, &remote) {
		return err
	}
	for i, e := range remote.Problem.Errors {
		if at := m.Locate(e.Pointer); at != "" {
			remote.Problem.Errors[i].Message += " (" + at + ")"
		}
	}
	return err
}

// applyDocument sends a whole configuration and prints what came of it.
func (a *app) applyDocument(ctx context.Context, body []byte, q url.Values) error {
	resp, err := a.do(ctx, client.Request{Method: http.MethodPost, Path: "/apply", Query: q, Body: body})
	if err != nil {
		return err
	}
	return a.saidApply(resp)
}

// saidApply prints the answer of /apply.
func (a *app) saidApply(resp *client.Response) error {
	out, err := client.Decode[api.ApplyResult](resp)
	if err != nil {
		return err
	}
	if a.output == formatJSON || a.output == formatYAML {
		err = a.emitDocument(resp.Body)
	} else {
		err = a.sayApply(out)
	}
	if err == nil && len(out.Objects) == 0 {
		return errUnchanged
	}
	return err
}

func (a *app) sayApply(out api.ApplyResult) error {
	if err := printObjectChanges(a.stdout, out.Objects); err != nil {
		return err
	}
	for _, ref := range out.Kept {
		fmt.Fprintf(a.stdout, "kept %s: backends that are not listed are in it\n", clean(ref))
	}
	n := map[string]int{}
	for _, o := range out.Objects {
		n[outcomeOf(o)]++
	}
	counts := fmt.Sprintf("%d created, %d updated, %d deleted", n[api.EffectCreated], n[api.EffectUpdated], n[api.EffectDeleted])
	switch {
	case len(out.Objects) == 0:
		fmt.Fprintln(a.stdout, "no changes: everything is already so")
	case out.DryRun:
		fmt.Fprintf(a.stdout, "plan: %s; nothing was changed\n", counts)
	default:
		fmt.Fprintf(a.stdout, "applied: %s by change %d\n", counts, out.Index)
		a.sayConfirm(out.Index, out.ConfirmBy)
	}
	return nil
}
