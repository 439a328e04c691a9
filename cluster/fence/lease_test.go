package fence

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/cluster"
	"github.com/lbnode/lbnode/cluster/peer"
	"github.com/lbnode/lbnode/state"
)

// leader is n1's view of a cluster with the follower n2.
type leader struct {
	Cluster
	Store
	view    *state.View
	term    uint64
	deposed error
}

func (l *leader) View() *state.View { return l.view }

func (l *leader) Members() []cluster.Member {
	return []cluster.Member{{ID: "n1", Self: true}, {ID: "n2"}}
}

func (l *leader) ConfirmLead(context.Context) (index, term uint64, err error) {
	return l.view.Index, l.term, l.deposed
}

func (l *leader) setFenceAfter(d string) {
	op := state.Op{Verb: state.VerbPut, Kind: state.KindSettings, ID: "cluster", Value: []byte(`{"fence_after":"` + d + `"}`)}
	l.view, _ = state.Apply(l.view, l.view.Index+1, 1, state.Command{Type: state.TypeTxn, Protocol: state.CommandProtocol, Ops: []state.Op{op}})
}

// A leader reports a follower as fenced only if no leader can have given it a lease that still lasts.
func TestFence_followerMayHoldLease(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := &leader{view: state.NewView(), term: 1}
		l.setFenceAfter("9s")
		f := &Fence{cfg: Config{Cluster: l, Store: l}, acks: newAcks(), granted: map[string]time.Time{}}
		f.Leads(1)
		renew := func() error {
			_, err := f.serveConfirm(t.Context(), "n2", l.view.Index)
			return err
		}
		want := func(fenced bool, after time.Duration, since string) {
			t.Helper()
			time.Sleep(after)
			if ids, err := f.serveFenced(t.Context(), "n1", peer.None{}); (len(ids) > 0) != fenced {
				t.Errorf("%s after %s: fenced %q, error %v; want n2 fenced: %t", after, since, ids, err, fenced)
			}
		}
		lasts := func(since string) {
			t.Helper()
			want(false, 5*time.Second, since)
			want(true, time.Minute, since)
		}
		for range 2 {
			if err := renew(); err != nil {
				t.Fatal(err)
			}
			lasts("a renewal")
		}

		l.deposed = errors.New("another node leads")
		want(false, time.Minute, "losing the leadership")
		if renew() == nil {
			t.Error("a deposed leader granted a lease")
		}
		l.deposed, l.term = nil, 3
		want(false, time.Minute, "an election that the fence has not heard of")
		f.Leads(3)
		lasts("the other leader's term")

		l.setFenceAfter("5s")
		want(false, time.Minute, "a change that n2 has not acknowledged")
		f.acks.merge(map[string]uint64{"n2": l.view.Index})
		lasts("the acknowledgment")
	})
}
