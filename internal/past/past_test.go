package past

import (
	"testing"
	"time"
)

func TestTime(t *testing.T) {
	now := time.Date(2026, 3, 1, 9, 30, 0, 0, time.FixedZone("", 2*60*60))
	for text, want := range map[string]string{
		"90m": "03-01 08:00", "1.5h": "03-01 08:00", "1d": "02-28 09:30", "1d12h": "02-27 21:30",
		"03:00": "03-01 03:00", "3:00": "03-01 03:00", "23:15:00": "02-28 23:15",
		"today": "03-01 00:00", "yesterday": "02-28 00:00", "2026-02-27": "02-27 00:00", "2026-02-27 04:10": "02-27 04:10", "2026-02-27T04:10:00Z": "02-27 06:10",
		"": "", "0s": "", "0d": "", "-1h": "", "d": "", "1d-1h": "", "5": "", "25:00": "", "2026-02-30": "", "99999999d": "",
	} {
		got := ""
		if at, ok := Time(text, now); ok {
			got = at.In(now.Location()).Format("01-02 15:04")
		}
		if got != want {
			t.Errorf("Time(%q) = %q, want %q", text, got, want)
		}
	}
}
