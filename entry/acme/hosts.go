package acme

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/publicsuffix"

	"github.com/lbnode/lbnode/entry/tlsstore"
	"github.com/lbnode/lbnode/internal/hostname"
	"github.com/lbnode/lbnode/state"
)

// maxAutoCerts limits how many certificates are created automatically per autoCertWindow, so that a configuration
// mistake does not exhaust the CA's rate limits. The local CA has no limit.
const (
	maxAutoCerts   = 50
	autoCertWindow = time.Hour
)

// Let's Encrypt issues 50 new certificates per week for each registered domain, and refills that quota evenly.
const (
	domainQuota  = 50
	domainRefill = 7 * 24 * time.Hour / domainQuota
)

// domainQuotas estimates Let's Encrypt's quotas from the certificates created in this leadership term. It maps a
// registered domain to the time at which its quota is full again.
type domainQuotas map[string]time.Time

// wait returns how long to wait until the CA's quota for host's domain allows another certificate.
func (q domainQuotas) wait(host string, now time.Time) time.Duration {
	return max(q[registeredDomain(host)].Sub(now.Add((domainQuota-1)*domainRefill)), 0)
}

// use deducts one certificate from the quota of host's registered domain.
func (q domainQuotas) use(host string, now time.Time) {
	domain := registeredDomain(host)
	q[domain] = latest(q[domain], now).Add(domainRefill)
}

func registeredDomain(host string) string {
	if domain, err := publicsuffix.EffectiveTLDPlusOne(host); err == nil {
		return domain
	}
	return host
}

// hostsOf returns the host names of all routes and frontends, except those that a CA cannot validate, such as IP
// addresses and wildcards.
func hostsOf(v *state.View) map[string]bool {
	out := map[string]bool{}
	add := func(host string) {
		host = strings.TrimSuffix(host, ".")
		if _, err := netip.ParseAddr(host); err != nil && strings.Contains(host, ".") && !strings.ContainsAny(host, "*_[]") {
			out[host] = true
		}
	}
	for r := range v.Routes() {
		for _, h := range r.Match.AllHosts() {
			add(h)
		}
	}
	for f := range v.Frontends() {
		for _, h := range f.Hosts {
			add(h)
		}
	}
	return out
}

// takeOverBefore is the remaining validity at which an uploaded certificate is replaced with one from an ACME CA. It
// leaves time for the order to complete.
const takeOverBefore = 10 * time.Minute

// uncovered returns the sorted hosts that need a certificate, and the time at which to check again. An ACME certificate
// always covers its names, because it is renewed. An uploaded certificate covers its names only while it is valid.
func uncovered(v *state.View, now time.Time) (out []string, recheck time.Time) {
	has, recheck := map[string]bool{}, now.Add(maxCheckInterval)
	for c := range v.Certificates() {
		names, leaf := slices.Concat(c.Names, c.Hosts), leafOf(c)
		if leaf != nil {
			names = slices.Concat(c.Names, tlsstore.ServedNames(leaf, &c.CertificateSpec))
		}
		if leaf != nil && len(c.Issuers) == 0 {
			end := leaf.NotAfter.Add(-takeOverBefore)
			if !end.After(now) || leaf.NotBefore.After(now.Add(takeOverBefore)) {
				continue
			}
			if end.Before(recheck) {
				recheck = end
			}
		}
		for _, n := range names {
			has[n] = true
		}
	}
	for host := range hostsOf(v) {
		if !has[host] && !has[hostname.Wildcard(host)] {
			out = append(out, host)
		}
	}
	slices.Sort(out)
	return out, recheck
}

// coverHostsLoop creates a certificate for each configured host name that lacks one, provided that an issuer has Hosts
// set.
func (l *Leader) coverHostsLoop(ctx context.Context) {
	views, seen := l.cfg.Store.Watch(ctx), state.NewView()
	made, refused := []time.Time{}, map[string]bool{}
	quotas, delayed, skipped := domainQuotas{}, map[string]bool{}, map[string]bool{}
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
		issuers := hostIssuers(v)
		if len(issuers) == 0 {
			continue
		}
		hosts, recheck := uncovered(v, time.Now())
		for _, host := range hosts {
			if refused[host] {
				continue
			}
			issuer := issuerForHost(issuers, host)
			if issuer == nil {
				if !skipped[host] {
					l.cfg.Log.Warn("not ordering a certificate for a private name from a public CA; add an issuer with --directory local --hosts", "host", host)
				}
				skipped[host] = true
				continue
			}
			made = slices.DeleteFunc(made, func(at time.Time) bool { return time.Since(at) >= autoCertWindow })
			if len(made) == maxAutoCerts && !issuer.IsLocal() {
				recheck = earliest(recheck, made[0].Add(autoCertWindow))
				continue
			}
			limited := issuer.Directory == "letsencrypt"
			if wait := quotas.wait(host, time.Now()); limited && wait > 0 {
				if !delayed[host] {
					l.cfg.Log.Warn("delaying a certificate because of Let's Encrypt's limit of 50 per week and domain; consider a wildcard certificate", "host", host)
				}
				delayed[host], recheck = true, earliest(recheck, time.Now().Add(wait))
				continue
			}
			err := l.createForHost(ctx, v, host, issuer.ID)
			var refusal *state.Refusal
			switch {
			case err == nil && issuer.IsLocal():
			case err == nil:
				made = append(made, time.Now())
				if limited {
					quotas.use(host, time.Now())
				}
			case errors.As(err, &refusal):
				refused[host] = true
				l.cfg.Log.Warn("failed to create a certificate for a host", "host", host, "issuer", issuer.ID, "error", err)
			default:
				recheck = earliest(recheck, time.Now().Add(storePause))
			}
		}
		timer.Reset(time.Until(recheck))
	}
}

func hostIssuers(v *state.View) []*state.Issuer {
	return slices.DeleteFunc(slices.Collect(v.Issuers()), func(i *state.Issuer) bool { return !i.Hosts })
}

// AutomaticHosts returns the configured hosts that are to get a certificate from an issuer with Hosts set.
func AutomaticHosts(v *state.View) map[string]bool {
	issuers := hostIssuers(v)
	if len(issuers) == 0 {
		return nil
	}
	hosts := hostsOf(v)
	maps.DeleteFunc(hosts, func(host string, _ bool) bool { return issuerForHost(issuers, host) == nil })
	return hosts
}

// issuerForHost returns the first of the issuers that suits host, or nil. A private name is never sent to a public CA, and
// a public name gets a certificate from a local CA only if there is no other issuer.
func issuerForHost(issuers []*state.Issuer, host string) *state.Issuer {
	private := hostname.IsPrivate(host)
	for _, i := range issuers {
		if private && !i.IsPublic() || !private && !i.IsLocal() {
			return i
		}
	}
	if private || len(issuers) == 0 {
		return nil
	}
	return issuers[0]
}

// sendsPrivateName reports whether an automatic certificate would be ordered for a private name from public CAs alone.
// Version 0.2.0 created such certificates.
func sendsPrivateName(v *state.View, c *state.Certificate) bool {
	return hostname.IsPrivate(c.Names[0]) && leafOf(c) == nil && !slices.ContainsFunc(c.Issuers, func(id string) bool {
		i, ok := v.Issuer(id)
		return !ok || !i.IsPublic()
	})
}

// createForHost creates a certificate object for a host, to be ordered from issuer.
func (l *Leader) createForHost(ctx context.Context, v *state.View, host, issuer string) error {
	id := host
	if _, taken := v.Certificate(id); taken || state.CheckID(id) != "" { // the ID is in use, perhaps by an expired uploaded certificate, or is too long
		sum := sha256.Sum256([]byte(host))
		id = "host-" + hex.EncodeToString(sum[:8])
	}
	value, err := json.Marshal(map[string]any{"names": []string{host}, "issuers": []string{issuer}, "automatic": true})
	if err != nil {
		return err
	}
	return l.write(ctx, state.Op{Verb: state.VerbCreate, Kind: state.KindCertificate, ID: id, Value: value}, "for a host without one")
}

// deleteAutomatic deletes an automatically created certificate that is not needed or cannot be issued. why is the note for
// the history.
func (l *Leader) deleteAutomatic(ctx context.Context, c *state.Certificate, why string) {
	op := state.Op{Verb: state.VerbDelete, Kind: state.KindCertificate, ID: c.ID, IfMatch: c.ModifyIndex}
	if err := l.write(ctx, op, why); err != nil {
		l.cfg.Log.Debug("failed to delete an automatic certificate", "certificate", c.ID, "error", err)
	}
}

// write commits op as an ordinary transaction, so that it appears in the change history.
func (l *Leader) write(ctx context.Context, op state.Op, why string) error {
	ctx, cancel := context.WithTimeout(ctx, storeTimeout)
	defer cancel()
	_, err := l.cfg.Store.Do(ctx, state.Command{Type: state.TypeTxn, Actor: "acme@" + l.cfg.NodeID, Note: why, Ops: []state.Op{op}})
	return err
}
