package fsm

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/state"
)

func TestCapacity_limit(t *testing.T) {
	t.Parallel()
	for c, want := range map[Capacity]int{
		{}: 500_000, {Memory: 64 << 30}: 500_000, {Memory: 1 << 30}: 149_000, {Memory: 256 << 20}: 31_000, {Memory: 32 << 20}: 5000,
		{MaxObjects: 700_000, Memory: 256 << 20}: 700_000,
	} {
		if got, _ := c.limit(); got != want {
			t.Errorf("%+v: limit() = %d, want %d", c, got, want)
		}
	}
}

func TestCapacity_admit(t *testing.T) {
	t.Parallel()
	txn := func(ops string) state.Command {
		c := state.Command{Type: state.TypeTxn}
		for op := range strings.SplitSeq(ops, ", ") {
			verb, id, _ := strings.Cut(op, " ")
			c.Ops = append(c.Ops, state.Op{Verb: state.Verb(verb), Kind: state.KindPool, ID: id, Value: []byte(`{}`)})
		}
		return c
	}
	v, _ := state.Apply(state.NewView(), 1, 1, txn("put a, put b, put c"))
	for _, c := range []struct {
		limit   int
		ops     string
		refused bool
	}{
		{4, "put d, put d", false},
		{4, "put d, create e", true},
		{3, "put d, delete a", false},
		{3, "put d, delete x", true},
		{1, "put a, patch b", false},
		{1, "delete a", false},
		{1, "put d", true},
	} {
		err := Capacity{MaxObjects: c.limit}.Admit(v, txn(c.ops))
		if errors.Is(err, state.ErrTooLarge) != c.refused || c.refused && !strings.Contains(err.Error(), fmt.Sprint("the limit is ", c.limit)) {
			t.Errorf("3 objects, limit %d, %s: %v, want refused = %v", c.limit, c.ops, err, c.refused)
		}
	}
	backup, err := state.NewRestoration(v.Specs())
	if err != nil {
		t.Fatal(err)
	}
	if err := (Capacity{MaxObjects: 2}).Admit(state.NewView(), state.Command{Restore: backup}); !errors.Is(err, state.ErrTooLarge) {
		t.Errorf("a backup of 3 objects, limit 2: %v, want ErrTooLarge", err)
	}
}

func TestCapacity_checkSize(t *testing.T) {
	t.Parallel()
	if err := errors.Join(Capacity{Memory: 1}.CheckSize(smallDocument), Capacity{}.CheckSize(16<<20), Capacity{Memory: 64 << 30}.CheckSize(16<<20)); err != nil {
		t.Error(err)
	}
	if err := (Capacity{Memory: 128 << 20}).CheckSize(8 << 20); !errors.Is(err, state.ErrTooLarge) || !strings.Contains(err.Error(), "128 MiB") {
		t.Errorf("8 MiB on a node of 128: %v, want an error that includes the memory limit", err)
	}
}

func TestViewFile_count(t *testing.T) {
	t.Parallel()
	v, _ := state.Apply(state.NewView(), 1, 1, state.Command{Type: state.TypeTxn, Ops: []state.Op{
		{Verb: state.VerbPut, Kind: state.KindPool, ID: "a", Value: []byte(`{}`)},
		{Verb: state.VerbPut, Kind: state.KindPool, ID: "b", Value: []byte(`{}`)},
		{Verb: state.VerbPut, Kind: state.KindRoute, ID: "r", Value: []byte(`{"match":{"path":"/"},"backend_pool":"a"}`)},
	}})
	f := ViewFile{Path: t.TempDir() + "/view"}
	if err := f.Save(v); err != nil {
		t.Fatal(err)
	}
	if routes, others := f.Count(); routes != 1 || others != 2 {
		t.Errorf("Count() = %d, %d; want 1 route and 2 pools", routes, others)
	}
}
