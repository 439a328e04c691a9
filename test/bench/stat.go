package main

import (
	"math"
	"slices"
	"strconv"
	"strings"
)

// spread is the median and range of a set of measurements.
type spread struct{ Median, Min, Max float64 }

// summarize returns the spread of f over the samples, or NaNs if there are none.
func summarize(samples []sample, f func(sample) float64) spread {
	if len(samples) == 0 {
		return spread{math.NaN(), math.NaN(), math.NaN()}
	}
	x := make([]float64, len(samples))
	for i, s := range samples {
		x[i] = f(s)
	}
	return spread{median(x), slices.Min(x), slices.Max(x)}
}

// paired returns the ratios of f for corresponding samples in a and b.
func paired(a, b []sample, f func(sample) float64) (ratios []float64) {
	for i := range min(len(a), len(b)) {
		ratios = append(ratios, f(a[i])/f(b[i]))
	}
	return ratios
}

// medianWithin returns the median of x and its approximate 95 % confidence interval.
func medianWithin(x []float64) spread {
	s, n := slices.Sorted(slices.Values(x)), float64(len(x))
	k := max(int(n/2-0.98*math.Sqrt(n))-1, 0)
	return spread{median(s), s[k], s[len(s)-1-k]}
}

// median returns the median of x, or NaN if x is empty.
func median(x []float64) float64 {
	if len(x) == 0 {
		return math.NaN()
	}
	s := slices.Sorted(slices.Values(x))
	if n := len(s); n%2 == 0 {
		return (s[n/2-1] + s[n/2]) / 2
	}
	return s[len(s)/2]
}

// short formats a number with about three significant digits.
func short(x float64) string {
	switch {
	case math.IsNaN(x):
		return "–"
	case math.Abs(x) >= 99.95:
		return thousands(int(math.Round(x)))
	case math.Abs(x) >= 9.995:
		return strconv.FormatFloat(x, 'f', 1, 64)
	default:
		return strconv.FormatFloat(x, 'f', 2, 64)
	}
}

// thousands writes 1234567 as 1,234,567.
func thousands(n int) string {
	s := strconv.Itoa(n)
	sign := ""
	if strings.HasPrefix(s, "-") {
		sign, s = "-", s[1:]
	}
	for i := len(s) - 3; i > 0; i -= 3 {
		s = s[:i] + "," + s[i:]
	}
	return sign + s
}
