package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
)

const (
	flagSortBy  = "sort-by"
	sortByUsage = "sort by `COLUMN`; use -COLUMN for descending order"
)

// view wraps a read-only command and implements the flags that such commands share.
type view struct {
	*app
	show             func(*cobra.Command, []string) error
	watch, noHeaders bool
	sortBy           string
	every            time.Duration
}

// addViewFlags adds --watch to read-only commands, and --sort-by and --no-headers to those that print tables.
func (a *app) addViewFlags(cmd *cobra.Command) {
	name := commandName(cmd)
	plain := slices.Contains([]string{"status", "show settings", "snapshot schedule"}, name)
	if !plain && !strings.HasPrefix(name, "show ") && cmd.Name() != "list" && name != "history" && name != "cluster status" {
		return
	}
	v := &view{app: a, show: cmd.RunE}
	cmd.RunE = v.run
	cmd.Annotations = map[string]string{noOverallTimeout: "true"} // --timeout applies per request, since a long list spans many pages
	f := cmd.Flags()
	f.BoolVarP(&v.watch, "watch", "w", false, "refresh the output until you press q or Ctrl-C")
	f.DurationVar(&v.every, "interval", 2*time.Second, "time between updates with --watch")
	if !plain {
		f.StringVar(&v.sortBy, flagSortBy, "", sortByUsage)
		f.BoolVar(&v.noHeaders, "no-headers", false, "omit the table header")
		a.offerForFlag(cmd, flagSortBy, v.completeColumns)
	}
}

func (v *view) run(cmd *cobra.Command, args []string) error {
	if v.output == "" && (v.sortBy != "" || v.noHeaders || v.watch && cmd.Name() == "backend" && len(args) == 0) {
		v.output = formatTable
	}
	switch {
	case v.sortBy != "" && v.output != formatTable && v.output != formatWide:
		return usagef("--sort-by works only with tables, not with -o %s", v.output)
	case v.watch:
		return v.follow(cmd, args)
	case v.sortBy == "":
		v.stdout.noHeaders = v.noHeaders
		return v.show(cmd, args)
	}
	text, _, err := v.render(cmd, args)
	fmt.Fprint(v.stdout, text)
	return err
}

// render runs the command and returns its output and the columns of its tables.
func (v *view) render(cmd *cobra.Command, args []string) (text string, heads []string, err error) {
	var buf bytes.Buffer
	stdout := v.stdout
	defer func() { v.stdout = stdout }()
	v.stdout = &printer{Writer: &buf, colour: stdout.colour, noHeaders: v.noHeaders, sortBy: v.sortBy, nameOf: stdout.nameOf}
	err = v.show(cmd, args)
	if err := v.stdout.checkSort(); err != nil {
		return "", nil, err
	}
	return buf.String(), v.stdout.heads, err
}

// follow implements --watch by running the command repeatedly and showing its output when it changes.
func (v *view) follow(cmd *cobra.Command, args []string) error {
	return v.refresh(cmd.Context(), v.every, func(ctx context.Context, _ int) ([]string, error) {
		cmd.SetContext(ctx)
		text, _, err := v.render(cmd, args)
		if errors.Is(err, errFound) || text != "" && exitCode(err) == exitNotFound {
			v.report(err)
			err = nil
		}
		if v.output == formatYAML {
			text = "---\n" + text
		}
		return linesOf(text), err
	})
}

// completeColumns completes --sort-by, running the command to discover its columns.
func (v *view) completeColumns(cmd *cobra.Command, args []string, typed string) ([]string, cobra.ShellCompDirective) {
	ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
	defer cancel()
	cmd.SetContext(ctx)
	v.output, v.sortBy = formatTable, ""
	_, heads, _ := v.render(cmd, args) // ignore the error: a failed command yields no column names to complete
	return offerColumns(heads, typed)
}

func offerColumns(heads []string, typed string) ([]string, cobra.ShellCompDirective) {
	if strings.HasPrefix(typed, "-") {
		for i := range heads {
			heads[i] = "-" + heads[i]
		}
	}
	return offer(heads, typed)
}
