package http1

import (
	"bytes"
	"strings"
	"testing"
)

func TestResponseReader_lenient(t *testing.T) {
	t.Parallel()
	for _, tc := range readCorpus(t, "lenient.txt") {
		in, want := string(tc.in), tc.facts["out"]
		for _, bytewise := range []bool{false, true} {
			r := answerReader(in, "GET", bytewise)
			r.Lenient()
			out, err := readAnswer(r)
			if tc.verdict != "ok" {
				if err == nil || r.Refused().String() != tc.verdict {
					t.Errorf("%s (bytewise %t) = %q, refused for %s, want %s", tc.name, bytewise, out, r.Refused(), tc.verdict)
				}
				continue
			}
			if err != nil || joined(out) != want || r.Fault().String() != tc.facts["fault"] {
				t.Errorf("%s (bytewise %t) = %q, %v, fault %s, want %q, %s", tc.name, bytewise, joined(out), err, r.Fault(), want, tc.facts["fault"])
			}
			if _, err := answered(in, "GET", bytewise); err == nil {
				t.Errorf("%s (bytewise %t) is taken by strict readers", tc.name, bytewise)
			}
		}
	}
}

// Any response that the lenient parser accepts must be serialized as valid HTTP, regardless of how the input is split.
func FuzzLenient(f *testing.F) {
	for _, tc := range readCorpus(f, "lenient.txt") {
		f.Add(tc.in)
	}
	f.Fuzz(func(t *testing.T, in []byte) {
		read := func(bytewise bool) (string, error) {
			r := answerReader(string(in), "GET", bytewise)
			r.Lenient()
			return readAnswer(r)
		}
		whole, err := read(false)
		split, err2 := read(true)
		if err != nil || err2 != nil {
			return
		}
		if joined(whole) != joined(split) {
			t.Fatalf("whole %q, byte by byte %q", whole, split)
		}
		if len(whole) > 9 && whole[9] > '5' { // only lenient parsers accept a status above 599
			return
		}
		if again, err := answered(whole, "GET", false); joined(again) != joined(whole) || err != nil {
			t.Fatalf("%q became %q, %v", whole, again, err)
		}
		head, _, _ := strings.Cut(whole, "\r\n\r\n")
		if strings.Count(head, "\n") != strings.Count(head, "\r\n") || strings.Count(head, "\r") != strings.Count(head, "\r\n") {
			t.Fatalf("bare CR or LF in %q", head)
		}
	})
}

// NextFramed must not forward the defects that lenient mode tolerates.
func TestChunked_lenientFramed(t *testing.T) {
	t.Parallel()
	in := []byte("2  \r\nok\r\n3 ;x\r\nabc\r\n0 \r\n\r\n")
	lim := DefaultLimits()
	for size := 1; size <= len(in); size++ {
		var c Chunked
		c.Reset(&lim)
		c.Lenient(false)
		var out []byte
		why := More
		for at := 0; at < len(in) && why == More; {
			piece := bytes.Clone(in[at:min(at+size, len(in))])
			for len(piece) > 0 && why == More {
				var n int
				var keep []byte
				n, keep, why = c.NextFramed(piece)
				out = append(out, keep...)
				piece, at = piece[n:], at+n
			}
		}
		if want := "2\r\nok\r\n3\r\nabc\r\n0\r\n"; string(out) != want || why != OK || c.Fault() != BadChunkSize {
			t.Errorf("in pieces of %d: %q, %s, fault %s, want %q", size, out, why, c.Fault(), want)
		}
	}
}
