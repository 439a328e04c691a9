package acme

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/tlsstore"
)

// maxNew bounds how many certificates an hour are made for hosts, so that a mistake in a configuration does not use up an authority's limits.
const (
	maxNew    = 50
	newWithin = time.Hour
)

// hostsOf are the names that routes and frontends have, as far as an authority could know them.
func hostsOf(v *state.View) map[string]bool {
	out := map[string]bool{}
	add := func(host string) {
		host = strings.TrimSuffix(host, ".")
		if _, err := netip.ParseAddr(host); err != nil && strings.Contains(host, ".") && !strings.ContainsAny(host, "*_[]") {
			out[host] = true
		}
	}
	for r := range v.Routes() {
		add(r.Match.Host)
	}
	for f := range v.Frontends() {
		for _, h := range f.Hosts {
			add(h)
		}
	}
	return out
}

// uncovered lists the hosts that no certificate is for, in order.
func uncovered(v *state.View) (out []string) {
	has := map[string]bool{}
	for c := range v.Certificates() {
		for _, n := range slices.Concat(c.Names, c.Hosts) {
			has[n] = true
		}
		if leaf := leafOf(c); leaf != nil {
			for _, n := range tlsstore.Names(leaf, nil) {
				has[n] = true
			}
		}
	}
	for host := range hostsOf(v) {
		if _, domain, _ := strings.Cut(host, "."); !has[host] && !has["*."+domain] {
			out = append(out, host)
		}
	}
	slices.Sort(out)
	return out
}

// followHosts makes certificates for hosts that have none, if an issuer is to see to that.
func (l *Leader) followHosts(ctx context.Context) {
	views, seen := l.cfg.Store.Watch(ctx), state.NewView()
	made, refused := []time.Time{}, map[string]bool{}
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case _, ok := <-views:
			if !ok {
				return
			}
		case <-timer.C:
			seen = state.NewView()
		case <-ctx.Done():
			return
		}
		v := l.cfg.Store.View()
		news := v.ConfigGen != seen.ConfigGen && slices.ContainsFunc([]state.Kind{state.KindIssuer, state.KindCertificate, state.KindFrontend, state.KindRoute},
			func(k state.Kind) bool { return len(v.Changed(seen, k)) > 0 })
		if seen = v; !news {
			continue
		}
		issuer := ""
		for i := range v.Issuers() {
			if i.Hosts {
				issuer = i.ID
				break
			}
		}
		if issuer == "" {
			continue
		}
		for _, host := range uncovered(v) {
			made = slices.DeleteFunc(made, func(at time.Time) bool { return time.Since(at) > newWithin })
			if len(made) == maxNew {
				timer.Reset(time.Until(made[0].Add(newWithin)))
				break
			}
			if refused[host] {
				continue
			}
			err := l.cover(ctx, host, issuer)
			var refusal *state.Refusal
			switch {
			case err == nil:
				made = append(made, time.Now())
			case errors.As(err, &refusal): // as when a certificate for something else has that id
				refused[host] = true
				l.cfg.Log.Warn("there is no certificate for a host, and none can be made", "host", host, "issuer", issuer, "error", err)
			default:
				timer.Reset(storePause)
			}
		}
	}
}

// cover makes a certificate for a host.
func (l *Leader) cover(ctx context.Context, host, issuer string) error {
	id := host
	if state.CheckID(id) != "" { // a long one
		sum := sha256.Sum256([]byte(host))
		id = "host-" + hex.EncodeToString(sum[:8])
	}
	value, err := json.Marshal(map[string]any{"names": []string{host}, "issuers": []string{issuer}, "automatic": true})
	if err != nil {
		return err
	}
	return l.write(ctx, state.Op{Verb: state.VerbCreate, Kind: state.KindCertificate, ID: id, Value: value}, "for a host without one")
}

// drop deletes a certificate that was made for a host which is gone.
func (l *Leader) drop(ctx context.Context, c *state.Certificate) {
	op := state.Op{Verb: state.VerbDelete, Kind: state.KindCertificate, ID: c.ID, IfMatch: c.ModifyIndex}
	if err := l.write(ctx, op, "its host is gone"); err != nil {
		l.cfg.Log.Debug("a certificate whose host is gone stays", "certificate", c.ID, "error", err)
	}
}

// write changes an object as an operator would, so that it is in the history.
func (l *Leader) write(ctx context.Context, op state.Op, why string) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	_, err := l.cfg.Store.Do(ctx, state.Command{Type: state.TypeTxn, Actor: "acme@" + l.cfg.NodeID, Note: why, Ops: []state.Op{op}})
	return err
}
