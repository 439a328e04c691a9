package e2e

import (
	"maps"
	"net/http"
	"slices"
	"testing"
	"time"

	"github.com/lbnode/lbnode/internal/traffic"
	"github.com/lbnode/lbnode/test/population"
)

// comparedReleases are released versions.
var comparedReleases = []string{"0.4.0", "0.5.0"}

// thisVersion stands for the binary under test in a list of versions.
const thisVersion = "current"

// comparedVersions returns thisVersion and the compared releases.
func comparedVersions() []string { return append([]string{thisVersion}, comparedReleases...) }

func ordinarySite(name string, event func(*mixedSite) error) mixedScenario {
	return mixedScenario{name: name, backends: 2, capacity: population.Capacity{Work: 20 * time.Millisecond}, clients: population.Mixed(), event: event}
}

// faultScenarios returns sites with spare capacity, in which a backend is added or goes wrong.
func faultScenarios() []mixedScenario {
	sticky := ordinarySite("sticky", addSpare)
	sticky.pool = `"sticky":{"cookie":"LB"}`
	return []mixedScenario{
		sticky,
		ordinarySite("errors", breakBackends(1, population.Fault{Status: http.StatusInternalServerError})),
		ordinarySite("hang", breakBackends(1, population.Fault{Hang: true})),
		ordinarySite("slow", breakBackends(1, population.Fault{Delay: 3 * time.Second})),
		ordinarySite("stop", func(s *mixedSite) error {
			s.listed[0].Stop()
			return nil
		}),
	}
}

// loadScenarios returns sites that need most of their capacity, or more.
func loadScenarios() []mixedScenario {
	// One backend can serve two thirds of the requests. The idle clients have connected when the third backend is added.
	grows := func(name string, idle traffic.Group) mixedScenario {
		s := ordinarySite(name, addSpare).with(idle)
		s.capacity = population.Capacity{Workers: 1, Work: 450 * time.Millisecond}
		return s
	}
	return []mixedScenario{
		grows("websockets", traffic.Group{Kind: traffic.WebSocket, Name: "idle", Clients: 40, Every: 6 * time.Second}),
		grows("streams", traffic.Group{Kind: traffic.EventStream, Name: "idle", Clients: 40, Every: 6 * time.Second}),
		grows("polls", traffic.Group{Kind: traffic.LongPoll, Name: "idle", Clients: 40, Every: 6 * time.Second, Hold: time.Minute}),
		burstInQueue().with(
			traffic.Group{Kind: traffic.Monitor, Clients: 1, Every: 1300 * time.Millisecond, Timeout: time.Second},
			traffic.Group{Kind: traffic.Leaver, Clients: 1, Start: 4 * time.Second, Every: 2 * time.Second, Hold: time.Second},
		),
		crowdInQueue(),
		patientCrowd(),
	}
}

// patientCrowd has a burst that its backend needs 20 s for, and whose clients wait for 30 s.
func patientCrowd() mixedScenario {
	return mixedScenario{
		name: "patient", backends: 1, capacity: population.Capacity{Workers: 2, Work: 500 * time.Millisecond},
		clients: []traffic.Group{{Kind: traffic.API, Clients: 80, Start: 5 * time.Second, Timeout: browserPatience}},
	}
}

// With the same traffic, faults and limits, no kind of client fails more often than with an earlier release.
func TestMixed_noWorseThanReleases(t *testing.T) {
	// Separate rounds limit the CPU time that the test needs at once.
	t.Run("faults", func(t *testing.T) { compareWithReleases(t, sitesOfVersions(t, faultScenarios())) })
	t.Run("load", func(t *testing.T) { compareWithReleases(t, sitesOfVersions(t, loadScenarios())) })
	t.Run("memory", func(t *testing.T) { compareWithReleases(t, sitesInLittleMemory(t)) })
	t.Run("handshakes", func(t *testing.T) { compareWithReleases(t, sitesInRush(t)) })
}

// versionSites lists the sites of each of comparedVersions. Sites with the same name are compared.
type versionSites map[string][]*mixedSite

// nodeOfVersion returns a node that has not been started.
func nodeOfVersion(t *testing.T, version string, flags ...string) *node {
	t.Helper()
	n := newNode(t, "v"+version, flags...)
	if version != thisVersion {
		n.binary = binaryOf(t, version)
		n.mayPanic = true
	}
	return n
}

// sitesOfVersions starts one node of each version, which serves all scenarios.
func sitesOfVersions(t *testing.T, scenarios []mixedScenario) versionSites {
	t.Helper()
	sites := versionSites{}
	for _, version := range comparedVersions() {
		n := nodeOfVersion(t, version)
		n.startAlone()
		for _, s := range scenarios {
			sites[version] = append(sites[version], newMixedSite(n, s.name, s))
		}
	}
	return sites
}

func compareWithReleases(t *testing.T, sites versionSites) {
	all := slices.Concat(slices.Collect(maps.Values(sites))...)
	for _, s := range all {
		s.node.awaitHealthyBackends()
	}
	runMixed(all)

	for _, s := range sites[thisVersion] {
		t.Run(s.name, func(t *testing.T) {
			t.Logf("this version:\n%s", s.report)
			for _, version := range comparedReleases {
				i := slices.IndexFunc(sites[version], func(base *mixedSite) bool { return base.name == s.name })
				if i < 0 {
					t.Logf("%s does not run this scenario", version)
					continue
				}
				base := sites[version][i].report
				t.Logf("%s:\n%s", version, base)
				for _, worse := range population.Worse(s.report, base) {
					t.Errorf("worse than %s: %s", version, worse)
				}
			}
		})
	}
}
