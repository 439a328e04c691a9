package e2e

import (
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/status"
)

// followedBy names the test that follows a finding's fix, for the codes that no page in testdata/advice covers.
var followedBy = map[string]string{
	"apply_stopped":            "TestBugs_inApply",
	"callback_url_unconfirmed": "TestCallbacks_withoutLeader",
	"change_failing":           "TestVerdict_tenMistakes",
	"compile_failed":           "TestBugs_inCompilationControllersAndRequests",
	"cpu_saturated":            "TestSoak_cpuSaturated",
	"crash_loop":               "TestBugs_crashLoop",
	"disk_failing":             "TestDisk_readOnly",
	"disk_full":                "TestDisk_full",
	"disk_stalled":             "TestDisk_faults",
	"event_loop_stalled":       "TestBugs_hungEventLoop",
	"fallback_cycle":           "TestAdvice_storedMistakes",
	"handshakes_refused":       "TestSoak_handshakeOverload",
	"link_slow":                "TestSoak_fullLink",
	"log_blocked":              "TestAdvice_logBlocked",
	"memory_scarce":            "TestSoak_memoryAdvice",
	"memory_tight":             "TestSoak_memoryTight",
	"node_impaired":            "TestVIP_impairedHolder",
	"old_process_ended":        "TestOldProcesses_limit",
	"panic":                    "TestBugs_inApply",
	"pool_checks_cookies":      "TestAdvice_flood",
	"pool_overloaded":          "TestOverload_swarm",
	"port_conflict":            "TestAdvice_storedMistakes",
	"reload_failed":            "TestReload_lateFailure",
	"settings_differ":          "TestAdvice_settingsDiffer",
	"state_differs":            "TestQuarantine",
	"versions_differ":          "TestAdvice_versionsDiffer",
	"vip_conflict":             "TestVIP_claimedByOperator",
	"vip_filter_off":           "TestVIP_declaredPortsOnly",
	"vip_hook_failed":          "TestVIPHook",
	"vip_ports_open":           "TestVIP_declaredPortsOnly",
}

// notFollowed gives the reason why no test follows a finding's fix.
var notFollowed = map[string]string{
	"change_undone":   "it reports a rollback that has already happened, and ends after five minutes",
	"more_findings":   "it is only an event, and its fix only shows the other findings",
	"stale":           "it has no fix, and ends as soon as the node has applied the leader's log",
	"vip_two_holders": "it needs two holders whose heartbeats arrive, and then one of them gives up by itself",
}

// TestAdvice_complete fails for a finding whose fix no test follows.
func TestAdvice_complete(t *testing.T) {
	t.Parallel()
	codes, pages, tests := findingCodes(), "", ""
	readSources(t, "testdata/advice", func(_, text string) { pages += text })
	readSources(t, ".", func(path, text string) {
		if strings.HasSuffix(path, "_test.go") {
			tests += text
		}
	})
	for _, code := range slices.Sorted(maps.Keys(codes)) {
		onPage := regexp.MustCompile(`(?s)finding (follow|(shown|explain) ` + code + `\b.*finding gone) ` + code + `\b`).MatchString(pages)
		test, listed := followedBy[code]
		switch _, excused := notFollowed[code]; {
		case onPage && (listed || excused):
			t.Errorf("a page follows the fix of %s; remove the code from this file", code)
		case listed && !strings.Contains(tests, "\nfunc "+test+"("):
			t.Errorf("%s, which should follow the fix of %s, does not exist", test, code)
		case !onPage && !listed && !excused:
			t.Errorf("no test follows the fix of %s (%s); add a case to testdata/advice, or list the code in this file", code, codes[code])
		}
	}
	named := slices.Concat(slices.Collect(maps.Keys(followedBy)), slices.Collect(maps.Keys(notFollowed)))
	for _, m := range regexp.MustCompile(`finding (?:shown|gone|follow|explain) (\w+)`).FindAllStringSubmatch(pages, -1) {
		named = append(named, m[1])
	}
	for _, code := range named {
		if codes[code] == "" {
			t.Errorf("the tests name the code %s, which status/codes.go does not declare", code)
		}
	}
}

// findingCodes returns the summary of each code, by name.
func findingCodes() map[string]string {
	codes := map[string]string{}
	for _, c := range status.Codes() {
		codes[c.Name] = c.Summary
	}
	return codes
}

// readSources calls use for each Go and Markdown file below dir.
func readSources(t *testing.T, dir string, use func(path, text string)) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if ext := filepath.Ext(path); err != nil || ext != ".go" && ext != ".md" {
			return err
		}
		text, err := os.ReadFile(path)
		use(path, string(text))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
