package fence

import (
	"strings"
	"testing"
	"time"
)

func TestLeaseExpired(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		since, after time.Duration
		want         bool
	}{
		{5 * time.Second, 5 * time.Second, false},
		{6 * time.Second, 5 * time.Second, false}, // the margin for clock drift is 10% plus half a second
		{6*time.Second + 1, 5 * time.Second, true},
		{time.Second, time.Minute, false},
	} {
		if got := leaseExpired(tt.since, tt.after); got != tt.want {
			t.Errorf("fenceOver(%s, %s) = %v, want %v", tt.since, tt.after, got, tt.want)
		}
	}
}

// For each node, the acknowledgment of the newest settings index is kept, and only new acknowledgments are rebroadcast.
func TestPromises(t *testing.T) {
	t.Parallel()
	p := newAcks()
	var told []string
	p.broadcast = func(b []byte) { told = append(told, string(b)) }
	p.record("n1", 7)
	for _, msg := range []string{`{"n1":5,"n2":3}`, `{"n2":3}`, `{"n2":9}`} {
		if err := p.Merge([]byte(msg)); err != nil {
			t.Fatal(err)
		}
	}
	if a, b := p.of("n1").index, p.of("n2").index; a != 7 || b != 9 || p.of("n3").index != 0 {
		t.Errorf("promises of n1 and n2 are %d and %d, want 7 and 9", a, b)
	}
	if got, want := strings.Join(told, " "), `{"n1":7} {"n2":3} {"n2":9}`; got != want {
		t.Errorf("told %s, want %s", got, want)
	}
	full, err := p.MarshalBinary()
	if err != nil {
		t.Fatal(err)
	}
	q := newAcks()
	if err := q.Merge(full); err != nil || q.of("n2").index != 9 {
		t.Errorf("a full state merged = %v, %+v", err, q.by)
	}
	if err := q.Merge([]byte(`[1]`)); err == nil {
		t.Error("nonsense was merged")
	}
}

func FuzzPromises_Merge(f *testing.F) {
	f.Add([]byte(`{"n1":5}`))
	f.Add([]byte(`null`))
	f.Fuzz(func(t *testing.T, b []byte) {
		p := newAcks()
		if p.Merge(b) != nil {
			return
		}
		full, err := p.MarshalBinary()
		if err != nil {
			t.Fatal(err)
		}
		q := newAcks()
		if err := q.Merge(full); err != nil || len(q.by) != len(p.by) {
			t.Errorf("the full state %s merges into %d promises, want %d: %v", full, len(q.by), len(p.by), err)
		}
	})
}
