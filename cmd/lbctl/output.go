package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/lbnode/lbnode/client"
)

// Values of -o. The empty string selects the default, human-readable format.
const (
	formatTable = "table"
	formatWide  = "wide"
	formatJSON  = "json"
	formatYAML  = "yaml"
	formatName  = "name"
)

// printRows prints rows in aligned columns, without trailing spaces.
func printRows(w io.Writer, rows [][]string) {
	tw := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	for _, row := range rows {
		fmt.Fprintln(tw, strings.Join(row, "\t"))
	}
	_ = tw.Flush() // a write error on standard output cannot be reported anywhere useful
}

// fact is one "Name: value" line in an object's description.
type fact struct{ name, value string }

// printFacts prints aligned "Name: value" lines, omitting empty values. The first fact keeps its id.
func printFacts(w io.Writer, facts []fact) {
	var rows [][]string
	for i, f := range facts {
		if p, ok := w.(*printer); ok && i > 0 {
			f.value = p.withName(f.name, f.value)
		}
		if f.value != "" {
			rows = append(rows, []string{f.name + ":", sanitize(f.value)})
		}
	}
	printRows(w, rows)
}

// printJSON prints a response body with normalized indentation.
func printJSON(w io.Writer, body []byte) error {
	var buf bytes.Buffer
	if err := json.Indent(&buf, bytes.TrimSpace(body), "", "  "); err != nil {
		return fmt.Errorf("indent the response: %w", err)
	}
	fmt.Fprintf(w, "%s\n", buf.Bytes())
	return nil
}

// sanitize replaces control characters with spaces, so that remote text cannot send terminal escapes or break lines.
func sanitize(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r >= 0x7f && r < 0xa0 {
			return ' '
		}
		return r
	}, s)
}

// ago formats t relative to now, such as "5m02s ago".
func (a *app) ago(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return short(max(a.now().Sub(t), 0)) + " ago"
}

// short formats a duration using its one or two largest units.
func short(d time.Duration) string {
	switch {
	case d < time.Second:
		return "0s"
	case d < time.Minute:
		return fmt.Sprintf("%ds", int(d.Seconds()))
	case d < time.Hour:
		return fmt.Sprintf("%dm%02ds", int(d.Minutes()), int(d.Seconds())%60)
	case d < 48*time.Hour:
		return fmt.Sprintf("%dh%02dm", int(d.Hours()), int(d.Minutes())%60)
	}
	return fmt.Sprintf("%dd", int(d.Hours())/24)
}

// count formats n with its noun, pluralized if needed.
func count(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

func yesNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

// emitResponse prints a response in the format selected by -o: JSON, YAML, ids, or by calling text.
func emitResponse[T any](a *app, resp *client.Response, text func(T)) error {
	v, err := client.Decode[T](resp)
	if err != nil {
		return err
	}
	a.noteStale(resp)
	switch a.output {
	case formatJSON, formatYAML:
		return a.emitDocument(resp.Body)
	case formatName:
		if bytes.HasPrefix(resp.Body, []byte("[")) {
			return printIDs(a.stdout, resp.Body)
		}
		return printIDs(a.stdout, asList(resp.Body))
	}
	text(v)
	return nil
}
