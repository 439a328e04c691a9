package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// Marker lines that delimit the proxy tables in the document.
const (
	beginMark = "<!-- bench: begin, written by make bench -->"
	endMark   = "<!-- bench: end -->"
)

// detailsMark starts the part of a report that is printed, but not written to the document.
const detailsMark = "\n<!-- details -->\n"

// marks is a pair of marker lines.
type marks struct{ begin, end string }

var proxyMarks = marks{beginMark, endMark}

// errNoMarks means that a document lacks the marker lines.
var errNoMarks = errors.New("the document has no markers for the tables")

// reporter turns results into Markdown.
type reporter struct {
	cfg   Config
	peers []installedPeer
	res   *results
	work  map[string]workload
	notes []string
}

// makeReport returns the tables, preceded by the machine, command and versions.
func makeReport(cfg Config, host machine, peers []installedPeer, res *results, began time.Time) string {
	r := &reporter{cfg: cfg, peers: peers, res: res, work: map[string]workload{}}
	var closed, open, scaled, production, streams, files []workload
	for _, w := range cfg.workloads() {
		r.work[w.ID] = w
		switch {
		case w.Feature == withTCP, w.Feature == withUDP:
			streams = append(streams, w)
		case w.Feature == withFiles:
			files = append(files, w)
		case w.ID == unbatchedID:
			closed = append(closed, w)
		case w.Feature != "", w.Mode != "", w.client != nil:
			production = append(production, w)
		case w.scaled():
			scaled = append(scaled, w)
		case w.Rate > 0:
			open = append(open, w)
		default:
			closed = append(closed, w)
		}
	}
	var b strings.Builder
	fmt.Fprintf(&b, "- Machine: %s.\n- Command: `%s`, on %s, in %s. Rounds: %d of %s each, after %s of warm-up.\n", host, command(cfg),
		began.UTC().Format("2006-01-02 15:04 UTC"), time.Since(began).Round(time.Second), cfg.Rounds, cfg.Time, cfg.Warm)
	fmt.Fprintf(&b, "- Cores: %s for the proxies, %s for the origin and the load generator.\n", cores(cfg.ProxyCPUs), cores(cfg.LoadCPUs))
	b.WriteString("- Peers: " + r.versions() + ".\n")
	if cfg.Short {
		b.WriteString("- **A short run**, too noisy to quote.\n")
	}
	if host.Load > 0.5 {
		fmt.Fprintf(&b, "- **The machine was busy**, with a load average of %.1f before the run.\n", host.Load)
	}
	if host.Steal > 2 {
		fmt.Fprintf(&b, "- **The host was busy**: the hypervisor withheld %.0f %% of the CPU time.\n", host.Steal)
	}
	r.section(&b, "CPU time per request", "Median µs. Lower is better. The last column is the median ratio to the best other proxy in adjacent turns, with its 95 % confidence interval.",
		r.bestTable(closed, cpuOf))
	r.section(&b, "Production work", "Median CPU µs per operation.",
		r.bestTable(production, cpuOf)+r.gzipSizes())
	r.section(&b, "CPU time per file", "Median µs. The files are in the page cache.", r.bestTable(files, cpuOf))
	r.section(&b, "Streams", "Median CPU µs per operation.", r.bestTable(streams, cpuOf))
	r.section(&b, "Latency at a fixed rate", "Median µs with 64 connections in an open loop, ratio to the first column in parentheses, and range.", r.latency(open))
	r.section(&b, "Handshake storm", fmt.Sprintf("Latency of %d requests per second on open TLS connections, while %d clients make full TLS 1.3 handshakes (RSA-2048, X25519) as fast as they can.",
		stormRate, stormClients), r.stormTable())
	idle := "" // -only can select the idle CPU time without the idle connections
	if res.conns > 0 {
		idle = fmt.Sprintf("%s keep-alive connections (%s with TLS, half as many for streams) after one request each.", thousands(res.conns), thousands(res.connsH2))
	}
	r.section(&b, "Idle connections", idle, r.memory())
	r.errors()
	r.section(&b, "Failed requests", "", r.list())
	b.WriteString(detailsMark)
	r.section(&b, "Stream throughput", "Operations per second. Higher is better.", r.bestTable(streams, rateOf))
	r.section(&b, "Compared with the last release", "The median ratio of CPU times in adjacent turns. A row is marked as slower if its whole 95 % confidence interval is above 1.",
		r.beforeTable(cfg.workloads()))
	r.section(&b, "Configuration size", "CPU µs per request for GET 128 B over 64 connections. The route rows run at 20,000 requests per second.", r.table(scaled, func(s sample) float64 { return s.CPU }))
	r.section(&b, "Scheduling and allocations", "", r.pulse())
	return b.String()
}

// command returns the command line of the run, without -before and its file name.
func command(cfg Config) string {
	if len(cfg.Args) == 0 {
		return "make bench"
	}
	words := []string{"go run ./test/bench"}
	for i, a := range cfg.Args {
		if strings.HasPrefix(a, "-before") || i > 0 && cfg.Args[i-1] == "-before" {
			continue
		}
		if a == "" || strings.ContainsAny(a, " |()*?$") {
			a = "'" + a + "'"
		}
		words = append(words, a)
	}
	return strings.Join(words, " ")
}

func cores(cpus []int) string {
	if len(cpus) == 0 {
		return "(any)"
	}
	s := make([]string, len(cpus))
	for i, c := range cpus {
		s[i] = fmt.Sprint(c)
	}
	return strings.Join(s, ", ")
}

func (r *reporter) versions() string {
	var s []string
	for _, p := range r.peers {
		if p.installedVersion == "" {
			s = append(s, p.name)
		} else {
			s = append(s, fmt.Sprintf("%s (%s)", p.name, p.installedVersion))
		}
	}
	return strings.Join(s, ", ")
}

func (r *reporter) section(b *strings.Builder, title, intro, body string) {
	if body == "" {
		return
	}
	fmt.Fprintf(b, "\n### %s\n\n", title)
	if intro != "" {
		b.WriteString(intro + "\n\n")
	}
	b.WriteString(body)
}

func (r *reporter) head(first string) []string {
	h := []string{first}
	for _, p := range r.peers {
		h = append(h, p.name)
	}
	return h
}

// table returns a table with a row for each workload that was measured.
func (r *reporter) table(work []workload, f func(sample) float64) string {
	t := table{head: r.head("")}
	for _, w := range work {
		if row, ok := r.row(w.Name, func(peer string) spread { return summarize(r.res.samples[cell{w.ID, peer}], f) }); ok {
			t.rows = append(t.rows, row)
		}
	}
	if len(t.rows) == 0 {
		return ""
	}
	return t.String()
}

func (r *reporter) row(name string, of func(peer string) spread) ([]string, bool) {
	row, any := []string{name}, false
	ref := math.NaN()
	for i, p := range r.peers {
		s := of(p.name)
		any = any || !math.IsNaN(s.Median)
		row = append(row, figure(s, s.Median/ref))
		if i == 0 {
			ref = s.Median
		}
	}
	return row, any
}

// figure formats a median, its ratio to the reference unless that is NaN, and its range if there is one.
func figure(s spread, ratio float64) string {
	out := short(s.Median)
	if math.IsNaN(s.Median) {
		return out
	}
	if ratio > 0 && !math.IsInf(ratio, 1) {
		out += fmt.Sprintf(" (%.2f)", ratio)
	}
	if s.Min < s.Max {
		out += fmt.Sprintf(" %s–%s", short(s.Min), short(s.Max))
	}
	return out
}

func (r *reporter) latency(open []workload) string {
	t := table{head: r.head("")}
	for _, w := range open {
		for _, m := range []struct {
			name string
			f    func(sample) float64
		}{
			{"p50", func(s sample) float64 { return s.P50 }},
			{"p99", func(s sample) float64 { return s.P99 }},
			{"CPU per request", func(s sample) float64 { return s.CPU }},
		} {
			if row, ok := r.row(w.Name+", "+m.name, func(peer string) spread { return summarize(r.res.samples[cell{w.ID, peer}], m.f) }); ok {
				t.rows = append(t.rows, row)
			}
		}
	}
	if len(t.rows) == 0 {
		return ""
	}
	return t.String()
}

func (r *reporter) memory() string {
	t := table{head: r.head("")}
	add := func(name, kind string, f func(idleSample) float64) {
		row, ok := r.row(name, func(peer string) spread {
			if s, ok := r.res.idle[cell{kind, peer}]; ok {
				return spread{f(s), f(s), f(s)}
			}
			return summarize(nil, nil)
		})
		if ok {
			t.rows = append(t.rows, row)
		}
	}
	perConn := func(s idleSample) float64 { return s.PerConn / (1 << 10) }
	total := func(s idleSample) float64 { return float64(s.Total) / (1 << 20) }
	add("KiB per connection", "plain", perConn)
	add("KiB per connection, TLS", "tls", perConn)
	add("KiB per connection, HTTP/2 TLS", "h2", perConn)
	add("KiB per connection, TCP stream", "stream", perConn)
	add("Total MiB", "plain", total)
	add("Total MiB, TCP stream", "stream", total)
	add("Total MiB, TLS", "tls", total)
	add("Total MiB, HTTP/2 TLS", "h2", total)
	if len(r.res.rest) > 0 {
		row := []string{"Idle CPU, ms per second"}
		for _, p := range r.peers {
			v, ok := r.res.rest[p.name]
			if !ok {
				v = math.NaN()
			}
			row = append(row, short(v))
		}
		t.rows = append(t.rows, row)
	}
	if len(t.rows) == 0 {
		return ""
	}
	return t.String()
}

// pulse describes the ticker latency and the allocations of a saturated node. It returns "" if they were not measured.
func (r *reporter) pulse() string {
	p := r.res.pulse
	if p.N == 0 {
		return ""
	}
	return fmt.Sprintf("While the event loop is saturated, a 5 ms ticker in the same process is late by %s ms (p99). The process allocates %s objects per request.\n", short(p.P99), short(p.Allocs))
}

// errors adds notes about failed requests and rates that a peer could not sustain.
func (r *reporter) errors() {
	for _, w := range r.cfg.workloads() {
		for _, p := range r.peers {
			wrong, n, due, status := 0, 0, 0, 0
			for _, s := range r.res.samples[cell{w.ID, p.name}] {
				wrong, n, due, status = wrong+s.Errors, n+s.N, due+s.Due, max(status, s.Wrong)
			}
			if wrong > 0 {
				r.notes = append(r.notes, fmt.Sprintf("%s, %s: %s responses were wrong or missing, and %s were correct%s.", p.name, w.Name, thousands(wrong), thousands(n), lastStatus(status)))
			}
			if w.Rate > 0 && float64(n) < .99*float64(due) {
				r.notes = append(r.notes, fmt.Sprintf("%s did not sustain %s: %.0f %% of the requests got a response.", p.name, w.Name, 100*float64(n)/float64(due)))
			}
		}
	}
}

func lastStatus(status int) string {
	if status == 0 {
		return ""
	}
	return fmt.Sprintf(" (status %d)", status)
}

func (r *reporter) list() string {
	var b strings.Builder
	for _, n := range r.notes {
		b.WriteString("- " + n + "\n")
	}
	return b.String()
}

// publish prints a report, and writes it without its details between the markers in a document, unless file is empty.
func (m marks) publish(stdout io.Writer, file, report string) error {
	fmt.Fprint(stdout, report)
	report, _, _ = strings.Cut(report, detailsMark)
	if file == "" || report == "" {
		return nil
	}
	return m.replaceReport(file, report)
}

// replaceReport replaces the text between the markers in a document.
func (m marks) replaceReport(file, report string) error {
	doc, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	out, err := m.splice(doc, report)
	if err != nil {
		return fmt.Errorf("%s: %w: it needs the lines %s and %s", file, err, m.begin, m.end)
	}
	tmp := filepath.Join(filepath.Dir(file), ".bench-"+filepath.Base(file))
	if err := os.WriteFile(tmp, out, 0o644); err != nil {
		return err
	}
	return os.Rename(tmp, file)
}

func (m marks) splice(doc []byte, report string) ([]byte, error) {
	head, rest, ok := bytes.Cut(doc, []byte(m.begin))
	if !ok {
		return nil, errNoMarks
	}
	_, tail, ok := bytes.Cut(rest, []byte(m.end))
	if !ok {
		return nil, errNoMarks
	}
	return slices.Concat(head, []byte(m.begin+"\n"+report), []byte(m.end), tail), nil
}
