package state

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"
)

func TestBlockID(t *testing.T) {
	t.Parallel()
	for address, want := range map[string]string{
		"192.0.2.7/32": "192.0.2.7", "192.0.2.0/24": "192.0.2.0_24", "2001:db8::/32": "2001-db8--_32", "::1/128": "0--1", "::/0": "0--_0",
	} {
		if got := BlockID(netip.MustParsePrefix(address)); got != want || CheckID(got) != "" {
			t.Errorf("BlockID(%s) = %q, want the valid id %q", address, got, want)
		}
	}
}

func blockOp(t *testing.T, address, lasts string) Op {
	t.Helper()
	return parse(t, fmt.Sprintf(`put block %s {"address":%[1]q,"for":%q,"reason":%[2]q}`, address, lasts))
}

// blocked describes the blocks that are in effect some time after the start of the log.
func (l *log) blocked(after time.Duration) string {
	var all []string
	for b := range l.view.Blocks(at.Add(after)) {
		all = append(all, b.Address+" for "+b.Reason)
	}
	return strings.Join(all, ", ")
}

func TestBlock_lifetime(t *testing.T) {
	t.Parallel()
	l := newLog(t)
	l.must(blockOp(t, "192.0.2.1", "1h"))
	l.must(blockOp(t, "192.0.2.1", "1m")) // does not shorten the block
	l.must(blockOp(t, "192.0.2.2", "1m"))
	l.must(blockOp(t, "192.0.2.2", "2h"))
	l.view = restored(t, l.view)
	for after, want := range map[time.Duration]string{
		time.Hour - 1: "192.0.2.1 for 1h, 192.0.2.2 for 2h", time.Hour: "192.0.2.2 for 2h", 3 * time.Hour: "",
	} {
		if got := l.blocked(after); got != want {
			t.Errorf("after %s, the blocks are %q, want %q", after, got, want)
		}
	}
	if got := l.view.Protocol(); got != 6 {
		t.Errorf("the state needs protocol %d, want 6", got)
	}
	l.do(Command{Type: TypeTxn, At: at.Add(3 * time.Hour), Ops: []Op{blockOp(t, "192.0.2.3", "1h")}})
	if n := l.view.Objects(); n != 1 {
		t.Errorf("%d blocks are stored, want only the one that has not ended", n)
	}
}

func TestBlock_survivesRestore(t *testing.T) {
	t.Parallel()
	l := newLog(t)
	backup, err := NewRestoration(l.view.Specs())
	if err != nil {
		t.Fatal(err)
	}
	l.must(blockOp(t, "192.0.2.1", "1h"))
	if res := l.do(Command{Type: TypeRestore, Restore: backup}); res.Refusal != nil || l.blocked(0) == "" {
		t.Errorf("after a restore (%v), the block is gone", res.Refusal)
	}
}

func TestBlock_limit(t *testing.T) {
	t.Parallel()
	tx := NewView().txn()
	for i := range maxBlocks {
		address := fmt.Sprintf("10.0.%d.%d", i>>8, i&255)
		tx.put(&Block{BlockSpec: BlockSpec{ID: address, Address: address, Until: at.Add(time.Hour)}})
	}
	full := tx.commit()
	for _, c := range []struct {
		address string
		after   time.Duration
		fits    bool
	}{{"192.0.2.1", 0, false}, {"10.0.0.1", 0, true}, {"192.0.2.1", time.Hour, true}} {
		_, res := Apply(full, 1, 1, Command{Type: TypeTxn, At: at.Add(c.after), Ops: []Op{blockOp(t, c.address, "2h")}})
		if (res.Refusal == nil) != c.fits {
			t.Errorf("blocking %s after %s: refusal %v, want success %t", c.address, c.after, res.Refusal, c.fits)
		}
	}
}

func TestBlock_sparesTheHistory(t *testing.T) {
	t.Parallel()
	l := newLog(t)
	l.must(parse(t, `put pool p {}`))
	first := l.view.Index
	for i := range 2 * maxBlockChanges {
		l.must(blockOp(t, "192.0.2.1", fmt.Sprint(i+1, "s")))
	}
	if _, kept := l.view.Change(first); !kept || l.view.HistoryBase() != 0 || l.view.history.Len() != maxBlockChanges+1 {
		t.Errorf("the pool's change is kept: %t; the history has %d entries after %d", kept, l.view.history.Len(), l.view.HistoryBase())
	}
	if Hash(restored(t, l.view)) != Hash(l.view) {
		t.Error("the history does not survive a snapshot")
	}
}
