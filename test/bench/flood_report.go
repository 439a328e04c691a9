package main

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/internal/flood"
)

// floodReport formats the results of the cells, which are in the order of their rows.
type floodReport struct {
	cells   []*floodCell
	columns []floodColumn
	trouble time.Duration
}

func (r floodReport) String() string {
	var b strings.Builder
	section := func(intro string, t table) {
		if len(t.rows) > 0 {
			fmt.Fprintf(&b, "%s\n\n%s\n", intro, t)
		}
	}
	seconds := r.trouble.Seconds()
	section(fmt.Sprintf("**Patient crawlers on costly pages.** Visitors' pages that were served in the first %.0f s, in percent:", patientFactor*seconds), r.overview(patientTable))
	section("**A flood that is under way.** Time until 90 % of the visitors' pages are served, including the backend's backlog:", r.overview(lateTable))
	section(fmt.Sprintf("**Impatient clients on ordinary pages.** Visitors' requests that succeeded in the first %.0f s, in percent:", seconds), r.overview(suddenTable))
	section("**No overload.** Requests that succeeded, in percent. Any that were refused or got a cookie are in parentheses:", r.overview(harmlessTable))
	for _, c := range r.cells {
		if len(c.stories) > 0 {
			fmt.Fprintf(&b, "- %s, through `%s`: %s.\n", c.row.name, c.column.name, strings.Join(c.stories, ", "))
		}
	}
	if slices.ContainsFunc(r.cells, r.isStarved) {
		b.WriteString("- **Figures with a question mark are void**: the clients lacked the CPU time to start their visits on time. Use a lower `-flood-rate` or a quieter machine.\n")
	}
	return b.String()
}

// counts returns the counts of a cell's trouble. For a harmless row, they include the calm.
func (r floodReport) counts(c *floodCell) flood.Counts {
	from := floodCalm
	if c.row.table == harmlessTable && c.row.onset == nil {
		from = 0
	}
	return c.tally.Between(from, floodCalm+c.trouble)
}

// isStarved reports whether more than 1 % of a cell's requests were started late.
func (r floodReport) isStarved(c *floodCell) bool {
	n := r.counts(c)
	return n.Late*100 > n.Planned
}

// byRow groups the cells that keep accepts by their row.
func (r floodReport) byRow(keep func(*floodCell) bool) [][]*floodCell {
	var rows [][]*floodCell
	previous := ""
	for _, c := range r.cells {
		if !keep(c) {
			continue
		}
		if c.row.id != previous {
			rows = append(rows, nil)
			previous = c.row.id
		}
		rows[len(rows)-1] = append(rows[len(rows)-1], c)
	}
	return rows
}

// overview returns one of the tables.
func (r floodReport) overview(which floodTable) table {
	t := table{head: []string{""}}
	for _, column := range r.columns {
		if slices.ContainsFunc(r.cells, func(c *floodCell) bool { return c.row.table == which && c.column == column }) {
			t.head = append(t.head, column.name)
		}
	}
	for _, cells := range r.byRow(func(c *floodCell) bool { return c.row.table == which }) {
		line := slices.Repeat([]string{"–"}, len(t.head))
		line[0] = cells[0].row.name
		for _, c := range cells {
			line[slices.Index(t.head, c.column.name)] = r.figure(c)
		}
		t.rows = append(t.rows, line)
	}
	return t
}

func (r floodReport) figure(c *floodCell) string {
	n := r.counts(c)
	text := percentOf(n.Served, n.Planned)
	if c.row.table == lateTable {
		text = c.recovery()
	}
	if r.isStarved(c) {
		text += "?"
	}
	var harms []string
	if n.Refused > 0 {
		harms = append(harms, percentOf(n.Refused, n.Planned)+" refused")
	}
	if n.GotCookie > 0 {
		harms = append(harms, percentOf(n.GotCookie, n.Planned)+" cookie")
	}
	if c.row.table == harmlessTable && len(harms) > 0 {
		text += " (" + strings.Join(harms, ", ") + ")"
	}
	return text
}

// recovery returns the time after the calm from which 90 % of the requests succeeded, both at once and until the end.
func (c *floodCell) recovery() string {
	const shortestProof = 3 * floodStep
	isUp := func(from, to time.Duration) bool {
		n := c.tally.Between(floodCalm+from, floodCalm+to)
		return n.Planned > 0 && n.Served*10 >= n.Planned*9
	}
	for at := time.Duration(0); at+shortestProof <= c.trouble; at += floodStep {
		if isUp(at, at+floodStep) && isUp(at, c.trouble) {
			return fmt.Sprintf("%.0f s", at.Seconds())
		}
	}
	return "never"
}

// percentOf formats a share. It returns 0 only for none, and 100 only for all.
func percentOf(part, whole int) string {
	if whole == 0 {
		return "–"
	}
	share := 100 * float64(part) / float64(whole)
	isNearEnd := share < 1 || share > 99
	if isNearEnd && part > 0 && part < whole {
		return fmt.Sprintf("%.1f", min(max(share, 0.1), 99.9))
	}
	return fmt.Sprintf("%.0f", share)
}

// timeline returns lines for the log, with a column for each floodStep and a bar where the calm ends.
func (c *floodCell) timeline() string {
	var b strings.Builder
	n := c.tally.Between(floodCalm, floodCalm+c.trouble)
	fmt.Fprintf(&b, "%s: %d of %d requests succeeded, %d were refused, %d got a cookie, %d started late\n", c, n.Served, n.Planned, n.Refused, n.GotCookie, n.Late)
	line := func(name string, value func(step int, n flood.Counts) string) {
		fmt.Fprintf(&b, "  %-10s", name)
		for step := range int((floodCalm + c.trouble) / floodStep) {
			from := time.Duration(step) * floodStep
			if from == floodCalm {
				b.WriteString(" |")
			}
			fmt.Fprintf(&b, " %4s", value(step, c.tally.Between(from, from+floodStep)))
		}
		b.WriteString("\n")
	}
	if !c.column.isProtected() {
		return b.String()
	}
	line("served %", func(_ int, n flood.Counts) string { return percentOf(n.Served, n.Planned) })
	line("refused %", func(_ int, n flood.Counts) string { return percentOf(n.Refused, n.Planned) })
	if len(c.backlogs) > 0 {
		line("backlog s", func(step int, _ flood.Counts) string { return fmt.Sprintf("%.1f", c.backlogs[step].Seconds()) })
	}
	return b.String()
}
