package e2e

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/importer"
	"github.com/lbnode/lbnode/test/testenv"
)

var (
	importConfigs = flag.Uint64("import.configs", 30, "number of configurations that TestImport_differential generates for each proxy")
	importShrink  = flag.Bool("import.shrink", true, "reduce a failing configuration of TestImport_differential to the lines that matter")
	importSeed    = flag.Uint64("import.seed", 1, "seed of the first configuration in TestImport_differential")
)

// TestImport_differential generates configurations, runs each one in the original proxy and in a node that has imported
// it, and sends the same generated requests to both. It compares the status, the chosen backend, the target and headers
// that the backend receives, and the response headers.
//
// The node must never forward a request that the original proxy does not forward. Any other difference must be in the
// import's report: either a remark describes it (see [explains]), or it disappears when the reported lines are deleted.
//
// The one exception, which every report states, is a request that only spells a forwarded request differently, such as
// /%61 for /a. The node may treat it like the usual spelling.
//
// The configuration with seed N runs as subtest N. To try others:
//
//	go test ./test/e2e -run TestImport_differential -import.seed 1000 -import.configs 500
func TestImport_differential(t *testing.T) {
	t.Parallel()
	for _, program := range []string{"nginx", "haproxy"} {
		t.Run(program, func(t *testing.T) {
			t.Parallel()
			testenv.Program(t, program)
			d := newDiffer(t, program)
			first := testenv.Seed(t, *importSeed)
			for seed := first; seed < first+*importConfigs; seed++ {
				t.Run(fmt.Sprint(seed), func(t *testing.T) { d.run(t, seed) })
			}
			t.Log(d.counts)
			if *importConfigs >= 30 && d.counts["identical"] < d.counts["requests"]/2 {
				t.Error("fewer than half of the requests had identical results: the importer locks or reports too much")
			}
		})
	}
}

// differ compares the behavior of nginx or HAProxy with that of a node that imported its configuration.
type differ struct {
	*guardLab
	node                     *node
	nodePorts, originalPorts guardPorts
	counts                   map[string]int // number of requests by comparison result, such as "identical"
}

func newDiffer(t *testing.T, program string, flags ...string) *differ {
	d := &differ{guardLab: newGuardLab(t, program), nodePorts: newGuardPorts(t), originalPorts: newGuardPorts(t), counts: map[string]int{}}
	d.node = newNode(t, "n1", append(flags, "--proxy-addr", d.nodePorts.http, "--proxy-tls-addr", d.nodePorts.https)...)
	d.node.start()
	(&cluster{t: t, nodes: []*node{d.node}}).formed(d.node)
	d.node.must(2, http.MethodPost, "/certificates", map[string]string{"id": "default", "certificate": d.leaf.Cert, "private_key": d.leaf.Key})
	for name, text := range map[string]string{"values": "w\nV\n", "prefixes": "/a b\n/a/b/ c\n/b/ closed\n", "hosts": "b.test b\nwww.a.test c\n"} {
		writeFile(t, filepath.Join(d.dir, name), text)
	}
	return d
}

// probe is a generated request and an equivalent one with a different spelling, such as /%61 for /a.
type probe struct{ request, respelled string }

// run tests the configuration with the given seed. It reduces a failing configuration to the lines that matter.
func (d *differ) run(t *testing.T, seed uint64) {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), logs: seed%2 == 1}
	map[string]func(){"nginx": g.nginx, "haproxy": g.haproxy}[d.program]()
	probes := make([]probe, 60)
	for i := range probes {
		probes[i].request = g.expand("<request>")
		probes[i].respelled = g.respell(probes[i].request)
	}
	lines := strings.Split(strings.Join(g.lines, "\n"), "\n")
	failed, why := d.check(t, lines, probes, d.counts)
	if why == "" {
		return
	}
	for i := len(lines) - 1; i >= 0 && *importShrink; i-- {
		if shorter := slices.Delete(slices.Clone(lines), i, i+1); isDeletable(lines[i]) {
			if _, still := d.check(t, shorter, []probe{failed}, map[string]int{}); still != "" {
				lines, why = shorter, still
			}
		}
	}
	t.Error(why)
}

func isDeletable(line string) bool { return strings.HasPrefix(line, "\t") }

// check tests a configuration with the generated requests. It returns the first request that fails and a description of
// the failure, which is "" if all pass.
func (d *differ) check(t *testing.T, lines []string, probes []probe, counts map[string]int) (failed probe, why string) {
	config := strings.Join(lines, "\n")
	plan := d.apply(t, d.complete(config, guardPorts{http: "127.0.0.1:80", https: "127.0.0.1:443"}))
	text := d.complete(config, d.originalPorts)
	offset := strings.Count(text, "\n") - len(lines)
	if d.program == "nginx" {
		text = "events {}\nhttp {\nroot " + d.dir + "/none;\n" + text + "}\n"
	}
	stop := startOriginal(t, d.program, text, d.originalPorts.public(text)...)
	defer stop()
	defer d.closeIdle()
	describe := func(problem string, x observation) string {
		var report strings.Builder
		plan.Report(&report)
		return fmt.Sprintf("%s\n> %s\n%s: %v\nnode: %v (route %s)\n\n%s\n%s", problem, x.request, d.program, x.original, x.node, x.route, config, &report)
	}
	var open []probe
	for _, p := range probes {
		x := d.observe(t, p.request)
		verdict := x.verdict(plan)
		counts["requests"]++
		counts[verdict]++
		switch {
		case verdict == "unsafe":
			return p, describe("the node forwards a request that the original does not", x)
		case verdict == "caused by a reported line":
			open, why = append(open, p), cmp.Or(why, describe(fmt.Sprint("the report does not mention the difference in ", x.differences()), x))
		case p.respelled != p.request:
			y := d.observe(t, p.respelled)
			verdict = y.respelledVerdict(x, plan)
			if counts["respelled: "+verdict]++; verdict == "unexplained" {
				return p, describe("another spelling of a request reaches a different backend", y)
			}
		}
	}
	if len(open) == 0 {
		return probe{}, ""
	}
	stop()
	d.closeIdle()
	if shorter := withoutReportedLines(lines, offset, plan); len(shorter) < len(lines) {
		return d.check(t, shorter, open, map[string]int{})
	}
	return open[0], why
}

// complete fills in the placeholders of a generated configuration.
func (d *differ) complete(config string, p guardPorts) string {
	_, port, _ := strings.Cut(p.https, ":")
	config = strings.NewReplacer("TLS_PORT", port, "listen TLS_DEFAULT", "listen "+p.https+" ssl default_server; ssl_certificate DIR/both.pem; ssl_certificate_key DIR/both.pem").Replace(config)
	return d.render(config, p)
}

// diskFiles implements [importer.Files] for configurations that use no patterns or environment variables.
type diskFiles struct{}

func (diskFiles) Glob(name string) ([]string, error) { return []string{name}, nil }
func (diskFiles) Env(string) string                  { return "" }

func (diskFiles) Read(name string) (string, error) {
	text, err := os.ReadFile(name)
	return string(text), err
}

// apply imports a configuration into the node. It makes each route return its ID in the X-Route header.
func (d *differ) apply(t *testing.T, text string) *importer.Plan {
	file := filepath.Join(d.dir, "config")
	writeFile(t, file, text)
	read := importer.HAProxy
	if d.program == "nginx" {
		read = func(ctx context.Context, f importer.Files, paths []string) (*importer.Plan, error) {
			return importer.Nginx(ctx, f, paths, "")
		}
	}
	plan, err := read(t.Context(), diskFiles{}, []string{file})
	if errors.Is(err, importer.ErrTooComplex) {
		d.counts["configurations that are too complex"]++
		t.Skip(err)
	}
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	for i := range plan.Routes {
		ops := *cmp.Or(plan.Routes[i].ResponseHeaders, &api.HeaderOpsInput{})
		set := map[string]string{"X-Route": "{route}"}
		maps.Copy(set, ops.Set)
		ops.Set, plan.Routes[i].ResponseHeaders = set, &ops
	}
	body, err := plan.Document()
	if err != nil {
		t.Fatal(err)
	}
	document := map[string]json.RawMessage{"routes": []byte("[]"), "pools": []byte("[]"), "backends": []byte("[]"), "networks": []byte("[]")}
	if err := json.Unmarshal(body, &document); err != nil {
		t.Fatal(err)
	}
	if a, err := d.node.call(http.MethodPost, "/apply?prune=true", document); err != nil || a.status != http.StatusOK {
		t.Fatalf("the node rejects the plan: %s, %v\n%s", a, err, text)
	}
	return plan
}

// withoutReportedLines removes the lines and location blocks that the import report lists as not imported faithfully.
// For a remark about a map, it removes the lines that use the map. It keeps those for which [explains] recognizes the
// report's remark. offset is the position of lines[0] in the imported file.
func withoutReportedLines(lines []string, offset int, plan *importer.Plan) (out []string) {
	reported := map[int]bool{}
	for _, r := range plan.Remarks {
		if _, known := explains(r, observation{}, ""); !known && r.Kind <= importer.Differs {
			for _, at := range r.Places {
				for i, line := range lines {
					if name := filepath.Base(at.File); strings.Contains(line, "DIR/"+name) || name == "config" && i == at.Line-1-offset {
						reported[i] = true
					}
				}
			}
		}
	}
	depth := 0 // brace depth within a location block that is being removed
	for i, line := range lines {
		switch {
		case strings.HasSuffix(line, "{") && (depth > 0 || reported[i] && strings.HasPrefix(line, "location ")):
			depth++
		case depth > 0 && line == "}":
			depth--
		case depth == 0 && (!reported[i] || !isDeletable(line)):
			out = append(out, line)
		}
	}
	return out
}
