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

// errFound means that "lbctl status" found a problem at or above the --fail-on level. The problem has already been
// printed.
var errFound = errors.New("something needs attention")

func (a *app) statusCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "status", Short: "Show whether the service is healthy and what needs attention", Args: noArgs,
		Long: `Show whether the service is healthy, and list problems with the most serious first: pools without a usable backend, failing
backends, failed requests, dead nodes, full disks, failing backups, expiring certificates and unassigned virtual addresses.`,
	}
	levels := []string{api.LevelCritical, api.LevelWarning, api.LevelNote}
	failOn := cmd.Flags().String("fail-on", "", "exit with code 1 if there is a finding of this level or worse: "+strings.Join(levels, ", "))
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		least := slices.Index(levels, *failOn)
		if *failOn != "" && least < 0 {
			return usagef("--fail-on must be one of %s, got %q", strings.Join(levels, ", "), *failOn)
		}
		h, resp, err := invoke(cmd.Context(), a, (*client.Client).ServiceHealth)
		if err != nil {
			return err
		}
		switch a.output {
		case formatJSON, formatYAML:
			err = a.emitDocument(resp.Body)
		default:
			a.printService(h)
		}
		fails := func(f api.Finding) bool { return slices.Index(levels, f.Level) <= least && f.Code != "maintenance" }
		if err == nil && slices.ContainsFunc(h.Findings, fails) {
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
		fmt.Fprintf(a.stdout, "\n%s %s%s\n", a.stdout.state(fmt.Sprintf("%-9s", sanitize(f.Level))), sanitize(f.Text), since)
		if f.Fix != "" {
			fmt.Fprintf(a.stdout, "%-9s %s\n", "", sanitize(f.Fix))
		}
		if f.Requests != "" {
			fmt.Fprintf(a.stdout, "%-9s to see the failed requests, run `%s`\n", "", sanitize(a.requestsCommand(f.Requests)))
		}
	}
	if j := h.Join; j != nil && j.Invite {
		fmt.Fprintln(a.stdout, "\nTo add a node, run `lbctl node invite`.")
	} else if j != nil {
		fmt.Fprintf(a.stdout, "\n%s\n  %s\n", sanitize(j.Text), sanitize(j.Command))
	}
	if len(h.Missing) > 0 {
		fmt.Fprintf(a.stdout, "\nTraffic on %s is not included: no response.\n", sanitize(strings.Join(h.Missing, ", ")))
	}
	for _, m := range h.Unchecked {
		fmt.Fprintf(a.stdout, "\nProblems with backups, JWT keys or degraded states on %s may be missing: %s.\n", sanitize(m.Node), sanitize(m.Reason))
	}
}

// serviceLine returns a one-line summary of the most serious problem in the health report.
func serviceLine(h api.ServiceHealth) string {
	if h.Level == api.LevelOK {
		return sanitize(h.Text) + "."
	}
	return strings.ToUpper(sanitize(h.Level)) + ": " + sanitize(h.Text) + "."
}

// serviceHealth returns the one-line status summary. Older nodes have no GET /health, so it falls back to the cluster
// summary.
func (a *app) serviceHealth(ctx context.Context, c api.Cluster) (string, error) {
	h, _, err := invoke(ctx, a, (*client.Client).ServiceHealth)
	if errors.Is(err, client.ErrNotFound) {
		return clusterSummary(c), nil
	}
	return serviceLine(h), err
}
