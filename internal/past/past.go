// Package past parses the ways in which people refer to an earlier time.
package past

import (
	"strconv"
	"strings"
	"time"
)

// Age parses a positive duration that may start with a number of days, such as 90m, 1d or 1d12h.
func Age(text string) (time.Duration, bool) {
	days, rest, found := strings.Cut(text, "d")
	if !found {
		days, rest = "0", text
	} else if rest == "" {
		rest = "0"
	}
	n, errDays := strconv.ParseUint(days, 10, 16)
	d, err := time.ParseDuration(rest)
	age := time.Duration(n)*24*time.Hour + d
	return age, errDays == nil && err == nil && d >= 0 && age > 0
}

// Clock returns the most recent time at which the clock in now's time zone showed a time such as 03:00.
func Clock(text string, now time.Time) (time.Time, bool) {
	for _, layout := range []string{"15:04", time.TimeOnly} {
		if c, err := time.Parse(layout, text); err == nil {
			on := func(day int) time.Time {
				return time.Date(now.Year(), now.Month(), day, c.Hour(), c.Minute(), c.Second(), 0, now.Location())
			}
			if t := on(now.Day()); !t.After(now) {
				return t, true
			}
			return on(now.Day() - 1), true
		}
	}
	return time.Time{}, false
}

// Time parses an [Age], a [Clock] time, a date with an optional time, "today" or "yesterday". A day stands for its start.
func Time(text string, now time.Time) (time.Time, bool) {
	if age, ok := Age(text); ok {
		return now.Add(-age), true
	}
	if days, ok := map[string]int{"today": 0, "yesterday": -1}[text]; ok {
		text = now.AddDate(0, 0, days).Format(time.DateOnly)
	}
	for _, layout := range []string{time.DateOnly, "2006-01-02T15:04", "2006-01-02T15:04:05", time.RFC3339} {
		if t, err := time.ParseInLocation(layout, strings.Replace(text, " ", "T", 1), now.Location()); err == nil {
			return t, true
		}
	}
	return Clock(text, now)
}
