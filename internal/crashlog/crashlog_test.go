package crashlog

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestStreak(t *testing.T) {
	t.Parallel()
	now := time.Now()
	for name, tc := range map[string]struct {
		report   string
		ran, ago time.Duration
		want     int
	}{
		"quick crash":           {"panic: bug\n", time.Second, time.Second, 3},
		"fatal error":           {"\ngoroutine 1 [running]:\n", time.Second, time.Second, 3},
		"crash after a day":     {"panic: bug\n", 24 * time.Hour, time.Second, 1},
		"crash long ago":        {"panic: bug\n", time.Second, time.Hour, 0},
		"clean stop or SIGKILL": {"", 0, time.Second, 0},
		"power failure":         {"\x00\x00\x00", 0, time.Second, 0},
		"watchdog":              {"SIGABRT: abort\n", time.Second, time.Second, 0},
	} {
		dir, ended := t.TempDir(), now.Add(-tc.ago)
		path := filepath.Join(dir, File)
		if err := os.WriteFile(path, []byte(fmt.Sprintf(header, ended.Add(-tc.ran).Unix(), 2)+tc.report), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chtimes(path, ended, ended); err != nil {
			t.Fatal(err)
		}
		if got, err := Streak(dir, now); got != tc.want || err != nil {
			t.Errorf("%s: Streak = %d, %v; want %d", name, got, err, tc.want)
		}
	}
}
