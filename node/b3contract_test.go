package node

import (
	"context"
	"fmt"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/lbnode/lbnode/bbb/b3api/b3test"
	"github.com/lbnode/lbnode/bbb/bbbtest"
	"github.com/lbnode/lbnode/node/config"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/testenv"
)

// b3Cluster starts three nodes that accept b3scale tokens, and returns the leader and the followers.
func b3Cluster(t *testing.T) (leader *Node, others []*Node) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(file, []byte(b3Secret+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	all, _ := startThree(t, func(c *config.Config) { c.B3scaleJWTSecretFile = file })
	eventually(t, "a leader that all know", func() bool {
		leader, others = nil, nil
		for _, n := range all {
			if n.cluster.Status().LeaderID == n.ID() {
				leader = n
			} else if n.cluster.Status().LeaderID != "" {
				others = append(others, n)
			}
		}
		return leader != nil && len(others) == 2
	})
	return leader, others
}

// inTurn starts a reverse proxy that distributes requests over the nodes' APIs in round-robin order, and returns its
// URL.
func inTurn(t *testing.T, nodes ...*Node) string {
	var turn atomic.Int64
	srv := httptest.NewServer(&httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) {
		r.Out.URL.Scheme, r.Out.URL.Host = "http", nodes[int(turn.Add(1))%len(nodes)].APIAddr().String()
	}})
	t.Cleanup(srv.Close)
	return srv.URL
}

// bbbServer starts a mock BigBlueButton server whose secret is "s".
func bbbServer(t *testing.T, name string) (*bbbtest.Server, string) {
	t.Helper()
	s := bbbtest.New(bbbtest.Config{Name: name, Secrets: []string{"s"}})
	h := httptest.NewServer(s)
	t.Cleanup(func() { h.Close(); s.Wait() })
	return s, h.URL
}

var uuids = regexp.MustCompile(`[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}`)

// TestB3API_b3scalectl checks the HTTP calls and the result of every b3scalectl command. It runs against the leader,
// against a follower, and with each call going to a different node.
func TestB3API_b3scalectl(t *testing.T) {
	t.Parallel()
	leader, others := b3Cluster(t)
	const (
		whole   = "{admin_state,agent_heartbeat,agent_ref,attendees_count,bbb,created_at,id,last_error,latency,load_factor,meetings_count,node_state,settings,synced_at,updated_at}"
		tenant  = "{account_ref,active,bbb,created_at,id,settings,updated_at}"
		command = "POST /commands {action,created_at,deadline,id,params,result,seq,started_at,state,stopped_at} 202"
	)
	for role, at := range map[string]string{"leader": apiOf(leader), "follower": apiOf(others[0]), "any": inTurn(t, leader, others[0], others[1])} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			server, url := bbbServer(t, role)
			api, key, tag := url+"/bigbluebutton/api/", "uni-"+role, "of-"+role
			cli := b3test.NewCLI("", b3test.Token(b3Secret, "b3scalectl", "b3scale:admin"), nil)
			is := func(want state.NodeState) func() bool {
				return func() bool {
					for b := range leader.store.View().Backends() {
						if strings.HasPrefix(b.Address, url) {
							return b.NodeState() == want
						}
					}
					return want == ""
				}
			}
			for _, row := range []struct {
				line string
				code int
				out  string   // expected substring of the output
				want []string // expected HTTP calls
				then func()
			}{
				{line: "", out: "API v1", want: []string{"GET  200"}},
				{line: "version", out: "API:v1", want: []string{"GET  200"}},
				{line: "db migrate", out: "nothing to migrate", want: []string{"GET  200"}},
				{line: "show backend " + api, code: 1, out: "backend not found", want: []string{"GET /backends?host=" + api + " 200"}},
				{line: "add backend " + url + "/bigbluebutton/api", code: 1, out: "need secret", want: []string{"GET /backends?host=" + api + " 200"}},
				{
					line: "add backend --secret wrong " + url + "/bigbluebutton/api", out: "created backend: ",
					want: []string{"GET /backends?host=" + api + " 200", "POST /backends " + whole + " 200"},
				},
				{
					line: "set backend --secret s " + api, out: "updated backend",
					want: []string{"GET /backends?host=" + api + " 200", "PATCH /backends/ID " + whole + " 200"},
					then: func() { eventually(t, "the server is seen to be up", is(state.NodeReady)) },
				},
				{line: "set backend " + url, code: 64, out: "no changes", want: []string{"GET /backends?host=" + url + "/ 200"}},
				{
					line: `set backend -j '{"tags":["` + tag + `"]}' ` + url, out: "updated backend",
					want: []string{"GET /backends?host=" + url + "/ 200", "PATCH /backends/ID {settings} 200"},
				},
				{line: "show backend " + url, out: tag, want: []string{"GET /backends?host=" + url + " 200"}},
				{line: "s backends", out: "  Host:\t " + api + "\n  Settings:\t {\"tags\":[\"" + tag + "\"]}\n  NodeState:\t ready\t  AdminState:\t ready\n", want: []string{"GET /backends 200"}},
				{line: "show --json backends", out: `"secret": "s"`, want: []string{"GET /backends 200"}},
				{line: "show backends --json", code: 1, out: "not defined"},
				{line: "set --dry backend --secret t " + url, want: []string{"GET /backends?host=" + url + "/ 200"}},
				{line: "enable backend " + url, code: 64, out: "no changes", want: []string{"GET /backends?host=" + url + "/ 200"}},
				{
					line: "disable backend " + url, out: "updated backend admin state",
					want: []string{"GET /backends?host=" + url + "/ 200", "PATCH /backends/ID " + whole + " 200"},
					then: func() { eventually(t, "the idle server has stopped", is(state.NodeStopped)) },
				},
				{line: "show backends", out: "  Host:\t " + api + "\n  Settings:\t {\"tags\":[\"" + tag + "\"]}\n  NodeState:\t ready\t  AdminState:\t stopped\n", want: []string{"GET /backends 200"}},
				{
					line: "start backend " + url, out: "updated backend admin state",
					want: []string{"GET /backends?host=" + url + "/ 200", "PATCH /backends/ID " + whole + " 200"},
				},
				{line: "set frontend " + key, code: 1, out: "needs a secret", want: []string{"GET /frontends?key=" + key + " 200"}},
				{
					line: "set frontend --secret first " + key, out: "updated frontend",
					want: []string{"GET /frontends?key=" + key + " 200", "POST /frontends " + tenant + " 200", "PATCH /frontends/ID " + tenant + " 200"},
				},
				{
					line: "set frontend --secret second " + key, out: "updated frontend",
					want: []string{"GET /frontends?key=" + key + " 200", "PATCH /frontends/ID " + tenant + " 200"},
				},
				{
					line: `set frontend -j '{"required_tags":["` + tag + `"],"create_default_params":{"welcome":"hi"}}' ` + key, out: "updated frontend",
					want: []string{"GET /frontends?key=" + key + " 200", "PATCH /frontends/ID {settings} 200"},
				},
				{line: "set frontend " + key, code: 64, out: "no changes", want: []string{"GET /frontends?key=" + key + " 200"}},
				{line: "show frontends", out: key + "\tsecond\tenabled\t{\"required_tags\":[\"" + tag + "\"]", want: []string{"GET /frontends 200"}},
				{line: "show frontend " + key, out: `"welcome": "hi"`, want: []string{"GET /frontends?key=" + key + " 200"}},
				{
					line: "disable frontend " + key, out: "disable frontend: ",
					want: []string{"GET /frontends?key=" + key + " 200", "PATCH /frontends/ID " + tenant + " 200"},
				},
				{
					line: "enable frontend " + key, out: "enable frontend: ",
					want: []string{"GET /frontends?key=" + key + " 200", "PATCH /frontends/ID " + tenant + " 200"},
				},
				{
					line: "create-meeting --frontend " + key + " --name Maths --param record=true", out: "URL: " + api + "join?",
					want: []string{"GET /frontends?key=" + key + " 200", "POST /bbb/" + key + "/create 200", "GET /bbb/" + key + "/join 302"},
					then: func() {
						if m := server.Meetings(); len(m) != 1 {
							t.Errorf("meetings on the server: %q", m)
						}
					},
				},
				{
					line: "end meetings " + url, out: "State: success", want: []string{"GET /backends?host=" + url + " 200", command, "GET /commands/ID 200"},
					then: func() {
						if m := server.Meetings(); len(m) != 0 {
							t.Errorf("meetings on the server after they were ended: %q", m)
						}
					},
				},
				{line: "show recordings --frontend " + key, want: []string{"GET /recordings?frontend_key=" + key + " 200"}},
				{line: "show recording none", code: 1, out: "not found (404)", want: []string{"GET /recordings/none 404"}},
				{line: "set recording-visibility none public", code: 1, out: "message: Bad Request", want: []string{"POST /recordings-visibility {record_id,visibility} 400"}},
				{line: "delete frontend " + key, want: []string{"GET /frontends?key=" + key + " 200", "DELETE /frontends/ID 200"}},
				{
					line: "stop backend " + url, out: "updated backend admin state",
					want: []string{"GET /backends?host=" + url + "/ 200", "PATCH /backends/ID " + whole + " 200"},
					then: func() { eventually(t, "the idle server has stopped", is(state.NodeStopped)) },
				},
				{ // b3scalectl sees node_state ready or init, so it deletes the backend without force
					line: "delete backend " + url, out: "backend marked for decommissioning",
					want: []string{"GET /backends?host=" + url + " 200", "PATCH /backends/ID " + whole + " 200"},
					then: func() { eventually(t, "the idle backend is gone", is("")) },
				},
				{
					line: "add backend --secret s " + url, out: "created backend: ",
					want: []string{"GET /backends?host=" + url + "/ 200", "POST /backends " + whole + " 200"},
				},
				{
					line: "delete --force backend " + url, out: "deleting backend",
					want: []string{"GET /backends?host=" + url + " 200", "DELETE /backends/ID?force=true 200"},
				},
			} {
				ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
				out, code := cli.Run(ctx, strings.TrimSpace("b3scalectl --api "+at+"/ "+row.line))
				cancel()
				calls := cli.Calls()
				for i, c := range calls {
					calls[i] = uuids.ReplaceAllString(c, "ID")
				}
				if slices.Contains(row.want, command) && len(calls) > len(row.want) {
					calls = calls[:len(row.want)] // drop the repeated polling calls
				}
				if d := cmp.Diff(row.want, calls); d != "" || code != row.code || !strings.Contains(out, row.out) {
					t.Fatalf("b3scalectl %s\nexit %d, want %d\n%s\nwant %q in it\ncalls (-want +got):\n%s", row.line, code, row.code, out, row.out, d)
				}
				if row.then != nil {
					row.then()
				}
			}
		})
	}
}

// b3scalectl prints the right message when it is denied access. It recognizes a token signed with the wrong secret by
// the exact text of the API's error.
func TestB3API_b3scalectlRefused(t *testing.T) {
	t.Parallel()
	n := b3Node(t)
	for token, want := range map[string]string{
		b3test.Token("another secret of an operator", "b3scalectl", "b3scale:admin"): "invalid or expired",
		b3test.Token(b3Secret, "blue-red-fox", "b3scale:node"):                       "does not have the admin scope",
		"": "missing or malformed jwt",
	} {
		cli := b3test.NewCLI(apiOf(n), token, nil)
		if out, code := cli.Run(t.Context(), "b3scalectl show backends"); code != 1 || !strings.Contains(out, want) {
			t.Errorf("exit %d, %q, want %q in it", code, out, want)
		}
	}
}

// TestB3API_manual runs the commands in b3scale's manual, in order and with only the host names changed. The servers
// register themselves first, because the manual's "add backend" command omits the secret that b3scalectl requires for a
// new server.
func TestB3API_manual(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	leader, others := b3Cluster(t)
	admin := b3test.Token(b3Secret, "b3scalectl", "b3scale:admin")
	cli := b3test.NewCLI("", admin, nil)
	names := []string{"https://api.bbb.example.org", inTurn(t, leader, others[0], others[1])}
	for _, name := range []string{"node22", "node23", "node24"} {
		_, url := bbbServer(t, name)
		names = append(names, "https://"+name+".bbb.example.org", url)
		agent := b3test.NewAgent(apiOf(others[0]), b3test.Token(b3Secret, name, "b3scale:node"), nil)
		agent.Host, agent.Secret = url+"/bigbluebutton/api/", "s"
		if err := agent.Start(t.Context(), true); err != nil {
			t.Fatal(err)
		}
	}
	hosts := strings.NewReplacer(names...)
	for _, row := range []struct {
		line string
		code int
		out  string
		want string // expected tags and state of server node23, followed by the tags of node22
	}{
		{`b3scalectl --api https://api.bbb.example.org add backend https://node23.bbb.example.org/bigbluebutton/api/`, 64, "no changes", "[] init []"},
		{`b3scalectl --api https://api.bbb.example.org set backend -j '{"tags":["bbb_26"]}' https://node23.bbb.example.org`, 0, "updated backend", "[bbb_26] init []"},
		{`b3scalectl --api https://api.bbb.example.org show backends`, 0, "/bigbluebutton/api/\n  Settings:\t {\"tags\":[\"bbb_26\"]}\n  NodeState:\t init\t  AdminState:\t init\n  MC/AC/R:\t 0/0/0.00\n  LoadFactor:\t 1\n", "[bbb_26] init []"},
		{`b3scalectl --api https://api.bbb.example.org set frontend -j ' {"tags":["bbb_28"]}' https://node22.bbb.example.org/bigbluebutton/api/`, 0, "updated frontend", "[bbb_26] init [bbb_28]"},
		{`b3scalectl --api https://api.bbb.example.org enable backend https://node23.bbb.example.org`, 0, "updated backend admin state", "[bbb_26] ready [bbb_28]"},
		{`b3scalectl --api https://api.bbb.example.org disable backend https://node23.bbb.example.org`, 0, "updated backend admin state", "[bbb_26] stopped [bbb_28]"},
		{`b3scalectl --api https://api.bbb.example.org delete backend https://node23.bbb.example.org`, 0, "", "gone [bbb_28]"},
	} {
		out, code := cli.Run(t.Context(), hosts.Replace(row.line))
		if code != row.code || !strings.Contains(out, row.out) {
			t.Fatalf("%s\nexit %d, want %d\n%s\nwant %q in it", row.line, code, row.code, out, row.out)
		}
		eventually(t, row.line+" leads to "+row.want, func() bool {
			node22, node23 := "", "gone"
			for b := range leader.store.View().Backends() {
				switch {
				case strings.HasPrefix(b.Address, names[3]):
					node22 = fmt.Sprint(b.Tags)
				case strings.HasPrefix(b.Address, names[5]):
					node23 = fmt.Sprintf("%v %s", b.Tags, b.AdminState)
				}
			}
			return node23+" "+node22 == row.want
		})
	}
	if n := leader.store.View().Len(state.KindFrontend); n != 0 {
		t.Errorf("%d frontends, want none", n)
	}
}
