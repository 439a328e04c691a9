package monitor

import (
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/lbnode/lbnode/status/notify"
)

// A process can be killed at any point of a write, so a write may not change the previous file in place.
func TestWriteUnsent_leavesThePreviousFileWhole(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "unsent")
	if err := writeUnsent(path, notify.Backlog{"ops": {{Text: "first"}}}); err != nil {
		t.Fatal(err)
	}
	previous, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer previous.Close()

	if err := writeUnsent(path, notify.Backlog{"ops": {{Text: "second"}}}); err != nil {
		t.Fatal(err)
	}
	text, err := io.ReadAll(previous)
	if err != nil {
		t.Fatal(err)
	}
	var saved unsentFile
	if err := json.Unmarshal(text, &saved); err != nil || saved.Events["ops"][0].Text != "first" {
		t.Errorf("the previous file has %s (%v), want the first event", text, err)
	}
}
