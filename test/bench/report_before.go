package main

import "fmt"

// This file compares lbnode with the build that -before names.

// fewestPairs is the number of paired turns that can show a difference. With fewer, one build loses all of them by chance
// in more than 1 of 40 runs.
const fewestPairs = 6

// beforeTable returns the table of ratios to the older build, or "" if that was not measured.
func (r *reporter) beforeTable(work []workload) string {
	t := table{head: []string{"", "lbnode / before"}}
	add := func(name, id string, cost func(sample) float64) {
		if ratios := paired(r.res.samples[cell{id, ours}], r.res.samples[cell{id, before}], cost); len(ratios) > 0 {
			t.rows = append(t.rows, []string{name, compareCosts(ratios)})
		}
	}
	for _, w := range work {
		add(w.Name, w.ID, cpuOf)
	}
	add("Handshake storm, p99 latency", stormID, func(s sample) float64 { return s.P99 })
	if len(t.rows) == 0 {
		return ""
	}
	return t.String()
}

// compareCosts formats the ratios of lbnode's cost to the older build's, and marks them if they exceed 1 beyond the noise.
func compareCosts(ratios []float64) string {
	s := medianWithin(ratios)
	text := fmt.Sprintf("%.2f (%.2f–%.2f)", s.Median, s.Min, s.Max)
	switch {
	case len(ratios) < fewestPairs:
		return text + ", too few turns"
	case s.Min > 1:
		return "**" + text + ", slower**"
	}
	return text
}
