package main

import (
	"cmp"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

// printer writes command output and holds its formatting options.
type printer struct {
	io.Writer
	colour    bool
	noHeaders bool
	sortBy    string   // column to sort by, case-insensitive; a "-" prefix reverses; "" keeps the server's order
	heads     []string // names of all columns printed so far, as accepted by --sort-by

	nameOf func(id string) string // see app.nameOf; may be nil
}

// column is one column of a table.
type column[T any] struct {
	head string
	cell func(T) string
	wide bool // shown only with -o wide
}

// printTable prints items in aligned columns. The sort column is shown even if it is a wide column.
func printTable[T any](p *printer, cols []column[T], items []T, wide bool) {
	rows := make([][]string, len(items)+1)
	for _, c := range cols {
		p.recordColumns(c.head)
		if c.wide && !wide && !p.sortsBy(c.head) {
			continue
		}
		rows[0] = append(rows[0], c.head)
		for i, item := range items {
			rows[i+1] = append(rows[i+1], firstOf(sanitize(c.cell(item)), "-"))
		}
	}
	p.table(rows)
}

// table prints rows in aligned columns. The first row holds the column headers.
func (p *printer) table(rows [][]string) {
	heads := rows[0]
	p.recordColumns(heads...)
	for _, row := range rows[1:] {
		for i := range row {
			row[i] = p.withName(heads[i], row[i])
		}
	}
	p.sort(heads, rows[1:])
	if p.noHeaders {
		rows = rows[1:]
	}
	widths := make([]int, len(heads))
	for _, row := range rows {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	var b strings.Builder
	for n, row := range rows {
		for i, cell := range row {
			style := cellStyle(heads[i], cell)
			if n == 0 && !p.noHeaders {
				style = styleBold
			}
			b.WriteString(p.paint(style, cell))
			if i < len(row)-1 {
				b.WriteString(strings.Repeat(" ", widths[i]+2-utf8.RuneCountInString(cell)))
			}
		}
		b.WriteByte('\n')
	}
	fmt.Fprint(p, b.String())
}

func columnName(head string) string {
	return strings.ReplaceAll(strings.ReplaceAll(strings.ToLower(head), "_", "-"), " ", "-")
}

func (p *printer) recordColumns(heads ...string) {
	for _, h := range heads {
		if name := columnName(h); !slices.Contains(p.heads, name) {
			p.heads = append(p.heads, name)
		}
	}
}

func (p *printer) sortsBy(head string) bool {
	return p.sortBy != "" && columnName(strings.TrimPrefix(p.sortBy, "-")) == columnName(head)
}

// checkSort returns an error if --sort-by names a column that is in none of the printed tables.
func (p *printer) checkSort() error {
	if p.sortBy == "" || len(p.heads) == 0 || slices.ContainsFunc(p.heads, p.sortsBy) {
		return nil
	}
	return usagef("--sort-by must be one of %s, got %q", strings.Join(p.heads, ", "), p.sortBy)
}

func (p *printer) sort(heads []string, rows [][]string) {
	by := slices.IndexFunc(heads, p.sortsBy)
	if by < 0 {
		return
	}
	keys := map[string][]sortPart{}
	for _, row := range rows {
		keys[row[by]] = sortKey(row[by])
	}
	slices.SortStableFunc(rows, func(a, b []string) int {
		if strings.HasPrefix(p.sortBy, "-") {
			a, b = b, a
		}
		return slices.CompareFunc(keys[a[by]], keys[b[by]], func(a, b sortPart) int {
			return cmp.Or(cmp.Compare(a.text, b.text), cmp.Compare(a.number, b.number))
		})
	})
}

// sortPart is one element of a natural sort key: text followed by a number.
type sortPart struct {
	text   string
	number float64
}

const amountPattern = `(-?\d+(?:\.\d+)?)(ns|µs|ms|s|m|h|d| [KMGTP]iB)?`

var (
	amount     = regexp.MustCompile(amountPattern)
	quantity   = regexp.MustCompile(`^(?:in )?(-?\d+(?:\.\d+)?(?: [KMGTP]iB)?|(?:[\d.]+(?:ns|µs|ms|s|m|h|d))+)(?: |%|$)`)
	textDigits = regexp.MustCompile(`(\D*)(\d*)`)
	unitSizes  = map[string]float64{
		"": 1, "ns": 1e-9, "µs": 1e-6, "ms": 1e-3, "s": 1, "m": 60, "h": 3600, "d": 86400,
		" KiB": 1 << 10, " MiB": 1 << 20, " GiB": 1 << 30, " TiB": 1 << 40, " PiB": 1 << 50,
	}
)

// sortKey returns a natural sort key for a cell: 900ms sorts before 1.2s, web-2 before web-10, and empty cells first.
func sortKey(cell string) (key []sortPart) {
	if cell == "-" {
		return nil
	}
	if q := quantity.FindStringSubmatch(cell); q != nil {
		total := 0.0
		for _, m := range amount.FindAllStringSubmatch(q[1], -1) {
			n, _ := strconv.ParseFloat(m[1], 64) // cannot fail: the pattern matched a number
			total += n * unitSizes[m[2]]
		}
		return []sortPart{{number: total}}
	}
	for _, m := range textDigits.FindAllStringSubmatch(cell, -1) {
		n, _ := strconv.ParseFloat(m[2], 64) // an empty match counts as 0
		key = append(key, sortPart{m[1], n})
	}
	return key
}
