package enginetest

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/proxy/upstream"
	"github.com/lbnode/lbnode/stats"
)

func TestMain(m *testing.M) { Main(m) }

var update = flag.Bool("update", false, "run the suite on net/http's ReverseProxy and record the results")

const (
	recordFile = "../../docs/internals/reverseproxy.md"
	// recording is the environment variable that marks the subprocess that runs the suite on ReverseProxy, where some
	// tests are expected to fail.
	recording = "LBNODE_RECORD_REVERSEPROXY"
)

// comparable lists the test cases that cover plain HTTP behavior, with their descriptions for the table in the docs.
// The other cases cover features that ReverseProxy lacks, or also check lbnode's counters and access log.
var comparable = [][2]string{
	{"get", "sequential requests, including one sent byte by byte"},
	{"pipeline", "50 pipelined requests"},
	{"pipeline_body", "pipelined requests with bodies"},
	{"post", "bodies of 0 to 70,000 bytes"},
	{"chunked", "chunked bodies, with extensions"},
	{"large", "5 MiB in each direction"},
	{"bodiless", "HEAD, 204 and 304"},
	{"until_close", "a response delimited by connection close"},
	{"http10", "HTTP/1.0 clients"},
	{"truncated", "the client can detect a truncated response"},
	{"broken_chunks", "the client can detect a response with malformed chunks"},
	{"interim", "103 Early Hints"},
	{"expect", "Expect: 100-continue"},
	{"expect_refused", "a backend that rejects the body before it is sent"},
	{"trailers", "trailers"},
	{"stream", "server-sent events arrive as they are sent"},
	{"websocket", "a tunnel with half-close"},
	{"websocket_client", "a WebSocket library: 1 MiB, pings, close codes"},
	{"switch_unasked", "an unsolicited 101, or one with a wrong key, results in 502"},
	{"forwarding", "forwarding headers and hop-by-hop headers"},
	{"http2", "cleartext HTTP/2"},
	{"corpus", "ambiguous requests, sent whole and byte by byte"},
	{"answers", "ambiguous responses, sent whole and byte by byte"},
}

// TestReverseProxy_recorded checks that the table in the docs lists every case. -update regenerates it.
func TestReverseProxy_recorded(t *testing.T) {
	if os.Getenv(recording) != "" {
		t.Skip("this process is recording the results")
	}
	if *update {
		record(t)
	}
	table, err := os.ReadFile(recordFile)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range comparable {
		if !bytes.Contains(table, []byte("| "+c[1]+" |")) {
			t.Errorf("%s does not list %q: run the test with -update", recordFile, c[1])
		}
	}
}

// TestReverseProxy_behaves runs the suite on net/http's ReverseProxy. It runs only in the subprocess that the record
// function starts.
func TestReverseProxy_behaves(t *testing.T) {
	if os.Getenv(recording) == "" {
		t.Skip("run only by TestReverseProxy_recorded with -update")
	}
	// ReverseProxy never responds to many of the invalid requests, and each of those takes the whole timeout.
	testTimeout = 2 * time.Second
	Run(t, newReverse, nil)
}

// reverse is an engine that consists of net/http's ReverseProxy and lbnode's backend selection.
type reverse struct {
	*http.Server
	ln net.Listener
}

func newReverse(t testing.TB, p *proxy.Proxy, s Settings) proxy.Engine {
	t.Helper()
	ln, err := net.Listen("tcp", s.Addr)
	if err != nil {
		t.Fatal(err)
	}
	quiet := log.New(bytes.NewBuffer(nil), "", 0)
	tr := http.DefaultTransport.(*http.Transport).Clone()
	t.Cleanup(tr.CloseIdleConnections)
	r := &reverse{ln: ln, Server: &http.Server{ReadHeaderTimeout: s.Head, IdleTimeout: s.Idle, ErrorLog: quiet, Protocols: new(http.Protocols)}}
	r.Protocols.SetHTTP1(true)
	r.Protocols.SetUnencryptedHTTP2(true)
	r.Handler = http.HandlerFunc(func(w http.ResponseWriter, in *http.Request) {
		var x proxy.Exchange
		if f := p.Route(&x, &route.Request{Method: in.Method, Host: in.Host, Path: "/"}); f != nil {
			w.WriteHeader(f.Status)
			return
		}
		defer x.Finish(stats.Outcome{Status: 200})
		a, f := x.Next(nil)
		if f != nil {
			w.WriteHeader(f.Status)
			return
		}
		defer a.End(upstream.Outcome{Status: 200})
		rp := httputil.ReverseProxy{Transport: tr, ErrorLog: quiet, Rewrite: func(pr *httputil.ProxyRequest) {
			pr.SetURL(&url.URL{Scheme: a.Endpoint.Scheme, Host: a.Endpoint.HostPort})
			pr.SetXForwarded()
			pr.Out.Host = pr.In.Host
		}}
		rp.ServeHTTP(w, in)
	})
	return r
}

func (r *reverse) Start() error {
	go func() { _ = r.Serve(r.ln) }() // Serve returns when Shutdown is called
	return nil
}

func (r *reverse) Addrs() []net.Addr  { return []net.Addr{r.ln.Addr()} }
func (*reverse) TLSAddrs() []net.Addr { return nil }
func (*reverse) Drain()               {}
func (*reverse) Undrain()             {}
func (*reverse) CutOff(string)        {}
func (*reverse) CutOffBlocked()       {}

func (*reverse) Sockets() ([]*os.File, error) { return nil, errors.ErrUnsupported }

func (r *reverse) HandOver(ctx context.Context) error { return r.Shutdown(ctx) }

func (r *reverse) Shutdown(ctx context.Context) error {
	defer r.Close()
	return r.Server.Shutdown(ctx)
}

var (
	resultLine  = regexp.MustCompile(`(?m)^ *--- FAIL: TestReverseProxy_behaves/(\w+) `)
	messageLine = regexp.MustCompile(`(?m)^ +\w+\.go:\d+: (.*)$`)
	portNumber  = regexp.MustCompile(`127\.0\.0\.1:\d+`)
	corpusLine  = regexp.MustCompile(`^(\S+) \(whole: \w+\) is (\w+): answered (?:&\{)?(<nil>|\d+)?`)
	answerLine  = regexp.MustCompile(`^(\S+) \(whole: \w+\)(?: = (\d+), want (\d+)|: body)`)
)

// record runs the suite in a separate process, because some cases fail, and writes the table.
func record(t *testing.T) {
	var names []string
	for _, c := range comparable {
		names = append(names, c[0])
	}
	cmd := exec.CommandContext(t.Context(), os.Args[0], "-test.run", "^TestReverseProxy_behaves$/^("+strings.Join(names, "|")+")$")
	cmd.Env = append(os.Environ(), recording+"=1")
	raw, _ := cmd.Output() // some cases are expected to fail
	out := string(raw)
	if !strings.HasSuffix(strings.TrimSpace(out), "FAIL") { // a complete run ends with FAIL, because some cases are expected to fail
		t.Fatalf("the suite ended with\n%s", out)
	}
	failed := map[string]bool{}
	messages := map[string][]string{}
	at := resultLine.FindAllStringSubmatchIndex(out, -1)
	for i, m := range at {
		end := len(out)
		if i+1 < len(at) {
			end = at[i+1][0]
		}
		name := out[m[2]:m[3]]
		failed[name] = true
		for _, line := range messageLine.FindAllStringSubmatch(out[m[0]:end], -1) {
			messages[name] = append(messages[name], portNumber.ReplaceAllString(line[1], "ADDR"))
		}
	}
	var b strings.Builder
	b.WriteString("<!-- Generated by: go test ./proxy/enginetest -run ReverseProxy_recorded -update -->\n" +
		"# Compared with net/http's ReverseProxy\n\n" +
		"This page shows the results of the engine's behavior suite on a plain `httputil.ReverseProxy` from " + goVersion(t) + ". lbnode passes every case.\n\n| Case | ReverseProxy |\n|---|---|\n")
	for _, c := range comparable {
		verdict := "same"
		if failed[c[0]] {
			verdict = "**differs**"
			if len(messages[c[0]]) > 0 && c[0] != "corpus" && c[0] != "answers" {
				verdict += ": " + cell(messages[c[0]][0])
			}
		}
		fmt.Fprintf(&b, "| %s | %s |\n", c[1], verdict)
	}
	b.WriteString("\n## Requests that ReverseProxy handles differently\n\n| Why lbnode rejects the request | Cases in `proxy/http1/testdata/requests.txt` |\n|---|---|\n")
	writeClasses(&b, messages["corpus"], corpusLine, func(m []string) string { return "`" + m[2] + "`" })
	b.WriteString("\n## Backend responses that ReverseProxy handles differently\n\n| Status from lbnode, from ReverseProxy | Cases in `proxy/http1/testdata/responses.txt` |\n|---|---|\n")
	writeClasses(&b, messages["answers"], answerLine, func(m []string) string {
		if m[2] == "" {
			return "different body, or undetectable truncation"
		}
		return m[3] + ", " + m[2]
	})
	if err := os.WriteFile(recordFile, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

// writeClasses groups the test cases named in messages by the result of class, and writes one Markdown table row per
// group.
func writeClasses(b *strings.Builder, messages []string, line *regexp.Regexp, class func([]string) string) {
	cases := map[string][]string{}
	for _, s := range messages {
		if m := line.FindStringSubmatch(s); m != nil && !slices.Contains(cases[class(m)], m[1]) {
			cases[class(m)] = append(cases[class(m)], m[1])
		}
	}
	var classes []string
	for c := range cases {
		classes = append(classes, c)
	}
	slices.Sort(classes)
	for _, c := range classes {
		fmt.Fprintf(b, "| %s | %s |\n", c, strings.Join(cases[c], ", "))
	}
}

func cell(s string) string {
	s = strings.ReplaceAll(s, "|", `\|`)
	if len(s) > 160 {
		s = s[:160] + "…"
	}
	return s
}

func goVersion(t *testing.T) string {
	out, err := exec.CommandContext(t.Context(), "go", "env", "GOVERSION").Output()
	if err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(string(out))
}
