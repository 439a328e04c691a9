package acme

import (
	"context"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	mathrand "math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	ca "github.com/mholt/acmez/v3/acme"

	"github.com/lbnode/lbnode/entry/tlsstore"
	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
)

const (
	readyTimeout = 20 * time.Second // for live nodes to have the tokens; then the authority is told all the same
	cleanTimeout = 20 * time.Second // to take records out of the DNS
	pollPause    = time.Second
)

// orders counts what came of them on this node.
type orders struct{ issued, failed atomic.Uint64 }

// Orders is how many orders of this node have brought a certificate, and how many have not.
func (o *orders) Orders() (issued, failed uint64) { return o.issued.Load(), o.failed.Load() }

// following is a certificate on its way. What is said of it is in the state before the next step.
type following struct {
	l     *Leader
	cert  *state.Certificate
	epoch uint64
	state state.IssuanceState
}

func (l *Leader) follow(c *state.Certificate) *following {
	return &following{l: l, cert: c, epoch: c.Issuance.Epoch, state: c.Issuance.IssuanceState}
}

// commit writes what is known of the certificate into the state, and the new one with its key if there is one.
func (f *following) commit(ctx context.Context, pair *state.IssuanceChange) error {
	ch := state.IssuanceChange{}
	if pair != nil {
		ch = *pair
	}
	ch.ID, ch.Was, ch.IssuanceState = f.cert.ID, f.epoch, f.state
	index, err := f.l.do(ctx, state.Command{Certificates: []state.IssuanceChange{ch}})
	if err != nil {
		return err
	}
	c, ok := f.l.cfg.Store.View().Certificate(f.cert.ID)
	if !ok || c.Issuance == nil || c.Issuance.Epoch != index {
		return errChanged
	}
	f.epoch = index
	return nil
}

func (l *Leader) do(ctx context.Context, c state.Command) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	c.Type, c.Actor = state.TypeStates, "acme@"+l.cfg.NodeID
	res, err := l.cfg.Store.Do(ctx, c)
	return res.Index, err
}

// order asks the issuers of a certificate for it, one after the other, and notes what came of it. It says when to ask for the authority's window.
func (l *Leader) order(ctx context.Context, c *state.Certificate) time.Time {
	if c.Automatic && !hostsOf(l.cfg.Store.View())[c.Names[0]] {
		l.drop(ctx, c)
		return time.Time{}
	}
	f, now := l.follow(c), time.Now()
	ids, next := open(c, now)
	var said []string
	for _, id := range ids {
		issuer, ok := l.cfg.Store.View().Issuer(id)
		if !ok {
			said = append(said, id+": there is no such issuer. Fix: give the certificate another one")
			continue
		}
		with, cancel := context.WithTimeout(ctx, orderTimeout)
		err := f.obtain(with, issuer)
		cancel()
		var local *localError
		switch {
		case err == nil:
			l.issued.Add(1)
			l.cfg.Log.Info("a certificate was issued", "certificate", c.ID, "names", c.Names, "issuer", id, "next_renewal", f.state.Due)
			return time.Now().Add(windowPause)
		case errors.Is(err, errChanged), errors.As(err, &local), ctx.Err() != nil: // the last: this node leads no more, or an operator has changed the certificate
			l.cfg.Log.Debug("an order was left", "certificate", c.ID, "issuer", id, "error", err)
			return time.Time{} // whoever leads goes on
		}
		l.failed.Add(1)
		text, until := explain(err, issuer, c.Names)
		said = append(said, id+": "+text)
		l.cfg.Log.Warn("an issuer gave no certificate", "certificate", c.ID, "names", c.Names, "issuer", id, "error", err)
		f.state.Refusals = append(remembered(f.state.Refusals, time.Now()), state.Refused{Issuer: id, At: time.Now().UTC().Truncate(time.Second), Until: until})
		f.state.Order = nil
	}
	f.state.Order = nil
	if len(ids) > 0 {
		f.state.Tries++
		f.state.Error = strings.Join(said, "; ")
		f.state.Due = time.Now().Add(pauseAfter(f.state.Tries))
		later := *c.Issuance
		later.IssuanceState = f.state
		if still, free := open(&state.Certificate{CertificateSpec: c.CertificateSpec, Issuance: &later}, f.state.Due); len(still) == 0 {
			f.state.Due = free
		}
	} else { // limits do not let anybody be asked
		f.state.Due = next
	}
	f.state.Due = f.state.Due.UTC().Truncate(time.Second).Add(time.Second)
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), storeTimeout) // an order that took too long has failed too
	defer cancel()
	_ = f.commit(ctx, nil) // or the order is found once more
	return time.Now().Add(windowPause)
}

// localError is a failure of this cluster, for which no authority can do anything.
type localError struct{ error }

func (e *localError) Unwrap() error { return e.error }

func local(err error) error {
	if err == nil || errors.Is(err, errChanged) {
		return err
	}
	return &localError{err}
}

// obtain gets the certificate from one issuer, or goes on with what was begun there.
func (f *following) obtain(ctx context.Context, issuer *state.Issuer) error {
	s, err := f.l.connect(issuer)
	if err != nil {
		return err
	}
	defer s.close()
	if err := f.l.login(ctx, s); err != nil {
		return s.limited(err)
	}
	order, key, err := f.begin(ctx, s)
	if err == nil && order.Status == ca.StatusPending {
		order, err = f.authorize(ctx, s, order)
	}
	if err == nil {
		err = f.finish(ctx, s, order, key)
	}
	return s.limited(err)
}

// begin makes an order, or finds the one that is in the state.
func (f *following) begin(ctx context.Context, s *session) (ca.Order, *ecdsa.PrivateKey, error) {
	if o := f.state.Order; o != nil && o.Issuer == s.issuer.ID && o.URL != "" {
		order, err := s.GetOrder(ctx, s.account, ca.Order{Location: o.URL})
		key, keyErr := openKey(f.l.cfg.Box(), f.cert.ID, o.PrivateKey)
		if o.Challenge == state.ChallengeDNS && (err != nil || order.Status != ca.StatusPending) { // of a leader that could not do so
			f.l.unrecord(ctx, s.issuer, textsOf(o.Tokens))
		}
		if err == nil && keyErr == nil && order.Status != ca.StatusInvalid {
			f.l.cfg.Log.Info("going on with an order", "certificate", f.cert.ID, "issuer", o.Issuer, "step", o.Step, "status", order.Status)
			return order, key, nil
		}
	}
	if err := f.step(ctx, &state.Order{Issuer: s.issuer.ID, Step: "placing an order"}); err != nil {
		return ca.Order{}, nil, err
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return ca.Order{}, nil, local(err)
	}
	sealed, err := sealKey(f.l.cfg.Box(), seal.CertificateKey(f.cert.ID), key)
	if err != nil {
		return ca.Order{}, nil, local(err)
	}
	want := ca.Order{Profile: s.issuer.Profile}
	for _, n := range f.cert.Names {
		kind := "dns"
		if _, err := netip.ParseAddr(n); err == nil { // RFC 8738
			kind = "ip"
		}
		want.Identifiers = append(want.Identifiers, ca.Identifier{Type: kind, Value: n})
	}
	want.Replaces = f.replaces(ctx, s)
	order, err := s.NewOrder(ctx, s.account, want)
	if err != nil && want.Replaces != "" { // as when another order has replaced it
		want.Replaces = ""
		order, err = s.NewOrder(ctx, s.account, want)
	}
	if err != nil {
		return order, nil, err
	}
	return order, key, f.step(ctx, &state.Order{Issuer: s.issuer.ID, URL: order.Location, PrivateKey: sealed, Step: "showing whose the names are"})
}

// replaces names the certificate that is renewed, which limits do not count then; "" for none, or if the authority does not want to know.
func (f *following) replaces(ctx context.Context, s *session) string {
	leaf := leafOf(f.cert)
	dir, err := s.GetDirectory(ctx)
	if err != nil || leaf == nil || dir.RenewalInfo == "" || f.state.Issuer != s.issuer.ID {
		return ""
	}
	id, err := ca.ARIUniqueIdentifier(leaf)
	if err != nil {
		return ""
	}
	return id
}

func (f *following) step(ctx context.Context, o *state.Order) error {
	f.state.Order = o
	return local(f.commit(ctx, nil))
}

// authorize shows the authority that the names are ours.
func (f *following) authorize(ctx context.Context, s *session, order ca.Order) (ca.Order, error) {
	o := *f.state.Order
	before := slices.Clone(o.Tokens) // of a leader before, who may have shown some names
	o.Challenge, o.Tokens = s.issuer.Challenge, nil
	var pending []ca.Authorization
	var challenges []ca.Challenge
	for _, url := range order.Authorizations {
		a, err := s.GetAuthorization(ctx, s.account, url)
		if err != nil {
			return order, err
		}
		if a.Status == ca.StatusValid {
			continue
		}
		i := slices.IndexFunc(a.Challenges, func(c ca.Challenge) bool { return c.Type == string(s.issuer.Challenge) })
		if i < 0 {
			return order, fmt.Errorf("the authority offers no %s for %s: give the issuer another challenge", s.issuer.Challenge, a.Identifier.Value)
		}
		pending, challenges = append(pending, a), append(challenges, a.Challenges[i])
		o.Tokens = append(o.Tokens, state.OrderToken{Name: a.Identifier.Value, Token: a.Challenges[i].Token, Answer: a.Challenges[i].KeyAuthorization})
	}
	o.Step = "telling all nodes"
	if o.Challenge == state.ChallengeDNS {
		o.Step = "making DNS records"
	}
	if err := f.step(ctx, &o); err != nil {
		return order, err
	}
	if o.Challenge == state.ChallengeDNS {
		defer f.l.unrecord(ctx, s.issuer, textsOf(append(before, o.Tokens...)))
		if err := f.l.record(ctx, s.issuer, textsOf(o.Tokens)); err != nil {
			return order, err
		}
	} else {
		f.await(ctx)
	}
	o.Step = "waiting for the authority to look"
	if err := f.step(ctx, &o); err != nil {
		return order, err
	}
	for i, a := range pending {
		if challenges[i].Status == ca.StatusPending { // and not told by a leader before
			if _, err := s.InitiateChallenge(ctx, s.account, challenges[i]); err != nil {
				if now, again := s.GetAuthorization(ctx, s.account, a.Location); again != nil || now.Status == ca.StatusPending {
					return order, err
				} // else the leader before has told it a moment ago
			}
		}
		if _, err := s.PollAuthorization(ctx, s.account, a); err != nil {
			return order, &nameError{a.Identifier.Value, err}
		}
	}
	return s.GetOrder(ctx, s.account, order)
}

// nameError is about one name.
type nameError struct {
	name string
	error
}

func (e *nameError) Unwrap() error { return e.error }

// await waits until all live nodes can answer the authority. A node that lives and has not got that far in time holds nobody up.
func (f *following) await(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, readyTimeout)
	defer cancel()
	if missing := f.l.cfg.Ready(ctx, f.epoch); len(missing) > 0 {
		f.l.cfg.Log.Warn("the authority is told although some nodes may not answer it", "certificate", f.cert.ID, "nodes", missing)
	}
}

// finish gets the certificate of an order whose names are shown to be ours, and puts it in force.
func (f *following) finish(ctx context.Context, s *session, order ca.Order, key *ecdsa.PrivateKey) error {
	o := *f.state.Order
	o.Step, o.Tokens = "getting the certificate", nil
	if err := f.step(ctx, &o); err != nil {
		return err
	}
	if order.Status == ca.StatusReady {
		csr, err := x509.CreateCertificateRequest(rand.Reader, request(f.cert.Names), key)
		if err != nil {
			return local(err)
		}
		final, err := s.FinalizeOrder(ctx, s.account, order, csr)
		if err != nil { // unless the leader before has asked for it a moment ago, with the same key
			now, again := s.GetOrder(ctx, s.account, order)
			if again != nil || now.Status != ca.StatusProcessing && now.Status != ca.StatusValid {
				return err
			}
			final = now
		}
		order = final
	}
	for order.Status == ca.StatusProcessing { // as a leader before has left it
		select {
		case <-time.After(pollPause):
		case <-ctx.Done():
			return ctx.Err()
		}
		var err error
		if order, err = s.GetOrder(ctx, s.account, order); err != nil {
			return err
		}
	}
	if order.Status != ca.StatusValid {
		if order.Error != nil {
			return *order.Error
		}
		return fmt.Errorf("the order is %s", order.Status)
	}
	chains, err := s.GetCertificateChain(ctx, s.account, order.Certificate)
	if err != nil {
		return err
	}
	return f.install(ctx, s, chains[0], key)
}

// request asks for a certificate for names and addresses.
func request(names []string) *x509.CertificateRequest {
	out := &x509.CertificateRequest{}
	for _, n := range names {
		if ip, err := netip.ParseAddr(n); err == nil {
			out.IPAddresses = append(out.IPAddresses, ip.AsSlice())
		} else {
			out.DNSNames = append(out.DNSNames, n)
		}
	}
	return out
}

func (f *following) install(ctx context.Context, s *session, chain ca.Certificate, key *ecdsa.PrivateKey) error {
	text, err := keyText(key)
	if err != nil {
		return local(err)
	}
	pair, err := tlsstore.Parse(chain.ChainPEM, text)
	if err != nil {
		return fmt.Errorf("the authority's certificate is of no use: %w", err)
	}
	sealed, err := f.l.cfg.Box().Seal(seal.CertificateKey(f.cert.ID), text) // once more: the cluster's key may have changed
	if err != nil {
		return local(err)
	}
	due := renewAt(pair.Leaf, mathrand.Float64())
	if chain.RenewalInfo != nil && chain.RenewalInfo.HasWindow() {
		due = chain.RenewalInfo.SelectedTime
	}
	f.state = state.IssuanceState{Due: due, Issuer: s.issuer.ID, Refusals: remembered(f.state.Refusals, time.Now())}
	return local(f.commit(ctx, &state.IssuanceChange{Certificate: strings.TrimSpace(string(chain.ChainPEM)), PrivateKey: sealed, Until: pair.Leaf.NotAfter.UTC()}))
}

func keyText(key *ecdsa.PrivateKey) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), nil
}

func sealKey(box *seal.Keyring, purpose string, key *ecdsa.PrivateKey) (string, error) {
	text, err := keyText(key)
	if err != nil {
		return "", err
	}
	return box.Seal(purpose, text)
}

func openKey(box *seal.Keyring, id, sealed string) (*ecdsa.PrivateKey, error) {
	text, err := box.Open(seal.CertificateKey(id), sealed)
	if err != nil {
		return nil, err
	}
	key, err := parseKey(text)
	if err != nil {
		return nil, err
	}
	if k, ok := key.(*ecdsa.PrivateKey); ok {
		return k, nil
	}
	return nil, errors.New("the key is not one that was made for an order")
}
