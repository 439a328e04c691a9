package config

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

const referenceFile = "../../docs/settings.md"

var update = flag.Bool("update", false, "write docs/settings.md")

// The page that lists the settings has them all, as --help tells them.
func TestReference(t *testing.T) {
	t.Parallel()
	var b strings.Builder
	b.WriteString(`<!-- Made by scripts/docs -->
# Settings of a node

Each setting is a flag of ` + "`lbnode`" + `, an environment variable and a key of the YAML file that ` + "`--config`" + ` names. A flag beats the environment, the
environment beats the file. ` + "`--data-dir`" + ` is ` + "`LBNODE_DATA_DIR`" + ` and ` + "`data-dir:`" + `; the others follow the same pattern.

They are this node's alone. What all nodes share is changed with ` + "`lbctl`" + ` or the admin API: [lbctl](lbctl.md), [API](api.md).

| Setting | Value | Default | |
|---|---|---|---|
`)
	cfg := Default()
	for _, o := range cfg.options() {
		def := strings.Join(o.get(), ",")
		if def != "" {
			def = "`" + def + "`"
		}
		cell := strings.NewReplacer("|", "\\|") // which would begin the next one
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", o.name, cell.Replace(o.arg), def, cell.Replace(o.usage))
	}
	if *update {
		if err := os.WriteFile(referenceFile, []byte(b.String()), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	if got, err := os.ReadFile(referenceFile); err != nil || string(got) != b.String() {
		t.Errorf("docs/settings.md is not what lbnode takes now (%v): run scripts/docs", err)
	}
}
