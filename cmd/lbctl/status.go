package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

// errFound says that status found what --fail-on names. It has been printed.
var errFound = errors.New("something needs attention")

func (a *app) statusCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "status", Short: "Say whether clients are served as they should be, and what needs attention", Args: noArgs,
		Long: `Say whether clients are served as they should be, and what needs attention, worst first: pools without a usable backend, failing
backends, failed requests, dead nodes, full disks, failing backups, certificates that end, addresses that nobody holds.`,
	}
	levels := []string{api.LevelCritical, api.LevelWarning, api.LevelNote}
	failOn := cmd.Flags().String("fail-on", "", "end with exit code 1 if there is something of this level or worse: "+strings.Join(levels, ", "))
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		least := slices.Index(levels, *failOn)
		if *failOn != "" && least < 0 {
			return usagef("--fail-on must be one of %s, got %q", strings.Join(levels, ", "), *failOn)
		}
		resp, err := a.get(cmd.Context(), "/health", nil)
		if err != nil {
			return err
		}
		h, err := client.Decode[api.ServiceHealth](resp)
		if err != nil {
			return err
		}
		switch a.output {
		case formatJSON, formatYAML:
			err = a.emitDocument(resp.Body)
		default:
			a.printService(h)
		}
		if err == nil && slices.ContainsFunc(h.Findings, func(f api.Finding) bool { return slices.Index(levels, f.Level) <= least }) {
			return errFound
		}
		return err
	}
	return cmd
}

func (a *app) printService(h api.ServiceHealth) {
	fmt.Fprintln(a.stdout, a.stdout.state(serviceLine(h)))
	for _, f := range h.Findings {
		since := ""
		if f.Since != nil {
			since = " (for " + short(max(a.now().Sub(*f.Since), 0)) + ")"
		}
		fmt.Fprintf(a.stdout, "\n%s %s%s\n", a.stdout.state(fmt.Sprintf("%-9s", clean(f.Level))), clean(f.Text), since)
		if f.Fix != "" {
			fmt.Fprintf(a.stdout, "%-9s %s\n", "", clean(f.Fix))
		}
	}
	if len(h.Missing) > 0 {
		fmt.Fprintf(a.stdout, "\nWithout the traffic of %s: no answer.\n", clean(strings.Join(h.Missing, ", ")))
	}
}

// serviceLine says the worst first, in one line.
func serviceLine(h api.ServiceHealth) string {
	if h.Level == api.LevelOK {
		return clean(h.Text) + "."
	}
	return strings.ToUpper(clean(h.Level)) + ": " + clean(h.Text) + "."
}

// serviceHealth asks for the line above; a node of an earlier version knows the cluster's only.
func (a *app) serviceHealth(ctx context.Context, c api.Cluster) (string, error) {
	h, err := fetch[api.ServiceHealth](ctx, a, "/health", nil)
	if errors.Is(err, client.ErrNotFound) {
		return clusterSummary(c), nil
	}
	return serviceLine(h), err
}
