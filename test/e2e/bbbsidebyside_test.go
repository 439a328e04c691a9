package e2e

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/bbb/ids"
	"github.com/lbnode/lbnode/bbb/sign"
)

var moveFlag = flag.Duration("e2e.move", 0, "let b3scale and the cluster serve the same classes for so long")

// sideBySide is a test migration in which a simulated b3scale runs alongside the cluster. The simulation periodically
// polls the BigBlueButton servers for their meetings, and creates new meetings on the server that has the fewest.
type sideBySide struct {
	*move
	rooms   []string
	running map[string]string // maps each room to its meeting's server and internal ID

	mu    sync.Mutex     // guards b3scale's state
	table map[string]int // b3scale's view of which server hosts each room
	dead  int            // the server disabled in b3scale, or -1
}

// 200 meetings run while the DNS name moves from b3scale to three nodes. Meanwhile, both load balancers start new
// meetings, and servers and the leader die. No meeting may be ended or duplicated, and every attendee must reach the
// running meeting.
func TestBBBMove_sideBySide(t *testing.T) {
	t.Parallel()
	s := &sideBySide{move: newMoveOf(t, newCluster(t, 3), 8), rooms: classes(200), running: map[string]string{}, table: map[string]int{}, dead: -1}
	s.round(s.atB3scale)
	s.imports()
	s.nodes[0].must(2, http.MethodPatch, "/pools/bbb", map[string]any{
		"bbb": map[string]any{"move_after": "2s"}, "health": map[string]any{"interval": "500ms", "timeout": "10s", "rise": 1, "fall": 2},
	})
	s.forecast("200 meetings: 200 kept, 0 duplicate, 0 unreachable, 0 ended", "pool bbb is in watching mode")
	s.dies(0)
	s.round(s.atB3scale)
	s.forecast("200 meetings: 200 kept", "cannot list the meetings on backend bbb0")
	for _, server := range s.servers {
		for _, c := range server.Calls("") {
			if c.Name != "getMeetings" && c.Name != "isMeetingRunning" {
				t.Errorf("a server that is only watched was called with %s", c.Name)
			}
		}
	}
	if _, err := s.nodes[0].get("/bbb/uni/api/getMeetings?" + sign.Query("getMeetings", nil, "wrong", sign.SHA1)); err != nil || !s.watching() {
		t.Errorf("the pool is not watched after a call that no tenant has signed: %v", err)
	}

	// Simulate the DNS change. b3scale learns of the cluster's new meetings at its next poll, but the cluster must find
	// b3scale's meetings immediately.
	rounds, pace := 0, time.Tick(max(*moveFlag/40, time.Millisecond))
	for begun := time.Now(); rounds < 4 || time.Since(begun) < *moveFlag; rounds++ {
		<-pace
		if rounds%2 == 1 {
			s.dies((s.dead + 1) % len(s.servers))
		}
		if rounds == 2 {
			s.leader().kill()
		}
		s.round(func(room string) {
			if rand.N(2) == 0 {
				s.atB3scale(room)
			}
			s.atCluster(room)
		})
	}
	if s.watching() {
		t.Error("the pool is still watched after tenants have called")
	}

	// b3scale's nginx now forwards tenant calls to the cluster, so the cluster may get concurrent requests for a new
	// meeting through the old and the new address.
	s.dies((s.dead + 1) % len(s.servers))
	s.round(func(room string) {
		var both sync.WaitGroup
		both.Go(func() { s.atCluster(room) })
		s.atCluster(room)
		both.Wait()
	})
	s.servers[s.dead].Down(false)
	s.untouched(nil)
	s.check()
	t.Logf("%d rounds side by side, in which %d servers died", rounds, rounds/2)
}

func (s *sideBySide) watching() bool {
	var p api.Pool
	s.alive()[0].read("/pools/bbb", &p)
	return p.BBB.Watching
}

func (s *sideBySide) forecast(words ...string) {
	s.t.Helper()
	eventually(s.t, formTime, "the forecast", func() error {
		if out, notes := s.ctl.run(0, "--api", "http://"+s.nodes[1].api, "show", "meetings", "--forecast"); !containsAll(out+notes, words) {
			return fmt.Errorf("want %q in\n%s%s", words, out, notes)
		}
		return nil
	})
}

// dies kills a BigBlueButton server and its meetings, after reviving the previously killed server.
func (s *sideBySide) dies(server int) {
	if s.dead >= 0 {
		s.health(formTime, backendOf(s.dead), api.Unhealthy) // wait until the cluster detects the dead server before reviving it
		s.servers[s.dead].Down(false)
		s.health(formTime, backendOf(s.dead), api.Healthy)
	}
	s.dead = server
	s.servers[server].Down(true)
	s.servers[server].Restart()
	maps.DeleteFunc(s.running, func(_, at string) bool { return strings.HasPrefix(at, backendOf(server)+" ") })
}

// round ends the meetings of 20 random rooms, refreshes b3scale's meeting table, and calls visit for every room.
func (s *sideBySide) round(visit func(room string)) {
	s.t.Helper()
	for _, i := range rand.Perm(len(s.rooms))[:20] {
		for _, server := range s.servers {
			server.Expire(ids.Encode("uni", s.rooms[i]))
		}
		delete(s.running, s.rooms[i])
	}
	clear(s.table)
	for i, server := range s.servers {
		for _, id := range server.Meetings() {
			_, room, _ := ids.Decode(id)
			s.table[room] = i
		}
	}
	var work sync.WaitGroup
	for some := range slices.Chunk(s.rooms, 25) {
		work.Go(func() {
			for _, room := range some {
				if !s.t.Failed() {
					visit(room)
				}
			}
		})
	}
	work.Wait()
	s.check()
}

// check verifies that each room's meeting runs on exactly one server with all its attendees, and has not been restarted
// or moved since the last check.
func (s *sideBySide) check() {
	s.t.Helper()
	for _, room := range s.rooms {
		on := s.only(room)
		class, _ := s.servers[on].Meeting(ids.Encode("uni", room))
		at := backendOf(on) + " " + class.InternalID
		if was := s.running[room]; was != "" && was != at || len(class.Attendees) != people {
			s.t.Fatalf("%s was %q, and is %q with %d people", room, was, at, len(class.Attendees))
		}
		s.running[room] = at
	}
}

func (s *sideBySide) atB3scale(room string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.table[room]; known {
		return
	}
	load := make([]int, len(s.servers))
	for _, on := range s.table {
		load[on]++
	}
	if s.dead >= 0 {
		load[s.dead] = len(s.rooms)
	}
	s.table[room] = slices.Index(load, slices.Min(load))
	s.b3scale(s.table[room], room)
}

// atCluster creates and joins a meeting through arbitrary nodes. It retries if a call is rejected or leads to a dead
// server.
func (s *sideBySide) atCluster(room string) {
	nodes := s.alive()
	err := poll(formTime, func() error {
		if err := nodes[rand.N(len(nodes))].create(room); err != nil {
			return err
		}
		doc, to, err := nodes[rand.N(len(nodes))].ask("join", "meetingID", room, "fullName", "Ada", "role", "VIEWER")
		on := s.copies(room)
		if len(on) > 1 {
			s.t.Errorf("%s runs on the servers %v", room, on)
			return nil
		}
		if err != nil || len(on) == 0 || !strings.HasPrefix(to, s.urls[on[0]]+"/") {
			return fmt.Errorf("join leads to %q, and the class is on %v: %s, %v", to, on, doc, err)
		}
		s.servers[on[0]].Fill(ids.Encode("uni", room), people)
		return nil
	})
	if err != nil {
		s.t.Errorf("%s: %v", room, err)
	}
}
