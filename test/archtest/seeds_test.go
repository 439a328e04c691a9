package archtest

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// fixedSeeds lists the test files that may have a constant seed. Their random bytes are only filler.
var fixedSeeds = []string{
	"fsm/resend_test.go",
	"proxy/engine/h2_window_test.go",
	"proxy/engine/relay_test.go",
	"proxy/gzip/gzip_test.go",
	"test/e2e/largestate_test.go",
}

// Random tests must get their seeds from testenv.Seed, so that scripts/new-seeds finds them and can vary their input.
func TestSeeds_comeFromTestenv(t *testing.T) {
	t.Parallel()
	seeded := regexp.MustCompile(`rand\.New(PCG|ChaCha8|Source)\(`)
	constant := regexp.MustCompile(seeded.String() + `[\d\[]`)
	call := regexp.MustCompile(`testenv\.Seed\(`)
	for _, p := range list(t) {
		name := strings.TrimPrefix(p.ImportPath, module)
		if name == "test/explore" { // make explore chooses its own seeds
			continue
		}
		var hasGenerator, callsSeed bool
		for _, file := range slices.Concat(p.TestGoFiles, p.XTestGoFiles) {
			code, err := os.ReadFile(filepath.Join(p.Dir, file))
			if err != nil {
				t.Fatal(err)
			}
			callsSeed = callsSeed || call.Match(code)
			if slices.Contains(fixedSeeds, name+"/"+file) {
				continue
			}
			hasGenerator = hasGenerator || seeded.Match(code)
			if constant.Match(code) {
				t.Errorf("%s/%s has a constant seed; pass it through testenv.Seed", name, file)
			}
		}
		if hasGenerator && !callsSeed {
			t.Errorf("the tests of %s have a random generator, but never call testenv.Seed", name)
		}
	}
}
