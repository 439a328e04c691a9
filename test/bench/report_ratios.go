package main

import (
	"fmt"
	"math"
	"slices"
	"strings"
)

// bestTable returns a table of CPU times, with lbnode's ratio to the best other proxy in the last column. It omits the
// proxies that ran none of the workloads.
func (r *reporter) bestTable(work []workload, f func(sample) float64) string {
	peers := slices.DeleteFunc(slices.Clone(r.peers), func(p installedPeer) bool {
		return !slices.ContainsFunc(work, func(w workload) bool { return len(r.res.samples[cell{w.ID, p.name}]) > 0 })
	})
	t := table{head: []string{""}}
	for _, p := range peers {
		t.head = append(t.head, p.name)
	}
	t.head = append(t.head, "lbnode / best")
	for _, w := range work {
		row, measured := []string{w.Name}, false
		for _, p := range peers {
			s := summarize(r.res.samples[cell{w.ID, p.name}], f)
			row, measured = append(row, short(s.Median)), measured || !math.IsNaN(s.Median)
		}
		if measured {
			t.rows = append(t.rows, append(row, r.ratioToBest(w, f)))
		}
	}
	if len(t.rows) == 0 {
		return ""
	}
	return t.String()
}

// ratioToBest compares lbnode with the other proxy that used the least CPU time on w. It returns the median ratio of f
// in adjacent turns, and its confidence interval.
func (r *reporter) ratioToBest(w workload, f func(sample) float64) string {
	var best []sample
	for _, p := range r.peers {
		s := r.res.samples[cell{w.ID, p.name}]
		if !p.node && !p.floor && len(s) > 0 && (best == nil || summarize(s, cpuOf).Median < summarize(best, cpuOf).Median) {
			best = s
		}
	}
	ratios := paired(r.res.samples[cell{w.ID, ours}], best, f)
	if len(ratios) == 0 {
		return short(math.NaN())
	}
	s := medianWithin(ratios)
	return fmt.Sprintf("%.2f (%.2f–%.2f)", s.Median, s.Min, s.Max)
}

func cpuOf(s sample) float64 { return s.CPU }

func rateOf(s sample) float64 { return s.RPS }

// gzipSizes returns a sentence with the compressed size that each proxy produced, or "" if gzip was not measured.
func (r *reporter) gzipSizes() string {
	var sizes []string
	for _, p := range r.peers {
		if s := r.res.samples[cell{gzipID, p.name}]; len(s) > 0 {
			sizes = append(sizes, fmt.Sprintf("%s %s", p.name, thousands(int(s[0].Bytes)/s[0].N)))
		}
	}
	if len(sizes) == 0 {
		return ""
	}
	return "\nBytes after gzip: " + strings.Join(sizes, ", ") + ".\n"
}
