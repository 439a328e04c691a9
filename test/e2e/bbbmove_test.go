package e2e

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/bbb/bbbtest"
	"github.com/lbnode/lbnode/bbb/ids"
)

const people = 5 // attendees per meeting

// move is a test migration from b3scale to an lbnode cluster while meetings are in progress.
type move struct {
	*campus
	ctl ctl
}

// newMove starts the servers and an empty cluster.
func newMove(t *testing.T) *move {
	t.Helper()
	return newMoveOf(t, newCluster(t, 1), 3)
}

func newMoveOf(t *testing.T, c *cluster, servers int) *move {
	t.Helper()
	m := &move{campus: &campus{cluster: c}, ctl: ctl{t: t}}
	for i := range servers {
		s := bbbtest.New(bbbtest.Config{Name: backendOf(i), Secrets: []string{serverSecret}})
		h := httptest.NewServer(s)
		t.Cleanup(func() { h.Close(); s.Wait() })
		m.servers, m.urls = append(m.servers, s), append(m.urls, h.URL)
	}
	return m
}

// lbctl runs lbctl against the cluster's node.
func (m *move) lbctl(args ...string) {
	m.t.Helper()
	m.ctl.run(0, append([]string{"--api", "http://" + m.nodes[0].api}, args...)...)
}

// imports loads the output of b3scalectl into the cluster, as described in docs/bigbluebutton/migration.md.
func (m *move) imports() {
	m.t.Helper()
	write := func(name string, v any) string {
		b, err := json.Marshal(v)
		if err != nil {
			m.t.Fatal(err)
		}
		file := filepath.Join(m.t.TempDir(), name)
		if err := os.WriteFile(file, b, 0o600); err != nil {
			m.t.Fatal(err)
		}
		return file
	}
	var backends []any
	for i, u := range m.urls {
		backends = append(backends, map[string]any{"id": backendOf(i), "admin_state": "ready", "load_factor": 1, "bbb": map[string]any{"host": u + "/bigbluebutton/api/", "secret": serverSecret}})
	}
	frontends := []any{map[string]any{"id": "uni", "active": true, "bbb": map[string]any{"key": "uni", "secret": tenantSecret}}}
	m.lbctl("import", "b3scale", write("backends.json", backends), write("frontends.json", frontends))
	m.quick()
}

// quick shortens the interval at which the cluster polls the BigBlueButton servers to one second.
func (m *move) quick() {
	m.t.Helper()
	m.nodes[0].must(2, http.MethodPatch, "/pools/bbb", map[string]any{"bbb": map[string]any{"poll": "1s"}})
}

// b3scale starts meetings directly on a BigBlueButton server, as b3scale would.
func (m *move) b3scale(server int, classes ...string) {
	for _, id := range classes {
		m.servers[server].Put(ids.Encode("uni", id), "Class", people, map[string]string{"meta_b3s-frontend": "uni"})
	}
}

// follows waits until the cluster lists the given meetings as running on the server.
func (m *move) follows(server int, classes ...string) {
	m.t.Helper()
	eventually(m.t, formTime, fmt.Sprintf("the cluster has the classes on %s", backendOf(server)), func() error {
		var all []api.Meeting
		m.nodes[0].read("/meetings", &all)
		for _, id := range classes {
			if !slices.ContainsFunc(all, func(x api.Meeting) bool { return x.ID == id && x.Backend == backendOf(server) }) {
				return fmt.Errorf("%s: %+v", id, all)
			}
		}
		return nil
	})
}

// seesPeople waits until the cluster reports the given number of attendees for a meeting on a server.
func (m *move) seesPeople(class string, server, people int) {
	m.t.Helper()
	eventually(m.t, formTime, fmt.Sprintf("the cluster sees %d people in %s", people, class), func() error {
		var all []api.Meeting
		m.nodes[0].read("/meetings", &all)
		if !slices.ContainsFunc(all, func(x api.Meeting) bool {
			return x.ID == class && x.Backend == backendOf(server) && x.Attendees == people
		}) {
			return fmt.Errorf("%+v", all)
		}
		return nil
	})
}

// untouched waits until the cluster has polled the BigBlueButton servers several more times, and checks that it has
// ended no meeting. It also checks that each given meeting runs only on its expected server, with all its attendees.
func (m *move) untouched(classes map[string]int) {
	m.t.Helper()
	lists := func() (n []int) {
		for _, s := range m.servers {
			n = append(n, len(s.Calls("getMeetings")))
		}
		return n
	}
	before := lists()
	eventually(m.t, formTime, "the servers are listed five times more", func() error {
		for i, n := range lists() {
			if n < before[i]+5 {
				return fmt.Errorf("%s %d times", backendOf(i), n-before[i])
			}
		}
		return nil
	})
	for i, s := range m.servers {
		for _, c := range s.Calls("end") {
			_, id, _ := ids.Decode(c.Params["meetingID"])
			m.t.Errorf("%s was told to end %s", backendOf(i), id)
		}
	}
	for id, server := range classes {
		class, _ := m.servers[server].Meeting(ids.Encode("uni", id))
		if on := m.copies(id); !slices.Equal(on, []int{server}) || len(class.Attendees) < people {
			m.t.Errorf("%s runs on the servers %v, with %d people on %s", id, on, len(class.Attendees), backendOf(server))
		}
	}
}

func classes(n int) (out []string) {
	for i := range n {
		out = append(out, fmt.Sprintf("class-%d", i))
	}
	return out
}

// Importing b3scale's configuration does not disturb a b3scale instance that is still in service. The cluster must not
// end meetings when b3scale moves them off a dead server, or restarts them on another server right after they end.
func TestBBBMove_importAlone(t *testing.T) {
	t.Parallel()
	m := newMove(t)
	all := classes(6)
	m.b3scale(0, all...)
	m.imports()
	m.follows(0, all...)
	m.servers[0].Down(true)
	m.b3scale(1, all...)
	m.follows(1, all...)
	m.servers[0].Restart()
	m.servers[0].Down(false)

	m.servers[1].Restart()
	m.b3scale(2, all...)
	m.follows(2, all...)
	on := map[string]int{}
	for _, id := range all {
		on[id] = 2
	}
	m.untouched(on)
}

// Tenant traffic moves to the cluster right after the import, while b3scale still starts meetings for clients with
// stale DNS records.
func TestBBBMove_switch(t *testing.T) {
	t.Parallel()
	m := newMove(t)
	on := map[string]int{}
	for i, id := range classes(8) {
		m.b3scale(i%3, id)
		on[id] = i % 3
	}
	m.imports()
	m.creates(on)
	for i := range 9 {
		id := fmt.Sprintf("late-%d", i)
		m.b3scale(i%3, id)
		on[id] = i % 3
		m.creates(map[string]int{id: i % 3})
	}
	m.untouched(on)
}

// creates makes a create API call for each meeting, as Greenlight and Moodle do before each join, and checks that
// attendees reach the expected server.
func (m *move) creates(on map[string]int) {
	m.t.Helper()
	for id, server := range on {
		eventually(m.t, formTime, "create of "+id, func() error { return m.nodes[0].create(id) })
		m.joined(m.nodes[0], id, server)
	}
}

// Running meetings survive the loss of all data directories and a restore into a new cluster.
func TestBBBMove_restore(t *testing.T) {
	t.Parallel()
	m := newMove(t)
	m.imports()
	on := map[string]int{}
	for _, id := range classes(8) {
		eventually(t, formTime, "create of "+id, func() error { return m.nodes[0].create(id) })
		on[id] = m.only(id)
		m.servers[on[id]].Fill(ids.Encode("uni", id), people)
	}
	file := filepath.Join(t.TempDir(), "backup")
	m.lbctl("snapshot", "save", file)
	m.nodes[0].kill()

	m.cluster = newCluster(t, 1)
	m.lbctl("snapshot", "restore", "--other-cluster", "--yes", file)
	m.quick()
	m.creates(on)
	m.untouched(on)
}

// If a BigBlueButton server that was considered dead comes back with a meeting that still has attendees, that meeting
// keeps running alongside its replacement until the last attendee leaves.
func TestBBBMove_serverComesBack(t *testing.T) {
	t.Parallel()
	m := newMove(t)
	m.imports()
	n := m.nodes[0]
	n.must(2, http.MethodPatch, "/pools/bbb", map[string]any{"bbb": map[string]any{"move_after": "2s"}, "health": map[string]any{"interval": "200ms", "fall": 2}})
	eventually(t, formTime, "create", func() error { return n.create("class") })
	old, serverID := m.only("class"), ids.Encode("uni", "class")
	m.servers[old].Fill(serverID, people)
	m.servers[old].Down(true)
	eventually(t, formTime, "create elsewhere", func() error { return n.create("class") })
	copies := m.copies("class")
	now := copies[0] + copies[len(copies)-1] - old
	m.servers[now].Fill(serverID, 1)
	m.seesPeople("class", now, 1) // without attendees, the meeting would move back to the old server
	m.servers[old].Down(false)
	m.health(formTime, backendOf(old), api.Healthy)
	m.untouched(nil)
	if got := m.copies("class"); len(got) != 2 {
		t.Fatalf("the class runs on the servers %v, want both", got)
	}
	m.joined(n, "class", now)
	m.servers[old].Fill(serverID, 0)
	eventually(t, formTime, "the copy that everybody has left is ended", func() error {
		if got := m.copies("class"); !slices.Equal(got, []int{now}) {
			return fmt.Errorf("%v have it", got)
		}
		return nil
	})
	if doc, _, err := n.ask("getMeetingInfo", "meetingID", "class"); err != nil || !strings.Contains(doc, "<participantCount>1<") {
		t.Errorf("the class that goes on: %s, %v", doc, err)
	}
}
