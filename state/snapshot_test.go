package state

import (
	"bytes"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func written(t *testing.T, v *View) []byte {
	t.Helper()
	var buf bytes.Buffer
	if err := WriteSnapshot(&buf, v); err != nil {
		t.Fatal(err)
	}
	return buf.Bytes()
}

// The first release can read a snapshot as long as the state uses nothing newer than protocol 3. A reader rejects a
// snapshot whose protocol it does not support.
func TestSnapshot_version(t *testing.T) {
	t.Parallel()
	put := func(protocol uint8) Command {
		return Command{Type: TypeTxn, At: at, Protocol: protocol, Ops: parseAll(t, `put backend a {"address":"h:1"}`)}
	}
	encoded, err := Encode(put(5))
	if err != nil {
		t.Fatal(err)
	}
	parts, err := split(put(5), encoded, 100)
	if err != nil {
		t.Fatal(err)
	}
	part := parts[0]
	part.Protocol = Requires(encoded) // set Protocol as Decode would
	for _, tc := range []struct {
		name     string
		commands []Command
		version  int
		protocol uint8
	}{
		{"released things", []Command{put(0)}, 2, 3},
		{"a newer command", []Command{put(0), put(4)}, 3, 4},
		{"a newer command and released ones after it", []Command{put(5), put(0), put(4)}, 3, 5},
		{"a newer command that was refused", []Command{{Type: TypeTxn, RequestID: "r", Protocol: 4, Ops: parseAll(t, `delete backend b`)}}, 3, 4},
		{"a part of a newer command", []Command{part}, 3, 5},
	} {
		v := NewView()
		for _, c := range tc.commands {
			v, _ = Apply(v, v.Index+1, 1, c)
		}
		snap := written(t, v)
		var h snapshotHeader
		if err := json.Unmarshal(snap[:bytes.IndexByte(snap, '\n')], &h); err != nil {
			t.Fatal(err)
		}
		if h.Version != tc.version || v.Protocol() != tc.protocol {
			t.Errorf("%s: a snapshot of version %d and protocol %d, want %d and %d", tc.name, h.Version, v.Protocol(), tc.version, tc.protocol)
		}
		back, err := readSnapshot(bytes.NewReader(snap), tc.protocol)
		if err != nil || Hash(back) != Hash(v) || back.Protocol() != v.Protocol() {
			t.Errorf("%s: reads as another state (%v)", tc.name, err)
		}
		if tc.version < 3 {
			continue
		}
		if back, err = readSnapshot(bytes.NewReader(snap), tc.protocol-1); !errors.Is(err, ErrNewerSnapshot) || back != nil || !strings.Contains(err.Error(), "upgrade this node") {
			t.Errorf("%s: a program that does not understand it reads it (%v)", tc.name, err)
		}
	}
}

// An intact snapshot with unknown content is reported as newer, not as damaged.
func TestSnapshot_newer(t *testing.T) {
	t.Parallel()
	l := newLog(t)
	l.must(parse(t, `put backend a {"address":"h:1"}`))
	lines := bytes.SplitAfter(written(t, l.view), []byte("\n"))
	for name, changed := range map[string][][]byte{
		"a newer version": {bytes.Replace(lines[0], []byte(`"version":2`), []byte(`"version":4`), 1), lines[1]},
		"an unknown kind": {lines[0], lines[1], []byte(`{"kind":"cat","object":{"id":"a"}}` + "\n"), lines[2]},
		"another record":  {lines[0], []byte(`{"cat":{"id":"a"}}` + "\n"), lines[1]},
	} {
		body := slices.Concat(changed...)
		sum := sha256.Sum256(body)
		body = fmt.Appendf(body, `{"end":{"records":%d,"sha256":%q}}`+"\n", len(changed)-1, hex.EncodeToString(sum[:]))
		if v, err := ReadSnapshot(bytes.NewReader(body)); !errors.Is(err, ErrNewerSnapshot) || v != nil {
			t.Errorf("%s: view %v, error %v, want none and ErrNewerSnapshot", name, v != nil, err)
		}
	}
}
