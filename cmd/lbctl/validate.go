package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/change/document"
)

// errWarnings means that a valid file has warnings, and --fail-on-warning is set.
var errWarnings = errors.New("the configuration has warnings, and --fail-on-warning is set")

func (a *app) validateCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "validate -f FILE", Short: "Check configuration files without a cluster", Args: noArgs,
		Long: `Check the syntax and the fields of files for "lbctl apply", and print each error with its line. Exits with code 8 if there
are errors. Settings of sites that would do nothing get a warning, and exit code 4 with --fail-on-warning.
Only "lbctl plan" finds references to missing objects, conflicts between objects and missing secrets.`,
	}
	files := cmd.Flags().StringArray("file", nil, "file, directory, or - for standard input (short form -f); repeatable")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if len(*files) == 0 {
			return usagef("%s requires -f FILE", cmd.CommandPath())
		}
		m, err := a.readManifest(*files)
		if err != nil {
			return err
		}
		if m.Empty() {
			return invalidError("no configuration found in " + strings.Join(*files, ", "))
		}
		body, err := m.JSON()
		if err != nil {
			return err
		}
		found, err := document.Check(body)
		if err != nil {
			return err
		}
		a.locateErrors(found.Warnings, m)
		for _, w := range found.Warnings {
			a.warn(w.String())
		}
		if len(found.Errors) > 0 {
			a.locateErrors(found.Errors, m)
			return invalidError("the configuration is not valid", found.Errors...)
		}
		if len(found.Warnings) > 0 && a.failOnWarning {
			return errWarnings
		}
		if !a.wantsDocument() {
			fmt.Fprintln(a.stdout, "the configuration is valid")
		}
		return nil
	}
	return cmd
}

func (a *app) schemaCmd() *cobra.Command {
	return &cobra.Command{
		Use: "schema", Short: "Print a JSON Schema of configuration files, for editors", Args: noArgs,
		Long: `Print a JSON Schema of the files for "lbctl apply". Save it as lbnode.schema.json, and start each YAML file with this
line to get completion and checks in editors that use the YAML language server:

  # yaml-language-server: $schema=lbnode.schema.json`,
		RunE: func(*cobra.Command, []string) error {
			return printJSON(a.stdout, []byte(document.Schema))
		},
	}
}
