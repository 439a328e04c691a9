package state

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// inParts splits a command into parts that each hold up to 100 bytes of its compressed encoding.
func inParts(t testing.TB, c Command) []Command {
	t.Helper()
	if c.At.IsZero() {
		c.At = at
	}
	b, err := Encode(c)
	if err != nil {
		t.Fatal(err)
	}
	parts, err := split(c, b, 100)
	if err != nil {
		t.Fatal(err)
	}
	if len(parts) < 3 {
		t.Fatalf("only %d parts", len(parts))
	}
	return parts
}

func many(t testing.TB, n int) Command {
	t.Helper()
	c := Command{Type: TypeTxn, RequestID: "r", Actor: "ann", Note: "many"}
	for i := range n {
		c.Ops = append(c.Ops, parse(t, fmt.Sprintf(`put backend b%d {"address":"h%d:1","tags":["%x"]}`, i, i*i, i*7919)))
	}
	return c
}

func TestParts_areOneChange(t *testing.T) {
	t.Parallel()
	c := many(t, 20)
	whole, l := newLog(t), newLog(t)
	parts := inParts(t, c)
	for _, p := range parts[:len(parts)-1] {
		if res := l.do(p); res.Refusal != nil || l.view.Len(KindBackend) != 0 {
			t.Fatalf("%+v, %d backends before the last part", res, l.view.Len(KindBackend))
		}
		l.do(p) // a duplicate has no effect
		l.view = restored(t, l.view)
	}
	res := l.do(parts[len(parts)-1])
	for whole.view.Index < l.view.Index-1 { // pad the reference log with no-ops until the indexes match
		whole.do(Command{Type: TypeStates})
	}
	c.At = at
	want := whole.do(c)
	if d := cmp.Diff(want, res); d != "" || res.Refusal != nil {
		t.Errorf("the result is another one than in one piece: %s", d)
	}
	if Hash(l.view) != Hash(whole.view) {
		t.Error("the state is another one than in one piece")
	}
	state := specsOf(l.view)
	if again := l.do(parts[len(parts)-1]); !cmp.Equal(again, res) || !cmp.Equal(specsOf(l.view), state) {
		t.Errorf("the last part, sent again, gives %+v, want the first result", again)
	}
}

func TestParts_missing(t *testing.T) {
	t.Parallel()
	l := newLog(t)
	parts := inParts(t, many(t, 20))
	for _, i := range []int{1, len(parts) - 1} {
		if res := l.do(parts[i]); res.Refusal == nil || res.Refusal.Code != CodeIncomplete {
			t.Errorf("part %d alone: %+v, want incomplete", i, res)
		}
	}
	for _, p := range parts { // the rejections above must not be cached, so a resend succeeds
		if res := l.do(p); res.Refusal != nil {
			t.Fatal(res.Refusal)
		}
	}
	if l.view.Len(KindBackend) != 20 || len(l.view.incoming) != 0 {
		t.Errorf("%d backends, %d commands unfinished", l.view.Len(KindBackend), len(l.view.incoming))
	}

	parts = inParts(t, Command{Type: TypeStates, Changes: slices.Repeat([]StateChange{{ID: "a", Text: dense(500)}}, 2)})
	other := many(t, 21)
	other.RequestID = "s"
	bad := inParts(t, other)
	bad[0].Part.Piece[20]++
	for name, parts := range map[string][]Command{"of another type": parts, "damaged": bad} {
		var res Result
		for _, p := range parts {
			res = l.do(p)
		}
		if res.Refusal == nil || res.Refusal.Code != CodeInvalid {
			t.Errorf("%s: %+v, want invalid", name, res)
		}
	}
	if res := l.do(Command{Type: TypePart}); res.Refusal == nil {
		t.Error("a command without a part was taken")
	}
}

// dense returns text that compresses poorly.
func dense(n int) string {
	var b strings.Builder
	for x := uint32(1); b.Len() < n; x = x*1664525 + 1013904223 {
		fmt.Fprintf(&b, "%x", x>>8)
	}
	return b.String()
}

func TestParts_forgetsTheOldest(t *testing.T) {
	t.Parallel()
	v := NewView()
	for i := range 10 {
		for n := range 10 { // each part is one megabyte
			if !v.holdPart(&Part{Whole: fmt.Sprint(i), Position: n, Total: 11, Piece: make([]byte, 1<<20)}) {
				t.Fatalf("part %d of command %d came too early", n, i)
			}
		}
	}
	if got := v.incomingSize(); got != 60<<20 || v.incoming[0].whole != "4" {
		t.Errorf("%d bytes are kept, from command %s on; want 60 MiB, from 4", got, v.incoming[0].whole)
	}
	if _, err := Split(Command{}, make([]byte, maxUnpacked+1)); !errors.Is(err, ErrTooLarge) {
		t.Errorf("Split of too much: %v", err)
	}
}

// The history keeps a very large change in full, so that it can be undone, until the next very large change.
func TestParts_history(t *testing.T) {
	t.Parallel()
	l := newLog(t)
	large := func(id string) uint64 {
		var ops []Op
		for i := range 8000 {
			ops = append(ops, parse(t, fmt.Sprintf(`put route %s%d {"match":{"path":"/%s"},"backend_pool":"p"}`, id, i, strings.Repeat("x", 1000))))
		}
		c := Command{Type: TypeTxn, At: at, Ops: ops}
		next, res := new(Sequence).apply(l.view, l.view.Index+1, 1, c, maxLargeChange)
		if res.Refusal != nil {
			t.Fatal(res.Refusal.Errors)
		}
		l.view = next
		return res.Index
	}
	small := l.must(parse(t, `put backend a {"address":"h:1"}`)).Index
	first := large("a")
	if c, _ := l.view.Change(first); c.Truncated || len(c.Objects) != 8001 || c.Objects[1].After == nil {
		t.Error("the first change is not whole")
	} else if b := c.Brief(); !b.Truncated || b.Objects[1].After != nil || b.Summary != c.Summary {
		t.Error("its brief form is not brief")
	}
	second := large("b")
	for _, v := range []*View{l.view, restored(t, l.view)} {
		a, _ := v.Change(first)
		b, _ := v.Change(second)
		_, ok := v.Change(small)
		if !ok || !a.Truncated || a.Objects[1].After != nil || b.Truncated || v.HistoryBase() != 0 {
			t.Errorf("small one kept %v, first cut %v, second cut %v, history from %d", ok, a.Truncated, b.Truncated, v.HistoryBase())
		}
		if v.historySize != l.view.historySize || v.largeChange != second {
			t.Errorf("size %d, large change %d; want %d, %d", v.historySize, v.largeChange, l.view.historySize, second)
		}
	}
}

// Compression output varies between Go versions, so the golden files are only decoded.
func TestGolden_parts(t *testing.T) {
	t.Parallel()
	name := func(i int) string { return filepath.Join("testdata", "v3", fmt.Sprintf("part-command-%d.bin", i+1)) }
	if *update {
		for i, p := range inParts(t, many(t, 8)) {
			b, err := Encode(p)
			if err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(name(i), b, 0o644); err != nil {
				t.Fatal(err)
			}
		}
	}
	l := newLog(t)
	for i := 0; l.view.Len(KindBackend) == 0; i++ {
		stored, err := os.ReadFile(name(i))
		if err != nil {
			t.Fatal(err)
		}
		if got := Requires(stored); got != 3 {
			t.Errorf("part %d needs protocol %d, want 3", i, got)
		}
		c, err := Decode(stored)
		if err != nil {
			t.Fatal(err)
		}
		if again, err := Encode(c); err != nil || !bytes.Equal(again, stored) {
			t.Errorf("part %d is written differently now: %v", i, err)
		}
		if res := l.do(c); res.Refusal != nil {
			t.Fatal(res.Refusal)
		}
		if i == 1 {
			var snap bytes.Buffer
			if err := WriteSnapshot(&snap, l.view); err != nil {
				t.Fatal(err)
			}
			golden(t, "v3/part-snapshot.jsonl", snap.Bytes())
		}
	}
	if l.view.Len(KindBackend) != 8 {
		t.Errorf("%d backends, want 8", l.view.Len(KindBackend))
	}
}

// A restore holds base64, which has no repetitions. If it did not shrink, smaller backups would reach maxIncoming.
func TestSplit_shrinksBase64(t *testing.T) {
	t.Parallel()
	data := make([]byte, 300_000)
	rand.Read(data)
	parts, err := Split(Command{}, fmt.Appendf(nil, `{"data":%q}`, base64.StdEncoding.EncodeToString(data)))
	if err != nil {
		t.Fatal(err)
	}
	if got, limit := len(parts[0].Part.Piece), len(data)*102/100; len(parts) != 1 || got > limit {
		t.Errorf("the first of %d parts has %d bytes, want one of at most %d", len(parts), got, limit)
	}
}
