package enginetest

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"golang.org/x/net/http2"

	"github.com/lbnode/lbnode/proxy/http1"
	"github.com/lbnode/lbnode/state"
)

// Paths of package http1's response corpora, relative to a sibling package.
const (
	answersFile = "../http1/testdata/responses.txt"
	lenientFile = "../http1/testdata/lenient.txt"
)

// verdict is what the client should receive for a given backend response: a status and body, a 502, or a body that it
// can tell is truncated.
type verdict struct {
	status int
	body   string
	cut    bool
}

// judge parses a raw backend response with package http1, and returns what the client should receive.
func judge(in, verb string, strict bool) verdict {
	r := http1.NewResponseReader(strings.NewReader(in), http1.ResponseLimits(64<<10))
	if !strict {
		r.Lenient()
	}
	r.Sent([]byte(verb + " "))
	b := bufio.NewReader(r)
	for {
		resp, err := http.ReadResponse(b, &http.Request{Method: verb})
		switch {
		case err != nil || resp.StatusCode == 101: // no upgrade was requested
			return verdict{status: 502}
		case resp.StatusCode < 200:
			continue
		}
		body, err := io.ReadAll(resp.Body)
		return verdict{resp.StatusCode, string(body), err != nil}
	}
}

// testAnswers has a backend send each response in the test corpus, both whole and byte by byte. Invalid responses must
// become a 502 or be truncated, and valid ones must arrive intact. A follow-up request must never receive another
// response's bytes.
func testAnswers(t *testing.T, mk New) {
	testAnswersOf(t, mk, "", readCorpusFile(t, answersFile))
}

// testAnswersLenient is like testAnswers for malformed but unambiguous responses, in both lenient and strict pools.
func testAnswersLenient(t *testing.T, mk New) {
	cases := readCorpusFile(t, lenientFile)
	testAnswersOf(t, mk, "", cases)
	testAnswersOf(t, mk, "strict", append(cases, readCorpusFile(t, answersFile)...))
}

func testAnswersOf(t *testing.T, mk New, answers string, cases []corpusCase) {
	t.Helper()
	type job struct {
		in    string
		whole bool
	}
	next := make(chan job, 1)
	b := rawBackend(t, func(c *conn, _ int) {
		for {
			h := c.head()
			if h == "" {
				return
			}
			if strings.Contains(h, " /canary ") {
				c.send(hello)
				continue
			}
			j := <-next
			if j.whole {
				_, _ = io.WriteString(c, j.in)
			} else {
				c.dribble(j.in)
			}
			_ = c.Conn.(*net.TCPConn).CloseWrite()
			_, _ = c.rest()
			return
		}
	})
	w := newWorld(t, mk, `,"retries":0`, b.addr).pool(`,"answers":"` + answers + `"`)
	for _, c := range cases {
		verb := "GET"
		if _, v, ok := strings.Cut(c.line, "verb="); ok {
			verb, _, _ = strings.Cut(v, " ")
		}
		if verb == "CONNECT" {
			continue // the proxy never forwards CONNECT requests
		}
		want := judge(c.in, verb, answers == "strict")
		for _, whole := range []bool{true, false} {
			if !whole && (len(c.in) > 2000 || !w.direct()) {
				continue // skip long cases, because sending them byte by byte would take too long
			}
			next <- job{c.in, whole}
			x := w.dial().send(verb + " / HTTP/1.1\r\nHost: a\r\n\r\n")
			resp, err := http.ReadResponse(x.r, &http.Request{Method: verb})
			for err == nil && resp.StatusCode < 200 {
				resp, err = http.ReadResponse(x.r, &http.Request{Method: verb})
			}
			switch {
			case err != nil && want.cut: // the response was aborted before its head reached the client
			case err != nil:
				t.Errorf("%s (whole: %t): %v, want %d", c.name, whole, err, want.status)
			case resp.StatusCode != want.status:
				t.Errorf("%s (whole: %t) = %d, want %d", c.name, whole, resp.StatusCode, want.status)
			default:
				body, err := io.ReadAll(resp.Body)
				if want.status != 502 && (want.cut != (err != nil) || !want.cut && string(body) != want.body) {
					t.Errorf("%s (whole: %t): body %q, %v, want %q, cut %t", c.name, whole, body, err, want.body, want.cut)
				}
			}
			x.Close()
			w.dial().send("GET /canary HTTP/1.1\r\nHost: a\r\n\r\n").want(200, "hello")
		}
	}
}

// testAnswerLengths has an HTTP/2 backend send conflicting or invalid Content-Length headers. Forwarding them over
// HTTP/1.1 could make the client misjudge where the response ends.
func testAnswerLengths(t *testing.T, mk New) {
	var fields []string
	b := hostileBackend(t, func(f *frames, id uint32) {
		_ = f.fr.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: f.fields(append([]string{":status: 200"}, fields...)...), EndHeaders: true})
		f.data(id, "ok", true)
	})
	w := newWorld(t, mk, `,"retries":0`)
	w.put(state.KindPool, `{"id":"web","health":{"type":"none"},"protocol":"h2c"}`)
	w.put(state.KindBackend, `{"id":"b0","address":"http://`+b+`","pool":"web"}`)
	for _, lengths := range []string{"2", "2 90", "2 2", "+2", "2,2", ""} {
		fields = nil
		for _, n := range strings.Split(lengths, " ") {
			fields = append(fields, "content-length: "+n)
		}
		if lengths == "2" {
			w.dial().send(get).want(200, "ok")
			continue
		}
		wantCode(t, w.dial().send(get), 502, "bad_response")
	}
}
