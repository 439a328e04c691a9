package httpapi

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/entry/tlsstore"
	"github.com/lbnode/lbnode/state"
)

// What the state accepts is part of the log's format and stays accepted. What of it cannot work is said here, in the
// answer to the change.

// maxWarnings bounds those of one answer: they are in its head.
const maxWarnings = 10

// warnings are those of one answer.
type warnings struct {
	texts []string
	first int // how many of texts were added by addFirst
	known map[string]bool
}

func (w *warnings) add(format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	if w.known[text] {
		return
	}
	if w.known == nil {
		w.known = map[string]bool{}
	}
	if w.known[text] = true; len(w.texts) < maxWarnings {
		w.texts = append(w.texts, text)
	}
}

// addFirst adds a warning that others must not displace.
func (w *warnings) addFirst(text string) {
	if w.known[text] {
		return
	}
	if w.known == nil {
		w.known = map[string]bool{}
	}
	w.known[text] = true
	w.texts = slices.Insert(w.texts, min(w.first, len(w.texts)), text)
	w.first, w.texts = w.first+1, w.texts[:min(len(w.texts), maxWarnings)]
}

// answered puts them into the head of an answer.
func (w *warnings) answered(a *answer) {
	if len(w.texts) == 0 {
		return
	}
	if a.header == nil {
		a.header = http.Header{}
	}
	for _, text := range w.texts {
		api.AddWarning(a.header, text)
	}
	if more := len(w.known) - len(w.texts); more > 0 {
		api.AddWarning(a.header, fmt.Sprintf("there are %d more warnings", more))
	}
}

// ref names an object.
type ref struct {
	kind state.Kind
	id   string
}

func refsOf(ops []state.Op) []ref {
	out := make([]ref, len(ops))
	for i, op := range ops {
		out[i] = ref{op.Kind, op.ID}
	}
	return out
}

// advise warns about a change of the given objects. before and after are the views without and with the change.
func (c *call) advise(before, after *state.View, refs []ref) {
	if before == after { // there is nothing to change, perhaps because this request is a retry
		c.adviseOwnExposure(before, after)
	} else if slices.ContainsFunc(refs, func(r ref) bool { return affectsGuards(r.kind) }) {
		c.adviseExposure(before, after)
	}
	c.adviseObjects(before, after, refs)
}

// adviseWrite warns about operations that this request has committed. before is a view from before it proposed them.
func (c *call) adviseWrite(before *state.View, ops []state.Op) {
	after := c.s.cfg.Store.View()
	c.adviseOwnExposure(before, after)
	c.adviseMasks(ops)
	c.adviseObjects(before, after, refsOf(ops))
}

// adviseObjects warns about settings of the given objects that cannot work.
func (c *call) adviseObjects(before, after *state.View, refs []ref) {
	a := adviser{warnings: &c.warnings, before: before, after: after, usable: map[string]bool{}, members: sync.OnceValue(c.s.cfg.Cluster.Members), listeners: c.s.cfg.Listeners}
	for _, r := range refs {
		switch o := after.Get(r.kind, r.id).(type) {
		case *state.Route:
			a.route(o)
			a.maintenance(o, o.Maintenance)
		case *state.Frontend:
			a.weakHashes(o, &o.Auth)
			a.looseJWT(o, o.Auth.JWT)
			a.maintenance(o, o.Maintenance)
		case *state.Settings:
			a.maintenance(o, o.Maintenance)
		case *state.Backend:
			a.backend(o)
		case *state.Pool:
			a.pool(o)
		case *state.Certificate:
			a.certificate(o, c)
		case *state.Network:
			a.network(o)
		case *state.VIP:
			c.adviseVIP(o)
		}
		if b, ok := before.Get(r.kind, r.id).(*state.Backend); ok {
			a.emptied(b.Pool)
			a.comesBack(b)
		}
	}
}

type adviser struct {
	*warnings
	before, after *state.View
	usable        map[string]bool // by pool: some backend takes requests as far as operators say
	members       func() []Member
	listeners     func() []netip.AddrPort
	until         time.Time           // names are looked up
	sharers       map[string]*sharers // by pool; see identity
}

func (a *adviser) route(r *state.Route) {
	pools := []string{r.BackendPool}
	for _, s := range r.Split {
		if s.Weight > 0 {
			pools = append(pools, s.Pool)
		}
	}
	for _, id := range pools {
		if id == "" || r.Redirect.Status != 0 || a.isUsable(id) {
			continue
		}
		a.add("route %q sends requests to pool %q, which has %s: they get 503%s", r.ID, id, missing(a.after, id), a.stray(id))
	}
	if pool := r.Auth.Forward; pool != nil && !a.isUsable(pool.Pool) {
		a.add("route %q has pool %q decide who comes in, which has %s: requests get 503", r.ID, pool.Pool, missing(a.after, pool.Pool))
	}
	a.looseJWT(r, r.Auth.JWT)
	a.weakHashes(r, &r.Auth)
	a.admitting(r)
	a.identity(r)
	a.rivals(r)
	a.checkScheme(r)
	a.addCostlyExpressions(r)
	a.compressed(r)
	for method := range strings.SplitSeq(r.Match.Method, ",") {
		switch {
		case method == "ANY" || method == "ALL" || method == "*":
			a.add("route %q matches only requests whose method is literally %q: leave the method out for any", r.ID, method)
		case strings.ContainsAny(method, "|+"):
			a.add("route %q matches only requests whose method is literally %q: separate methods by commas, such as GET,POST", r.ID, method)
		}
	}
	if hint := literalPath(r.Match); hint != "" {
		a.add("route %q matches only paths with a literal %s", r.ID, hint)
	}
}

// stray points to a backend that was probably meant for an empty pool: one that came without a pool.
func (a *adviser) stray(pool string) string {
	p, ok := a.after.Pool(pool)
	if !ok || missing(a.after, pool) != noBackends {
		return ""
	}
	for b := range a.after.PoolBackends(state.DefaultPool) {
		if looksLikeBBB(b) == p.IsBBB() {
			return fmt.Sprintf("; backend %q is in pool %q, and `lbctl set backend %s --pool %s` moves it", b.ID, b.Pool, b.ID, pool)
		}
	}
	return ""
}

func looksLikeBBB(b *state.Backend) bool { return strings.Contains(b.Address, "/bigbluebutton") }

// literalPath says what of a path is probably meant as a pattern and is compared as it stands; "" for nothing.
func literalPath(m state.Match) string {
	if m.PathType == state.PathRegex {
		return ""
	}
	if prefix, ok := strings.CutSuffix(m.Path, "/*"); ok && m.PathType == state.PathPrefix && !strings.Contains(prefix, "*") {
		if prefix == "" {
			prefix = "/"
		}
		return fmt.Sprintf("\"*\": leave it out, the prefix %s matches all below", prefix)
	}
	const regex = "with path_type regex it can be an expression"
	for segment := range strings.SplitSeq(m.Path, "/") {
		if strings.ContainsAny(segment, "*{|") || len(segment) > 1 && segment[0] == ':' {
			return fmt.Sprintf("%q: %s", segment, regex)
		}
		if text, err := url.PathUnescape(segment); err == nil && text != segment {
			return fmt.Sprintf("%q: paths are compared decoded, so write %q", segment, text)
		}
	}
	return ""
}

func (a *adviser) backend(b *state.Backend) {
	if p, ok := a.after.Pool(b.Pool); b.AdminState != state.AdminStopped && b.AdminState != state.AdminDecommissioned && looksLikeBBB(b) && (!ok || !p.IsBBB()) {
		a.add("backend %q has the address of a BigBlueButton server, but pool %q is none of such servers, so it gets no meetings: `lbctl add pool bbb --type bbb`, then `lbctl set backend %s --pool bbb --secret SECRET`", b.ID, b.Pool, b.ID)
	}
	addr, err := state.ParseAddress(b.Address)
	if err != nil {
		return
	}
	if _, err := netip.ParseAddr(addr.Host); err != nil && strings.Trim(addr.Host, "0123456789.") == "" {
		a.add("backend %q: %s is no IP address, and is looked up as a name", b.ID, addr.Host)
	}
	if pool, ok := a.after.Pool(b.Pool); ok && b.Backup && pool.IsBBB() {
		a.add("backend %q: backup has no effect on BigBlueButton servers, which get meetings by their load; weight 0 keeps new ones away", b.ID)
	}
	if old, ok := a.before.Backend(b.ID); ok && old != b && old.Address == b.Address {
		return // a drain or another weight must not wait for the DNS
	}
	if node := a.proxyAt(addr); node != "" {
		a.add("backend %q is the proxy of node %s: requests come back, and get 508 after a few rounds", b.ID, node)
	}
}

func (a *adviser) isUsable(pool string) bool {
	u, known := a.usable[pool]
	if !known {
		pools, _ := a.after.Fallbacks(pool)
		u = slices.ContainsFunc(pools, func(id string) bool { return usable(a.after, id) })
		a.usable[pool] = u
	}
	return u
}

// usable says that operators let some backend of a pool take requests.
func usable(v *state.View, pool string) bool {
	for b := range v.PoolBackends(pool) {
		if state.IneligibilityOf(b, nil, false).Wanted() {
			return true
		}
	}
	return false
}

const noBackends = "no backends"

// missing says what an unusable pool has.
func missing(v *state.View, pool string) string {
	for range v.PoolBackends(pool) {
		return "no backend that is ready and has weight"
	}
	if p, ok := v.Pool(pool); ok && p.Discover.On() {
		return "no backends until the DNS brings some"
	}
	return noBackends
}

// comesBack warns of the removal of a backend that the DNS has.
func (a *adviser) comesBack(b *state.Backend) {
	now, still := a.after.Backend(b.ID)
	if found(a.after, b) && b.Source.Missing.IsZero() && b.AdminState != state.AdminDecommissioned && (!still || now.AdminState == state.AdminDecommissioned) {
		a.add("backend %q comes back, as %s in the DNS has it: disable it to keep requests away", b.ID, b.Source.Name)
	}
}

func (a *adviser) pool(p *state.Pool) {
	if p.Discover.HTTPS && p.TLS.ServerName == "" && !p.TLS.SkipVerify {
		a.add("pool %q finds its backends by address, which few certificates have: give it the name in their certificates as tls.server_name", p.ID)
	}
	if name := p.TLS.ServerName; strings.ContainsAny(name, "/{} ") || strings.Count(name, ":") == 1 {
		a.add("pool %q: tls.server_name %q is no name that a certificate could have%s", p.ID, name, hostIn(name))
	}
	if strings.Contains(p.Health.Path, " ") {
		a.add("pool %q: health.path has a space: write %q", p.ID, strings.ReplaceAll(p.Health.Path, " ", "%20"))
	}
	if p.Fallback != "" && !a.isUsable(p.Fallback) {
		a.add("pool %q falls back on pool %q, which has %s: requests would get 503", p.ID, p.Fallback, missing(a.after, p.Fallback))
	}
	if f, ok := a.after.Pool(p.Fallback); ok && f.IsBBB() {
		a.add("pool %q never falls back on pool %q: BigBlueButton servers cannot stand in for others", p.ID, p.Fallback)
	}
	if cert, ok := a.after.Certificate(p.TLS.ClientCertificate); ok && !forClients(cert) {
		a.add("pool %q shows its backends certificate %q, which its authority has given for servers only: backends that check that refuse it", p.ID, cert.ID)
	}
	found := strings.Count(p.TLS.CA, "-----BEGIN CERTIFICATE-----")
	read := 0
	for b, rest := pem.Decode([]byte(p.TLS.CA)); b != nil; b, rest = pem.Decode(rest) {
		if _, err := x509.ParseCertificate(b.Bytes); err == nil && b.Type == "CERTIFICATE" {
			read++
		}
	}
	if read < found {
		a.add("pool %q: %d of %d certificates in tls.ca cannot be read, and vouch for no backend", p.ID, found-read, found)
	}
}

// forClients says whether a certificate may be shown to servers. Public authorities give none such any more.
func forClients(c *state.Certificate) bool {
	leaf, err := tlsstore.Leaf([]byte(c.CertificateSpec.Certificate))
	return err != nil || len(leaf.ExtKeyUsage) == 0 || slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageClientAuth) || slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageAny)
}

// hostIn says what to write in the place of an address, if that can be told.
func hostIn(address string) string {
	if !strings.Contains(address, "://") {
		address = "https://" + address
	}
	addr, err := state.ParseAddress(address)
	if err != nil {
		return ": write a name such as app.example.org, or leave it out for the backend's own"
	}
	return fmt.Sprintf(": write %q", addr.Host)
}

func (a *adviser) certificate(cert *state.Certificate, c *call) {
	leaf, err := tlsstore.Leaf([]byte(cert.CertificateSpec.Certificate))
	if err != nil {
		return
	}
	switch now := c.now(); {
	case leaf.NotAfter.Before(now):
		a.add("certificate %q has expired, on %s", cert.ID, leaf.NotAfter.UTC().Format("2006-01-02"))
	case leaf.NotBefore.After(now):
		a.add("certificate %q is not valid before %s", cert.ID, leaf.NotBefore.UTC().Format("2006-01-02 15:04 MST"))
	}
	forClients := len(leaf.ExtKeyUsage) > 0 && !slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageServerAuth) && !slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageAny)
	if len(tlsstore.Names(leaf, cert.Hosts)) == 0 && cert.ID != tlsstore.DefaultID && !forClients {
		a.add("certificate %q names no host, so that no client is shown it: give it hosts, or the id %q", cert.ID, tlsstore.DefaultID)
	}
}
