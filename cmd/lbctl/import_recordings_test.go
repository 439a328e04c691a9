package main

import (
	"fmt"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/bbb/ids"
)

// b3Recordings returns b3scalectl's output for recordings given as ID=VISIBILITY.
func b3Recordings(key, all string) string {
	var out []string
	for one := range strings.FieldsSeq(all) {
		id, visibility, _ := strings.Cut(one, "=")
		out = append(out, fmt.Sprintf(`{"record_id":%q,"frontend_id":"unknown-here","recording":{"XMLName":{"Space":"","Local":"recording"},"RecordID":%[1]q,
			"MeetingID":%q,"Published":%t,"StartTime":1767323045000,"EndTime":"2026-01-02T04:04:05Z","Metadata":{"protect":"%t","gl-listed":"%t"},
			"Formats":[{"Type":"presentation","URL":"https://node23.example.org/playback/presentation/2.3/%[1]s","Length":60,"Preview":null}]}}`,
			id, ids.Encode(key, "room"), visibility != "unpublished", strings.HasSuffix(visibility, "protected"), strings.HasPrefix(visibility, "public")))
	}
	return "\n[" + strings.Join(out, ",") + "]\n"
}

func TestImportB3scale_recordings(t *testing.T) {
	t.Parallel()
	w := newWorld(t)
	imports := func(flags, list string, code int, says, want string) {
		t.Helper()
		w.stdin = b3Backends + b3Frontends + b3Recordings("greenlight", list)
		got := w.line(`lbctl import b3scale - ` + flags)
		var have []string
		for r := range w.store.View().Recordings() {
			have = append(have, r.ID+"="+r.Effective())
			if r.MeetingID != "room" || r.End.Sub(r.Start).Hours() != 1 || len(r.Formats) != 1 {
				t.Fatalf("recording: %+v", r)
			}
		}
		if got.code != code || !strings.Contains(got.stdout+got.stderr, says) || strings.Join(have, " ") != want {
			t.Fatalf("%s %s: exit %d, %v; want %d, %s, %q\n%s%s", flags, list, got.code, have, code, want, says, got.stdout, got.stderr)
		}
	}
	const (
		first  = "a=unpublished b=published c=protected d=public e=public_protected"
		second = "a=published b=unpublished c=published d=public"
		gone   = " e=unpublished"
	)
	imports("--dry", first, 0, "5 created", "")
	imports("", first+" no/id=published", 0, `recording "no/id": its id must be`, first)
	imports("", first, 64, "5 unchanged", first)
	imports("--dry", second, 0, "3 updated", first)
	imports("", second, 0, "1 unpublished because b3scale no longer has them", second+gone)
	w.must(`lbctl set pool bbb --watching=false`)
	imports("", first, 0, "kept the stricter visibility of 2 recordings", "a=unpublished b=unpublished c=protected d=public"+gone)
	imports("--replace-recordings", first, 0, "3 updated", first)

	many := first
	for i := range 4000 { // enough recordings to exceed 1 MB and span several Raft commands
		many += fmt.Sprintf(" r%04d=protected", i)
	}
	imports("", many, 0, "4000 created", many)

	w.stdin = b3Recordings("nobody", "x=published")
	if got := w.line(`lbctl import b3scale -`); got.code != 8 || !strings.Contains(got.stderr, `there is no frontend "nobody"`) {
		t.Errorf("of an unknown tenant: exit %d: %s", got.code, got.stderr)
	}
	w.must(`lbctl add frontend other --secret s`)
	w.stdin = b3Recordings("other", "a=published")
	if got := w.line(`lbctl import b3scale -`); got.code != 8 || !strings.Contains(got.stderr, "belongs to frontend") {
		t.Errorf("of another tenant: exit %d: %s", got.code, got.stderr)
	}
}
