package tlsstore

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"log/slog"
	"net"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/lbnode/lbnode/internal/handshake"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/certtest"
)

// A handshake waits for a certificate only while an order for it is in progress.
func TestStore_await(t *testing.T) {
	t.Parallel()
	leaf := certtest.New(t, "ca").Leaf("new.example", "*.wild.example")
	key, err := newBox(t).Seal(Purpose("new"), []byte(leaf.Key))
	if err != nil {
		t.Fatal(err)
	}
	for name, tc := range map[string]struct {
		asks    string
		tries   int                  // number of failed attempts
		worth   bool                 // whether the Config.Order callback reports that it started a new order
		then    state.IssuanceChange // change to the certificate's order, applied after one second
		waits   time.Duration
		ordered int
	}{
		"it comes":                {asks: "new.example", then: state.IssuanceChange{Certificate: leaf.Cert, PrivateKey: key}, waits: time.Second},
		"for the domain":          {asks: "a.wild.example", then: state.IssuanceChange{Certificate: leaf.Cert, PrivateKey: key}, waits: time.Second},
		"it does not":             {asks: "new.example", then: state.IssuanceChange{IssuanceState: state.IssuanceState{Tries: 1}}, waits: time.Second},
		"nothing is heard":        {asks: "new.example", then: state.IssuanceChange{IssuanceState: state.IssuanceState{Order: &state.Order{}}}, waits: maxWait},
		"another try":             {asks: "new.example", tries: 1, worth: true, then: state.IssuanceChange{Certificate: leaf.Cert, PrivateKey: key}, waits: time.Second, ordered: 1},
		"no use":                  {asks: "new.example", tries: 1, ordered: 1},
		"a name that is nobody's": {asks: "other.example"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				w := &world{t: t, view: state.NewView()}
				w.do(state.Op{Verb: state.VerbPut, Kind: state.KindIssuer, ID: "ca", Value: json.RawMessage(`{"directory":"https://127.0.0.1:1/","dns":{"webhook":"https://127.0.0.1:1/"}}`)})
				w.do(state.Op{Verb: state.VerbPut, Kind: state.KindCertificate, ID: "new", Value: json.RawMessage(`{"issuers":["ca"],"names":["new.example","*.wild.example"]}`)})
				say := func(ch state.IssuanceChange) {
					c, _ := w.view.Certificate("new")
					ch.ID, ch.Was = "new", c.Issuance.Epoch
					w.view, _ = state.Apply(w.view, w.view.Index+1, 1, state.Command{Type: state.TypeStates, Certificates: []state.IssuanceChange{ch}})
				}
				if tc.tries > 0 {
					say(state.IssuanceChange{IssuanceState: state.IssuanceState{Tries: tc.tries}})
				}
				s, asked := newStore(t, nil, slog.New(slog.DiscardHandler)), 0
				s.cfg.Order = func(context.Context, string) bool { asked++; return tc.worth }
				s.Update(w.view)
				begun, done := time.Now(), make(chan struct{})
				go func() {
					defer close(done)
					if s.hasOrder(tc.asks) {
						s.awaitCertificate(t.Context(), tc.asks)
					}
				}()
				var later sync.WaitGroup
				later.Go(func() {
					time.Sleep(time.Second)
					say(tc.then)
					s.Update(w.view)
				})
				<-done
				if took := time.Since(begun); took != tc.waits || asked != tc.ordered {
					t.Errorf("waited %s, with %d orders; want %s, %d", took, asked, tc.waits, tc.ordered)
				}
				later.Wait()
			})
		})
	}
}

// Handshakes that wait for a certificate must not use up the limit on concurrent handshakes.
func TestStore_awaitReturnsHandshakeToken(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := &world{t: t, view: state.NewView()}
		w.do(state.Op{Verb: state.VerbPut, Kind: state.KindIssuer, ID: "ca", Value: json.RawMessage(`{"directory":"https://127.0.0.1:1/"}`)})
		w.do(state.Op{Verb: state.VerbPut, Kind: state.KindCertificate, ID: "new", Value: json.RawMessage(`{"issuers":["ca"],"names":["new.example"]}`)})
		w.put("old", certtest.New(t, "ca").Leaf("old.example"))
		s, limiter := newStore(t, nil, slog.New(slog.DiscardHandler)), handshake.NewLimiter()
		s.cfg.Order = func(context.Context, string) bool { return true }
		s.Update(w.view)
		connect := func(ctx context.Context, name string) error {
			client, server := net.Pipe()
			defer client.Close()
			c := limiter.Wrap(server)
			go func() { _ = c.Handshake(t.Context(), tls.Server(c, s.Server()), time.Hour) }() // any failure is reported to the client
			return tls.Client(client, &tls.Config{ServerName: name, InsecureSkipVerify: true}).HandshakeContext(ctx)
		}
		for range runtime.GOMAXPROCS(0) {
			go func() { _ = connect(t.Context(), "new.example") }() // the handshake keeps waiting, because no certificate is issued for this name
		}
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), maxWait/2)
		defer cancel()
		if err := connect(ctx, "old.example"); err != nil {
			t.Error(err)
		}
	})
}

// A handshake does not wait for an order if the certificate from files is valid for the name.
func TestStore_awaitWithDefaultCertificate(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name         string
		after, waits time.Duration
	}{
		{name: "new.example"},
		{name: "new.example", after: 2 * time.Hour, waits: maxWait},
		{name: "other.example", waits: maxWait},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := &world{t: t, view: state.NewView()}
			w.do(state.Op{Verb: state.VerbPut, Kind: state.KindIssuer, ID: "ca", Value: json.RawMessage(`{"directory":"https://127.0.0.1:1/"}`)})
			w.do(state.Op{Verb: state.VerbPut, Kind: state.KindCertificate, ID: "new", Value: json.RawMessage(`{"issuers":["ca"],"names":["new.example"]}`)})
			fromFiles := certtest.New(t, "ca").Issue(certtest.Options{Until: time.Hour}, tt.name).TLS(t)
			s := newStore(t, nil, slog.New(slog.DiscardHandler))
			s.cfg.Default = func() *tls.Certificate { return &fromFiles }
			s.cfg.Order = func(context.Context, string) bool { return true }
			s.Update(w.view)
			time.Sleep(tt.after)
			client, server := net.Pipe()
			defer client.Close()
			go func() { _ = tls.Server(server, s.Server()).Handshake() }() // any failure is reported to the client
			begun := time.Now()
			err := tls.Client(client, &tls.Config{ServerName: "new.example", InsecureSkipVerify: true}).Handshake()
			if took := time.Since(begun); err != nil || took != tt.waits {
				t.Errorf("with a certificate for %s after %s: the handshake took %s with error %v, want %s", tt.name, tt.after, took, err, tt.waits)
			}
		})
	}
}
