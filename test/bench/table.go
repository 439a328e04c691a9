package main

import (
	"slices"
	"strings"
	"unicode/utf8"
)

// table is a Markdown table.
type table struct {
	head []string
	rows [][]string
}

// without returns a copy of the table that lacks the column with the given heading.
func (t table) without(heading string) table {
	i := slices.Index(t.head, heading)
	if i < 0 {
		return t
	}
	rest := table{head: slices.Concat(t.head[:i], t.head[i+1:])}
	for _, row := range t.rows {
		rest.rows = append(rest.rows, slices.Concat(row[:i], row[i+1:]))
	}
	return rest
}

// String formats the table with padded columns. The first column is left-aligned and the others are right-aligned.
func (t table) String() string {
	width := make([]int, len(t.head))
	for _, row := range append([][]string{t.head}, t.rows...) {
		for i, s := range row {
			width[i] = max(width[i], utf8.RuneCountInString(s), 3)
		}
	}
	var b strings.Builder
	line := func(row []string) {
		for i, s := range row {
			pad := strings.Repeat(" ", width[i]-utf8.RuneCountInString(s))
			if i == 0 {
				b.WriteString("| " + s + pad)
			} else {
				b.WriteString(" | " + pad + s)
			}
		}
		b.WriteString(" |\n")
	}
	line(t.head)
	for i, w := range width {
		if i == 0 {
			b.WriteString("|" + strings.Repeat("-", w+2))
		} else {
			b.WriteString("|" + strings.Repeat("-", w+1) + ":")
		}
	}
	b.WriteString("|\n")
	for _, row := range t.rows {
		line(row)
	}
	return b.String()
}
