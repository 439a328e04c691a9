package config

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/test/released"
)

// Every setting of earlier releases still exists as a flag, an environment variable and a YAML key, with the same
// default.
func TestReleased(t *testing.T) {
	t.Parallel()
	c := Default()
	var lines []string
	for _, o := range c.options() {
		value := strings.Join(o.get(), ",")
		kind := "takes a value"
		if o.arg == "" {
			kind = "needs no value"
		}
		lines = append(lines, fmt.Sprintf("--%s = %s, default %q", o.name, kind, value))
		if value == "" {
			continue // skip options without a default, because the checks below set the default value
		}
		file := filepath.Join(t.TempDir(), "lbnode.yaml")
		if err := os.WriteFile(file, fmt.Appendf(nil, "%s: %q\n", o.name, value), 0o600); err != nil {
			t.Fatal(err)
		}
		name := "LBNODE_" + strings.ToUpper(strings.ReplaceAll(o.name, "-", "_"))
		for source, load := range map[string][2][]string{
			"flag": {{"--" + o.name + "=" + value}, nil}, "variable": {nil, {name + "=" + value}}, "YAML key": {{"--config", file}, nil},
		} {
			if got, err := Load(load[0], load[1], nil); err != nil || len(got.Warnings) > 0 {
				t.Errorf("%s as %s with its default %q: %v, warnings %q", o.name, source, value, err, got.Warnings)
			}
		}
	}
	released.Lines(t, "lbnode.txt", lines)
}
