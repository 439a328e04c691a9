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

// The values of -o. "" is the text for people.
const (
	formatTable = "table"
	formatWide  = "wide"
	formatJSON  = "json"
	formatYAML  = "yaml"
	formatName  = "name"
)

// printRows writes rows with aligned columns and nothing behind the last one.
func printRows(w io.Writer, rows [][]string) {
	tw := tabwriter.NewWriter(w, 0, 8, 2, ' ', 0)
	for _, row := range rows {
		fmt.Fprintln(tw, strings.Join(row, "\t"))
	}
	_ = tw.Flush() // a closed standard output has nobody to be told
}

// fact is one line of a description.
type fact struct{ name, value string }

// printFacts writes "Name:  value" lines, aligned; those without a value are left out.
func printFacts(w io.Writer, facts []fact) {
	var rows [][]string
	for _, f := range facts {
		if f.value != "" {
			rows = append(rows, []string{f.name + ":", clean(f.value)})
		}
	}
	printRows(w, rows)
}

// printJSON writes a body as it came, indented again.
func printJSON(w io.Writer, body []byte) error {
	var buf bytes.Buffer
	if err := json.Indent(&buf, bytes.TrimSpace(body), "", "  "); err != nil {
		return fmt.Errorf("indent the answer: %w", err)
	}
	fmt.Fprintf(w, "%s\n", buf.Bytes())
	return nil
}

// clean keeps what other machines said from steering the terminal or breaking lines.
func clean(s string) string {
	return strings.Map(func(r rune) rune {
		if r < ' ' || r >= 0x7f && r < 0xa0 {
			return ' '
		}
		return r
	}, s)
}

// ago is a time as its distance from now.
func (a *app) ago(t time.Time) string {
	if t.IsZero() {
		return ""
	}
	return short(max(a.now().Sub(t), 0)) + " ago"
}

// short is a duration in its one or two largest units.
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

// count is a number with its noun.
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

// emitAnswer prints an answer in the format that -o names: as it came, as its ids, or as text.
func emitAnswer[T any](a *app, resp *client.Response, text func(T)) error {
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
