package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"time"
)

// floodMarks are the marker lines around the tables of crowds and crawlers.
var floodMarks = marks{"<!-- flood: begin, written by make bench -->", "<!-- flood: end -->"}

// measureFlood measures how many visitors are served when crowds and crawlers come. It returns "" if the flags select
// nothing.
func measureFlood(ctx context.Context, cfg Config, log io.Writer) (string, error) {
	dir, err := scratch(cfg.Dir, "flood")
	if err != nil {
		return "", err
	}
	defer os.RemoveAll(dir)
	fileLimit, err := raiseFileLimit()
	if err != nil {
		return "", err
	}
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // the clients need little memory, and collections delay them
	l := &controlLab{cfg: cfg, dir: dir, log: log}
	host := describeMachine()
	began := time.Now()
	columns, versions := l.installedColumns(ctx)
	cells := l.planCells(columns)
	if len(cells) == 0 {
		return "", nil
	}
	if slices.ContainsFunc(columns, func(c floodColumn) bool { return c.proxy == ours }) {
		cluster, err := l.startNodes(ctx, cfg.Node, 3)
		defer cluster.stop()
		if err != nil {
			return "", err
		}
		for _, m := range cluster.members {
			fmt.Fprintf(log, "lbnode: API %s, proxy %s, log %s\n", m.base, m.proxy, m.log)
		}
		for _, c := range cells {
			c.cluster = cluster
		}
	}
	byLength := map[time.Duration][]*floodCell{}
	for _, c := range cells {
		byLength[c.trouble] = append(byLength[c.trouble], c)
	}
	var waves [][]*floodCell
	for _, length := range slices.Sorted(maps.Keys(byLength)) {
		waves = append(waves, splitIntoWaves(byLength[length], cfg.FloodRate, fileLimit)...)
	}
	for i, wave := range waves {
		fmt.Fprintf(log, "measuring %d sites at once (%d of %d)\n", len(wave), i+1, len(waves))
		if err := l.playWave(ctx, wave); err != nil {
			return "", err
		}
	}
	report := floodReport{cells: cells, columns: columns, trouble: cfg.Trouble}
	return fmt.Sprintf("%s- Machine: %s. The load average before the run was %.1f.\n- Command: `%s`, on %s, in %s.\n- Peers: %s.\n", report, host, host.Load,
		command(cfg), began.UTC().Format("2006-01-02 15:04 UTC"), time.Since(began).Round(time.Second), strings.Join(versions, ", ")), nil
}

// installedColumns returns the columns that are installed and selected by -peers and -columns, and their versions.
func (l *controlLab) installedColumns(ctx context.Context) (found []floodColumn, versions []string) {
	for _, c := range floodColumns() {
		if !slices.Contains(l.cfg.Peers, c.proxy) || !l.cfg.Columns.MatchString(c.name) {
			continue
		}
		p, _ := peerNamed(c.proxy, l.cfg)
		version, err := p.find(ctx)
		if err != nil {
			fmt.Fprintln(l.log, "skipped:", err)
			continue
		}
		found = append(found, c)
		versions = append(versions, p.name+" ("+version+")")
	}
	return found, slices.Compact(versions)
}

// planCells returns the cells of the rows that -only selects, and whose programs are installed.
func (l *controlLab) planCells(columns []floodColumn) []*floodCell {
	var cells []*floodCell
	for _, row := range floodRows(l.cfg.Trouble) {
		if !l.cfg.Only.MatchString("flood-" + row.id) {
			continue
		}
		if needed := cmp.Or(row.server, row.browser); needed != "" {
			if _, err := findProgram(needed); err != nil {
				fmt.Fprintf(l.log, "skipped: %s needs the package %s: %v\n", row.id, needed, err)
				continue
			}
		}
		for _, column := range columns {
			if row.applies == nil || row.applies(column) {
				host := row.id + "." + column.name + ".localhost"
				cells = append(cells, &floodCell{row: row, column: column, host: host, dir: l.dir, trouble: row.length(l.cfg.Trouble)})
			}
		}
	}
	return cells
}

// splitIntoWaves returns the fewest groups of cells that each plan about limit requests per second or fewer, and stay
// below fileLimit open files. It deals the cells out in turn, so that the costly ones do not run together.
func splitIntoWaves(cells []*floodCell, limit, fileLimit int) [][]*floodCell {
	var total, files float64
	for _, c := range cells {
		total += c.row.peakRate()
		files += c.row.peakFiles()
	}
	waves := make([][]*floodCell, min(len(cells), 1+max(int(total)/limit, int(files)/fileLimit)))
	for i, c := range cells {
		waves[i%len(waves)] = append(waves[i%len(waves)], c)
	}
	return waves
}

// playWave measures cells at the same time.
func (l *controlLab) playWave(ctx context.Context, cells []*floodCell) error {
	each := func(f func(int, *floodCell) error) error {
		errs := make([]error, len(cells))
		var wg sync.WaitGroup
		for i, c := range cells {
			wg.Go(func() {
				if err := f(i, c); err != nil {
					errs[i] = fmt.Errorf("%s: %w", c, err)
				}
			})
		}
		wg.Wait()
		return errors.Join(errs...)
	}
	defer func() {
		var wg sync.WaitGroup
		for _, c := range cells {
			wg.Go(c.stop)
		}
		wg.Wait()
	}()
	if err := each(func(_ int, c *floodCell) error { return c.start(ctx, l) }); err != nil {
		return err
	}
	err := each(func(i int, c *floodCell) error {
		// The cells of a row have the same schedule, so without an offset their requests would compete for the CPU.
		if err := sleep(ctx, time.Duration(i)*23*time.Millisecond); err != nil {
			return err
		}
		return c.play(ctx, l.cfg.Seed)
	})
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	for _, c := range cells {
		fmt.Fprint(l.log, c.timeline())
	}
	return err
}
