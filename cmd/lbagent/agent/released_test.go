package agent

import (
	"errors"
	"flag"
	"fmt"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/test/released"
)

// Every flag of earlier releases still exists, with the same default and environment variable.
func TestReleased(t *testing.T) {
	t.Parallel()
	c := Default()
	fs := flag.NewFlagSet("lbagent", flag.ContinueOnError)
	c.flags(fs)
	var lines []string
	fs.VisitAll(func(f *flag.Flag) { lines = append(lines, fmt.Sprintf("--%s = default %q", f.Name, f.DefValue)) })
	for _, command := range []string{CommandDocker, CommandStop, CommandDrain} {
		var help strings.Builder
		if _, err := LoadContainers(command, []string{"--help"}, nil, &help); !errors.Is(err, flag.ErrHelp) {
			t.Fatalf("lbagent %s --help: %v", command, err)
		}
		lines = append(lines, released.Flags(command, help.String())...)
	}
	lines = append(lines, "variables begin with = "+envPrefix)
	for name, old := range fallbacks() {
		lines = append(lines, "variable for --"+name+" = "+old)
	}
	released.Lines(t, "lbagent.txt", lines)
}
