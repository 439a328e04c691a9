package acme

import (
	"bytes"
	"context"
	"crypto/x509"
	"encoding/json"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
)

// lockedStore is a memoryStore that several goroutines can write to.
type lockedStore struct {
	memoryStore
	mu sync.Mutex
}

func (s *lockedStore) Do(ctx context.Context, c state.Command) (state.Result, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.memoryStore.Do(ctx, c)
}

// The leader renews a certificate from the local CA well before it expires, and no more often than necessary.
func TestLead_renewsLocalCertificate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const day = 24 * time.Hour
		store := &lockedStore{}
		store.view.Store(state.NewView())
		keyring, err := seal.New(bytes.Repeat([]byte{7}, 32))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := store.Do(t.Context(), state.Command{Type: state.TypeTxn, Ops: []state.Op{
			{Verb: state.VerbPut, Kind: state.KindIssuer, ID: "local", Value: json.RawMessage(`{"directory":"local"}`)},
			{Verb: state.VerbPut, Kind: state.KindCertificate, ID: "c", Value: json.RawMessage(`{"issuers":["local"],"names":["a.test"]}`)},
		}}); err != nil {
			t.Fatal(err)
		}
		go New(Config{Store: store, Box: func() *seal.Keyring { return keyring }, Log: slog.New(slog.DiscardHandler)}).Lead(t.Context())
		var issued []*x509.Certificate
		for range 200 {
			time.Sleep(day)
			c, _ := store.View().Certificate("c")
			leaf := leafOf(c)
			if leaf == nil || time.Until(leaf.NotAfter) < 14*day {
				t.Fatalf("on %s, the certificate is missing or about to expire: %+v", time.Now(), c.Issuance)
			}
			if len(issued) == 0 || !leaf.Equal(issued[len(issued)-1]) {
				issued = append(issued, leaf)
			}
			if !bytes.Equal(leaf.AuthorityKeyId, issued[0].AuthorityKeyId) {
				t.Fatal("the renewed certificate is from another CA")
			}
		}
		if n := len(issued); n < 3 || n > 5 {
			t.Errorf("%d certificates were issued in 200 days, want one about every 60 days", n)
		}
	})
}
