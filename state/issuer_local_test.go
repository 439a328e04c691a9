package state

import (
	"slices"
	"testing"
)

func TestLocalIssuer_keepsItsRoot(t *testing.T) {
	t.Parallel()
	l := newLog(t)
	change := func(line string) *Change {
		t.Helper()
		res := l.do(Command{Type: TypeTxn, Protocol: 5, Ops: []Op{parse(t, line)}})
		if res.Refusal != nil {
			t.Fatalf("%s: %+v", line, res.Refusal)
		}
		ch, _ := l.view.Change(res.Index)
		return ch
	}
	wantKey := func(after string) {
		t.Helper()
		if i, ok := l.view.Issuer("ca"); !ok || i.AccountKey != oldKey1 {
			t.Fatalf("after %s, the issuer is %+v, want its first key", after, i)
		}
	}
	created := change(`put issuer ca {"directory":"local"}`)
	l.do(Command{Type: TypeStates, Accounts: []AccountChange{{"ca", oldKey1}}})
	if u := Undo(l.view, created, true); len(u.Ops) > 0 || !slices.Equal(u.Kept, []string{"issuer/ca"}) {
		t.Errorf("undoing the creation = %+v, want the issuer kept", u)
	}
	for _, line := range []string{`put issuer ca {"directory":"local","hosts":true}`, `patch issuer ca {"account_key":null}`, `patch issuer ca {"directory":"google"}`, `patch issuer ca {"directory":"local"}`} {
		change(line)
		wantKey(line)
	}
	change(`put certificate x {"issuers":["ca"],"names":["*.test","10.0.0.1"]}`)
	change(`delete certificate x`)
	if r := l.ops(parse(t, `delete issuer ca`)).Refusal; r == nil || r.Code != CodeInUse {
		t.Errorf("deleting without force: %+v", r)
	}
	l.must(Undo(l.view, change(`delete! issuer ca`), false).Ops...)
	wantKey("undoing the deletion")
}

func TestLocalIssuer_needsProtocol5(t *testing.T) {
	t.Parallel()
	c := Command{Type: TypeTxn, At: at, Protocol: 4, Ops: []Op{parse(t, `put issuer ca {"directory":"local"}`)}}
	if _, res := Apply(NewView(), 1, 1, c); res.Refusal == nil {
		t.Error("a command of protocol 4 created a local CA")
	}
	if b, err := Encode(c); err != nil || Requires(b) != 5 {
		t.Errorf("protocol %d, %v, want 5", Requires(b), err)
	}
}
