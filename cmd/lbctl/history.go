package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/client"
)

func (a *app) historyCmd() *cobra.Command {
	cmd := &cobra.Command{Use: "history", Short: "Show who changed what, and when", Args: cobra.ArbitraryArgs}
	f := cmd.Flags()
	f.Int("limit", 20, "maximum number of changes to show")
	f.Uint64("before", 0, "show only changes before this index")
	f.String("kind", "", "filter by kind of object: "+strings.Join(changedKinds(), ", "))
	f.String("id", "", "filter by object id, by a site's HOST[/PATH], or by a backend's address")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			return requireSubcommand(cmd, args)
		}
		return a.history(cmd)
	}
	cmd.AddCommand(
		&cobra.Command{
			Use: "show INDEX", Short: "Show one change with the old and new values", Args: wantArgs(1, 1, "INDEX"),
			RunE: func(cmd *cobra.Command, args []string) error { return a.showChange(cmd, args[0]) },
		},
		&cobra.Command{
			Use: "diff FROM [TO]", Short: "Show what changed between index FROM and index TO (default: now)", Args: wantArgs(1, 2, "FROM"),
			RunE: func(cmd *cobra.Command, args []string) error { return a.diff(cmd, args) },
		},
	)
	return cmd
}

func (a *app) history(cmd *cobra.Command) error {
	q := url.Values{}
	for _, name := range []string{"limit", "before", "kind", "id"} {
		if f := cmd.Flags().Lookup(name); f.Changed || name == "limit" {
			q.Set(name, f.Value.String())
		}
	}
	resp, err := a.get(cmd.Context(), "/history", q)
	if err != nil {
		return err
	}
	a.noteStale(resp)
	if a.output == formatJSON || a.output == formatYAML {
		return a.emitDocument(resp.Body)
	}
	changes, err := client.Decode[[]api.Change](resp)
	if err != nil {
		return err
	}
	if a.output == formatName {
		for _, c := range changes {
			fmt.Fprintln(a.stdout, c.Index)
		}
		return nil
	}
	for i, c := range changes {
		changes[i].Summary = a.summary(c.NamedSummary, c.Summary)
	}
	printTable(a.stdout, []column[api.Change]{
		{head: "INDEX", cell: func(c api.Change) string { return strconv.FormatUint(c.Index, 10) }},
		{head: "WHEN", cell: func(c api.Change) string { return a.ago(c.Time) }},
		{head: "TIME", cell: func(c api.Change) string { return changeTime(c) }, wide: true},
		{head: "ACTOR", cell: func(c api.Change) string { return c.Actor }},
		{head: "REQUEST", cell: func(c api.Change) string { return c.RequestID }, wide: true},
		{head: "CHANGE", cell: changeSummary},
	}, changes, a.output == formatWide)
	return nil
}

// changeSummary formats a change's summary and note on one line.
func changeSummary(c api.Change) string {
	if c.Verdict != nil {
		c.Summary += " (" + c.Verdict.State + ")"
	}
	if c.Note == "" {
		return c.Summary
	}
	return fmt.Sprintf("%s, note: %s", c.Summary, c.Note)
}

func changeTime(c api.Change) string { return c.Time.UTC().Format("2006-01-02 15:04:05Z") }

func (a *app) showChange(cmd *cobra.Command, index string) error {
	if _, err := parseIndex(index); err != nil {
		return err
	}
	resp, err := a.get(cmd.Context(), client.Path("history", index), nil)
	if err != nil {
		return err
	}
	if a.output == formatJSON || a.output == formatYAML {
		return a.emitDocument(resp.Body)
	}
	c, err := client.Decode[api.Change](resp)
	if err != nil {
		return err
	}
	printFacts(a.stdout, []fact{
		{"Index", strconv.FormatUint(c.Index, 10)},
		{"Time", changeTime(c) + " (" + a.ago(c.Time) + ")"},
		{"Actor", c.Actor},
		{"Request", c.RequestID},
		{"Change", a.summary(c.NamedSummary, c.Summary)},
		{"Note", c.Note},
		{"Verdict", changeVerdictText(c.Verdict)},
	})
	fmt.Fprintln(a.stdout)
	if c.Truncated {
		a.notef("note: this change was too large to be stored in full")
	}
	return printObjectChanges(a.stdout, c.Objects)
}

func (a *app) diff(cmd *cobra.Command, args []string) error {
	q := url.Values{}
	for i, name := range []string{"from", "to"}[:len(args)] {
		if _, err := parseIndex(args[i]); err != nil {
			return err
		}
		q.Set(name, args[i])
	}
	resp, err := a.get(cmd.Context(), "/history/diff", q)
	if err != nil {
		return err
	}
	a.noteStale(resp)
	if a.output == formatJSON || a.output == formatYAML {
		return a.emitDocument(resp.Body)
	}
	d, err := client.Decode[api.Diff](resp)
	if err != nil {
		return err
	}
	if len(d.Objects) == 0 {
		fmt.Fprintf(a.stdout, "no differences between %d and %d\n", d.From, d.To)
		return nil
	}
	return printObjectChanges(a.stdout, d.Objects)
}

func parseIndex(s string) (uint64, error) {
	n, err := strconv.ParseUint(s, 10, 63)
	if err != nil {
		return 0, usagef("the index must be a number from `lbctl history`, got %q", s)
	}
	return n, nil
}

// printObjectChanges prints one line per changed object, followed by one line per changed field.
func printObjectChanges(w *printer, objects []api.ObjectChange) error {
	sign := map[string]string{api.EffectCreated: "+", api.EffectDeleted: "-", api.EffectUpdated: "~"}
	style := map[string]string{api.EffectCreated: styleGreen, api.EffectDeleted: styleRed, api.EffectUpdated: styleYellow}
	for _, o := range objects {
		effect, how := outcomeOf(o), ""
		if effect != o.Effect {
			how = " (drains, then is removed)"
		}
		if o.Inherited {
			how = " (inherited)"
		}
		fmt.Fprintln(w, w.paint(style[effect], sanitize(fmt.Sprintf("%s %s %s%s", firstOf(sign[effect], "?"), o.Kind, changeLabel(o), how))))
		before, err := decodeObject(o.Before)
		if err != nil {
			return err
		}
		after, err := decodeObject(o.After)
		if err != nil {
			return err
		}
		switch {
		case before == nil || after == nil:
			whole := before
			if whole == nil {
				whole = after
			}
			for _, pointer := range fieldsToShow(o.Set, whole) {
				fmt.Fprintf(w, "    %s: %s\n", sanitize(fieldName(pointer)), compact(valueAt(whole, pointer)))
			}
		default:
			printFields(w, o.Fields, before, after)
		}
	}
	return nil
}

// outcomeOf returns the eventual effect of a change. Decommissioning a backend counts as deleting it, since it is
// removed after draining.
func outcomeOf(o api.ObjectChange) string {
	var after objectMeta
	if o.Effect == api.EffectUpdated && slices.Contains(o.Fields, "/admin_state") && json.Unmarshal(o.After, &after) == nil && after.AdminState == "decommissioned" {
		return api.EffectDeleted
	}
	return o.Effect
}

// fieldsToShow returns the fields to print for a created or deleted object. These are normally the fields that the API
// reports as differing from their defaults. Version 0.1.0 reports none, so if fields is empty, it returns all fields of
// the object except the ID.
func fieldsToShow(fields []string, whole map[string]any) []string {
	if len(fields) > 0 {
		return fields
	}
	for _, name := range sortedKeys(whole) {
		if name != "id" {
			fields = append(fields, "/"+name)
		}
	}
	return fields
}

func fieldName(pointer string) string {
	return strings.ReplaceAll(strings.TrimPrefix(pointer, "/"), "/", ".")
}

func printFields(w *printer, fields []string, before, after map[string]any) {
	for _, pointer := range fields {
		if slices.ContainsFunc(fields, func(f string) bool { return strings.HasPrefix(f, pointer+"/") }) {
			continue // the nested field shows the difference
		}
		name := fieldName(pointer)
		was, now := valueAt(before, pointer), valueAt(after, pointer)
		// The API omits secrets such as private keys, and PEM is too long for one line.
		if pointer == "/secret" || was == nil && now == nil || isPEM(was) && isPEM(now) {
			fmt.Fprintf(w, "    %s: changed\n", sanitize(name))
			continue
		}
		fmt.Fprintf(w, "    %s: %s -> %s\n", sanitize(name), compact(was), compact(now))
	}
}

func isPEM(v any) bool {
	s, ok := v.(string)
	return ok && strings.HasPrefix(s, "-----BEGIN ")
}

// decodeObject decodes a JSON object. It returns nil for null or empty input.
func decodeObject(raw json.RawMessage) (map[string]any, error) {
	var m map[string]any
	d := json.NewDecoder(bytes.NewReader(raw))
	d.UseNumber()
	if len(raw) == 0 {
		return nil, nil
	}
	if err := d.Decode(&m); err != nil {
		return nil, fmt.Errorf("decode the response: %w", err)
	}
	return m, nil
}

// valueAt returns the value at a JSON pointer (RFC 6901) in doc, or nil if there is none.
func valueAt(doc map[string]any, pointer string) any {
	var v any = doc
	for part := range strings.SplitSeq(strings.TrimPrefix(pointer, "/"), "/") {
		m, ok := v.(map[string]any)
		if !ok {
			return nil
		}
		v = m[strings.NewReplacer("~1", "/", "~0", "~").Replace(part)]
	}
	return v
}

// compact formats v as one line of JSON, or "(none)" if v is nil.
func compact(v any) string {
	if v == nil {
		return "(none)"
	}
	var buf bytes.Buffer
	e := json.NewEncoder(&buf)
	e.SetEscapeHTML(false)
	if err := e.Encode(v); err != nil {
		return "?"
	}
	return sanitize(strings.TrimSpace(buf.String()))
}

func (a *app) rollbackCmd() *cobra.Command {
	cmd := &cobra.Command{
		Use: "rollback INDEX", Short: "Undo a change", Args: wantArgs(1, 1, "INDEX"),
		Long: `Undo a change by making a new change that restores every affected object. Backends that the change created are drained first.
The rollback is rejected if one of those objects has changed again, unless you use --force. "lbctl history" shows the indexes.`,
	}
	force := cmd.Flags().BoolP("force", "f", false, "roll back even if an affected object has changed again")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if _, err := parseIndex(args[0]); err != nil {
			return err
		}
		r := client.Request{Method: http.MethodPost, Path: client.Path("history", args[0], "rollback")}
		if *force {
			r.Query = url.Values{"force": {"true"}}
		}
		resp, err := a.do(cmd.Context(), r)
		if err != nil {
			return err
		}
		out, err := client.Decode[api.RollbackResult](resp)
		if err != nil {
			return err
		}
		if a.output == formatJSON || a.output == formatYAML {
			err = a.emitDocument(resp.Body)
		} else {
			a.printRollback(cmd.Context(), args[0], out)
		}
		if err == nil && out.Index == 0 {
			return errUnchanged
		}
		return err
	}
	return cmd
}

func (a *app) printRollback(ctx context.Context, index string, out api.RollbackResult) {
	if out.Index == 0 && len(out.Kept) > 0 {
		fmt.Fprintf(a.stdout, "no changes: a rollback does not remove %s; use `lbctl delete` instead\n", sanitize(strings.Join(out.Kept, ", ")))
		return
	}
	if out.Index == 0 {
		fmt.Fprintf(a.stdout, "no changes: the configuration is already as it was before change %s\n", sanitize(index))
		return
	}
	fmt.Fprintf(a.stdout, "rolled back change %s as change %d\n", sanitize(index), out.Index)
	change, _ := fetch[api.Change](ctx, a, client.Path("history", strconv.FormatUint(out.Index, 10)), nil) // ignore the error: the history entry only adds detail to the output
	draining, labels := map[string]bool{}, map[string]string{}
	for _, o := range change.Objects {
		draining[o.Kind+"/"+o.ID] = outcomeOf(o) != o.Effect
		labels[o.Kind+"/"+o.ID] = changeLabel(o)
	}
	for _, o := range out.Ops {
		label := sanitize(a.nameOf(firstOf(labels[o.Kind+"/"+o.ID], o.ID)))
		if draining[o.Kind+"/"+o.ID] {
			fmt.Fprintf(a.stdout, "  backend %s drains, then is removed\n", label)
			continue
		}
		fmt.Fprintf(a.stdout, "  %s %s %s\n", sanitize(o.Effect), sanitize(o.Kind), label)
	}
	for _, ref := range out.Kept {
		reason := "it still has a draining backend"
		if !strings.HasPrefix(ref, "pool/") {
			reason = "other sites or clients may depend on it"
		}
		fmt.Fprintf(a.stdout, "  kept %s: %s\n", sanitize(ref), reason)
	}
}
