package change

import (
	"context"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/entry/tlsstore"
	"github.com/lbnode/lbnode/state"
)

// The rules by which state.Apply accepts a configuration are part of the log format and cannot be made stricter.
// Settings that it accepts but that cannot work are therefore reported as warnings in the response.

// maxWarnings limits the warnings per response, because they are sent as headers.
const maxWarnings = 10

// Warnings collects the warnings for one response, without duplicates.
type Warnings struct {
	texts []string
	first int // the number of high-priority warnings at the start of texts
	known map[string]bool
	notes int // the number of warnings in known that Change.FailOn ignores
	views []*state.View
}

// Views returns the views after and before the change that the warnings are about, or nil if there was none.
func (w *Warnings) Views() []*state.View { return w.views }

func (w *Warnings) add(format string, args ...any) {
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

// addFirst adds a high-priority warning, which ordinary warnings cannot displace.
func (w *Warnings) addFirst(text string) {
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

// Add adds a warning.
func (w *Warnings) Add(text string) { w.add("%s", text) }

// AddFirst adds a high-priority warning, which ordinary warnings cannot displace.
func (w *Warnings) AddFirst(text string) { w.addFirst(text) }

// Texts returns the warnings, followed by a count of those that did not fit.
func (w *Warnings) Texts() []string {
	if more := len(w.known) - len(w.texts); more > 0 {
		return append(slices.Clip(w.texts), fmt.Sprintf("there are %d more warnings", more))
	}
	return w.texts
}

// Ref identifies an object.
type Ref struct {
	Kind state.Kind
	ID   string
}

// RefsOf returns the objects that ops write.
func RefsOf(ops []state.Op) []Ref {
	out := make([]Ref, len(ops))
	for i, op := range ops {
		out[i] = Ref{op.Kind, op.ID}
	}
	return out
}

// advise runs the rules that warn. before and after are the states before and after the change.
func (c *Change) advise(ctx context.Context, before, after *state.View) {
	a := adviser{Warnings: c.Warnings, change: c, ctx: ctx, refs: c.Refs, before: before, after: after, now: c.Command.At, usable: map[string]bool{}, lost: map[string]bool{}, webDAV: map[string]bool{}, members: sync.OnceValue(c.Members), listeners: c.Listeners}
	if a.refs == nil {
		a.refs = RefsOf(c.Command.Ops)
	}
	a.isolate()
	a.wholeBefore = a.before
	a.wholeAfter = a.after
	if c.Visible != nil {
		a.before = c.Visible(a.before)
		after = c.Visible(after)
		a.after = after
	}
	a.names = naming.Names{after, a.before}
	if c.Warnings != nil { // a source gets none
		c.Warnings.views = a.names
	}
	if confirm := c.Command.Confirm; c.Command.Type == state.TypeRestore || confirm != nil && confirm.Revert {
		a.refs = changedRefs(a.before, after)
	}
	a.refs = withFollowers(a.refs, a.before, after)
	for _, r := range rules() {
		if r.warns&c.Writer != 0 {
			r.warn(&a)
		}
	}
	for _, text := range a.pendingNotes {
		c.addNote(text)
	}
	c.advised = true
}

// addNote adds a high-priority warning that FailOn ignores.
func (c *Change) addNote(text string) {
	w := c.Warnings
	switch {
	case w.known[text]:
		return
	case c.fails(): // the note must not displace the reason
		w.Add(text)
	default:
		w.addFirst(text)
	}
	w.notes++
}

// fails reports whether the change has a warning that FailOn rejects.
func (c *Change) fails() bool {
	if c.FailOn == api.FailOnWarning {
		return len(c.Warnings.known) > c.Warnings.notes
	}
	return c.FailOn == api.FailOnOutage && c.outage
}

// isolate makes the change the only difference between the two views. Once the change is committed, the view before it
// may lag behind the leader or, for a retry, already contain the change. It is then rebuilt from the history.
func (a *adviser) isolate() {
	ch, ok := Committed(a.after, a.change.Command.RequestID)
	if !ok || ch.Truncated || onlyChange(a.before, a.after, ch) {
		return
	}
	a.before = a.after.Without(ch)
	a.committedAt = ch.Index
	listed := map[Ref]bool{}
	for _, r := range a.refs {
		listed[r] = true
	}
	a.refs = slices.Clip(a.refs)
	for _, o := range ch.Objects { // the plan of a retry has no operations
		if r := (Ref{o.Kind, o.ID}); !listed[r] {
			a.refs = append(a.refs, r)
		}
	}
}

// changedRefs returns the objects that differ between two views.
func changedRefs(before, after *state.View) (out []Ref) {
	for _, k := range state.Kinds() {
		for _, id := range after.Changed(before, k) {
			out = append(out, Ref{k, id})
		}
	}
	return out
}

// adviseObjects warns about settings of the changed objects that cannot work.
func (a *adviser) adviseObjects() {
	before, after := a.before, a.after
	for _, r := range a.refs {
		if a.change.Writer == Object && a.change.Command.Ops[0].Verb == state.VerbPut {
			a.checkDroppedFields(r)
		}
		a.checkSources(after.Get(r.Kind, r.ID))
		a.checkURLPorts(after.Get(r.Kind, r.ID))
		switch o := after.Get(r.Kind, r.ID).(type) {
		case *state.Route:
			a.route(o)
			a.maintenance(o, o.Maintenance)
		case *state.Frontend:
			a.checkLostRedirect(o)
			a.weakHashes(o, &o.Auth)
			a.looseJWT(o, o.Auth.JWT)
			a.checkJWKSCA(o, o.Auth.JWT)
			a.checkFrontendSignInLoop(o)
			a.checkFrontendAuthPool(o)
			a.maintenance(o, o.Maintenance)
		case *state.Settings:
			a.maintenance(o, o.Maintenance)
		case *state.Backend:
			a.backend(o)
		case *state.Listener:
			a.checkRebinding(o)
		case *state.Stream:
			a.stream(o)
		case *state.Pool:
			a.pool(o)
		case *state.Certificate:
			a.certificate(o)
			a.checkShortWildcards(o)
			a.adviseTLSListener(after, o)
		case *state.Rollout:
			a.checkLostLimit(o)
			a.checkDeployToUnusedPool(o)
		case *state.Network:
			a.network(o)
		case *state.VIP:
			a.adviseVIP(o)
		}
		if r.Kind == state.KindSource {
			a.checkRevokedTokens(r.ID)
		}
		if b, ok := before.Get(r.Kind, r.ID).(*state.Backend); ok {
			a.checkEmptiedPool(b.Pool)
			a.checkRediscovered(b)
		}
	}
}

type adviser struct {
	*Warnings
	change         *Change
	ctx            context.Context // an adviser lasts for one call of advise
	refs           []Ref           // the objects to warn about
	before, after  *state.View
	names          naming.Names // from after and before, so it reveals nothing that the writer cannot see
	wholeBefore    *state.View  // like before, but with the history and the objects that the writer cannot see
	wholeAfter     *state.View
	committedAt    uint64 // the index of the change if before was rebuilt from the history, and otherwise 0
	now            time.Time
	usable         map[string]bool // cache for isUsable, by pool ID
	webDAV         map[string]bool // caches servesWebDAV
	lost           map[string]bool // the pools that lose their last working backend
	pendingNotes   []string        // for Change.addNote, once all other warnings are known
	namedPaths     map[namedPath]bool
	members        func() []Member
	served         map[string]*api.Served // caches Change.Served for proxyAt, by node ID
	listeners      func() []netip.AddrPort
	lookupDeadline time.Time                       // the deadline for all DNS lookups
	authPairs      map[string]*authPair            // cache for authPairOf, by pool ID
	portStreams    map[streamPorts][]*state.Stream // cache for streamsOn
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
		hint := StrayBackendHint(a.after, id, a.names)
		if hint != "" {
			hint = "; " + hint
		}
		a.add("route %q sends requests to pool %q, which has %s, so they get 503%s", a.names.Route(r.ID), a.names.Pool(id), unusableReason(a.after, id), hint)
	}
	if pool := r.Auth.Forward; pool != nil && !a.isUsable(pool.Pool) {
		a.add("route %q uses pool %q for forward authentication, but that pool has %s, so requests get 503", a.names.Route(r.ID), a.names.Pool(pool.Pool), unusableReason(a.after, pool.Pool))
	}
	a.looseJWT(r, r.Auth.JWT)
	a.checkJWKSCA(r, r.Auth.JWT)
	a.checkSignInLoop(r)
	a.checkOpenRewrite(r)
	a.checkWebDAV(r)
	a.checkEncodedSlash(r)
	a.checkPreflightMatch(r)
	a.checkWideOrigins(r)
	a.checkUnusedByRespond(r)
	a.weakHashes(r, &r.Auth)
	a.checkEmptyAllowList(r)
	a.checkSpoofableIdentity(r)
	a.checkDuplicateMatch(r)
	a.checkScheme(r)
	a.checkUnbound(r)
	a.checkLostConditions(r)
	a.checkAddedHosts(r)
	a.checkCompressTypes(r)
	for method := range strings.SplitSeq(r.Match.Method, ",") {
		switch {
		case method == "ANY" || method == "ALL" || method == "*":
			a.add("route %q matches only requests whose method is literally %q; omit the method to match any method", a.names.Route(r.ID), method)
		case strings.ContainsAny(method, "|+"):
			a.add("route %q matches only requests whose method is literally %q; separate methods with commas, such as GET,POST", a.names.Route(r.ID), method)
		}
	}
	if hint := literalPath(r.Match); hint != "" {
		a.add("route %q matches only paths with a literal %s", a.names.Route(r.ID), hint)
	}
}

func looksLikeBBB(b *state.Backend) bool { return strings.Contains(b.Address, "/bigbluebutton") }

// literalPath returns a hint if a route's path looks like a pattern but is matched literally. Otherwise it returns "".
func literalPath(m state.Match) string {
	if m.PathType == state.PathRegex {
		return ""
	}
	if prefix, ok := strings.CutSuffix(m.Path, "/*"); ok && m.PathType == state.PathPrefix && !strings.Contains(prefix, "*") {
		if prefix == "" {
			prefix = "/"
		}
		return fmt.Sprintf("\"*\": remove it, because the prefix %s already matches everything below it", prefix)
	}
	const regex = "set path_type to regex to use a pattern"
	for segment := range strings.SplitSeq(m.Path, "/") {
		if strings.ContainsAny(segment, "*{|") || len(segment) > 1 && segment[0] == ':' {
			return fmt.Sprintf("%q: %s", segment, regex)
		}
		if text, err := url.PathUnescape(segment); err == nil && text != segment {
			return fmt.Sprintf("%q: paths are decoded before matching, so write %q", segment, text)
		}
	}
	return ""
}

// quoteBackend returns a backend's quoted ID for a warning, followed by its address if the ID is generated.
func (a *adviser) quoteBackend(b *state.Backend) string {
	return fmt.Sprintf("%q%s", a.names.Backend(b.ID), strings.TrimPrefix(state.BackendLabel(b.ID, b.Address), b.ID))
}

func (a *adviser) backend(b *state.Backend) {
	if p, ok := a.after.Pool(b.Pool); b.AdminState != state.AdminStopped && b.AdminState != state.AdminDecommissioned && looksLikeBBB(b) && (!ok || !p.IsBBB()) {
		a.add("backend %s looks like a BigBlueButton server, but pool %q is not of type bbb, so it gets no meetings; run `lbctl add pool bbb --type bbb`, then `lbctl set backend %s --pool bbb --secret SECRET`", a.quoteBackend(b), a.names.Pool(b.Pool), b.ID)
	}
	addr, err := state.ParseAddress(b.Address)
	if err != nil {
		return
	}
	if state.LooksLikeUnixSocket(b.Address) {
		a.add("backend %s: lbnode does not support unix sockets and resolves \"unix\" as a host name; make the backend listen on a TCP port", a.quoteBackend(b))
	}
	if _, err := netip.ParseAddr(addr.Host); err != nil && strings.Trim(addr.Host, "0123456789.") == "" {
		a.add("backend %s: %s is not a valid IP address and is resolved as a host name", a.quoteBackend(b), addr.Host)
	}
	if pool, ok := a.after.Pool(b.Pool); ok && b.Backup && pool.IsBBB() {
		a.add("backend %s: backup has no effect on BigBlueButton servers, which get meetings according to their load; set weight to 0 to stop new meetings", a.quoteBackend(b))
	}
	if old, ok := a.before.Backend(b.ID); ok && old != b && old.Address == b.Address && old.Pool == b.Pool {
		return // the address and pool are unchanged, so do not delay the write with a DNS lookup
	}
	a.checkStreamLoops(b)
	if node := a.proxyAt(addr); node != "" {
		a.add("backend %s is the proxy address of node %s, so requests loop and fail with 508", a.quoteBackend(b), node)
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

// usable reports whether the configuration allows any backend in a pool to receive requests, regardless of health.
func usable(v *state.View, pool string) bool {
	for b := range v.PoolBackends(pool) {
		if state.IneligibilityOf(b, nil, false).Wanted() {
			return true
		}
	}
	return false
}

const noBackends = "no backends"

// unusableReason describes why a pool cannot receive requests. The result completes the sentence "the pool has ...".
func unusableReason(v *state.View, pool string) string {
	for range v.PoolBackends(pool) {
		return "no ready backend with a weight above 0"
	}
	if p, ok := v.Pool(pool); ok && p.Discover.On() {
		return "no backends until DNS discovery finds some"
	}
	return noBackends
}

// checkRediscovered warns if a deleted backend is still in DNS, because discovery will add it again.
func (a *adviser) checkRediscovered(b *state.Backend) {
	now, still := a.after.Backend(b.ID)
	if b.Owner == nil && a.after.Managed(b, nil) && b.Source.Missing.IsZero() && b.AdminState != state.AdminDecommissioned && (!still || now.AdminState == state.AdminDecommissioned) {
		a.add("backend %s will be added again because it is still in the DNS records of %s; disable it instead to stop its traffic", a.quoteBackend(b), b.Source.Name)
	}
}

func (a *adviser) pool(p *state.Pool) {
	if p.Discover.HTTPS && p.TLS.ServerName == "" && !p.TLS.SkipVerify && !p.TLS.SNIFromHost {
		a.add("pool %q connects to discovered backends by IP address, which certificates rarely include; set tls.server_name to the name in their certificates", a.names.Pool(p.ID))
	}
	if name := p.TLS.ServerName; strings.ContainsAny(name, "/{} ") || strings.Count(name, ":") == 1 {
		a.add("pool %q: tls.server_name %q is not a valid host name%s", a.names.Pool(p.ID), name, serverNameHint(name))
	}
	if strings.Contains(p.Health.Path, " ") {
		a.add("pool %q: health.path contains a space; write %q", a.names.Pool(p.ID), strings.ReplaceAll(p.Health.Path, " ", "%20"))
	}
	if p.Fallback != "" && !a.isUsable(p.Fallback) {
		a.add("pool %q falls back to pool %q, which has %s, so requests would get 503", a.names.Pool(p.ID), a.names.Pool(p.Fallback), unusableReason(a.after, p.Fallback))
	}
	if f, ok := a.after.Pool(p.Fallback); ok && f.IsBBB() {
		a.add("pool %q never falls back to pool %q, because BigBlueButton servers cannot be a fallback", a.names.Pool(p.ID), a.names.Pool(p.Fallback))
	}
	if cert, ok := a.after.Certificate(p.TLS.ClientCertificate); ok && !allowsClientAuth(cert) {
		a.add("pool %q presents certificate %q to its backends, but it is valid only for servers; backends that check the key usage will reject it", a.names.Pool(p.ID), a.names.Certificate(cert.ID))
	}
	found := strings.Count(p.TLS.CA, "-----BEGIN CERTIFICATE-----")
	read := 0
	for b, rest := pem.Decode([]byte(p.TLS.CA)); b != nil; b, rest = pem.Decode(rest) {
		if _, err := x509.ParseCertificate(b.Bytes); err == nil && b.Type == "CERTIFICATE" {
			read++
		}
	}
	if read < found {
		a.add("pool %q: %d of %d certificates in tls.ca cannot be parsed and are ignored", a.names.Pool(p.ID), found-read, found)
	}
}

// allowsClientAuth reports whether a certificate may be used for TLS client authentication. Public CAs no longer issue
// such certificates.
func allowsClientAuth(c *state.Certificate) bool {
	leaf, err := tlsstore.Leaf([]byte(c.CertificateSpec.Certificate))
	return err != nil || len(leaf.ExtKeyUsage) == 0 || slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageClientAuth) || slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageAny)
}

// serverNameHint suggests a valid tls.server_name for a value that looks like a URL or host:port.
func serverNameHint(address string) string {
	if address == "{host}" {
		return "; to send each request's host, set tls.sni_from_host instead"
	}
	if !strings.Contains(address, "://") {
		address = "https://" + address
	}
	addr, err := state.ParseAddress(address)
	if err != nil {
		return "; write a name such as app.example.org, or omit it to use the backend's host name"
	}
	return fmt.Sprintf("; write %q", addr.Host)
}

func (a *adviser) certificate(cert *state.Certificate) {
	// Warn about a lost key_type: older clients drop the field when they read a certificate and write it back.
	if old, ok := a.before.Certificate(cert.ID); ok && old.KeyType == state.KeyRSA && cert.KeyType == "" && len(cert.Issuers) > 0 {
		a.add("certificate %q changes from RSA to ECDSA; if you did not intend that, run `lbctl set certificate %s --key-type rsa`", a.names.Certificate(cert.ID), cert.ID)
	}
	leaf, err := tlsstore.Leaf([]byte(cert.CertificateSpec.Certificate))
	if err != nil {
		return
	}
	switch now := a.now; {
	case leaf.NotAfter.Before(now):
		a.add("certificate %q expired on %s", a.names.Certificate(cert.ID), leaf.NotAfter.UTC().Format("2006-01-02"))
	case leaf.NotBefore.After(now):
		a.add("certificate %q is not valid before %s", a.names.Certificate(cert.ID), leaf.NotBefore.UTC().Format("2006-01-02 15:04 MST"))
	}
	for _, id := range cert.Listeners {
		if _, ok := a.after.Listener(id); !ok {
			a.add("certificate %q is for the listener %q, which does not exist; add the listener, or change the certificate's listeners", a.names.Certificate(cert.ID), id)
		}
	}
	forClients := len(leaf.ExtKeyUsage) > 0 && !slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageServerAuth) && !slices.Contains(leaf.ExtKeyUsage, x509.ExtKeyUsageAny)
	if len(tlsstore.Names(leaf, cert.Hosts)) == 0 && cert.ID != tlsstore.DefaultID && !cert.Fallback && !forClients {
		a.add("certificate %q has no host names, so it is never served; set hosts, or use the id %q", a.names.Certificate(cert.ID), tlsstore.DefaultID)
	}
}

// checkShortWildcards warns about a name such as *.localhost, which curl and browsers do not accept in a certificate.
func (a *adviser) checkShortWildcards(c *state.Certificate) {
	for _, name := range c.Names {
		if domain, ok := strings.CutPrefix(name, "*."); ok && !strings.Contains(domain, ".") {
			a.add("most clients reject a certificate for %s; list the hosts, or use a longer name such as *.app.%s", name, domain)
		}
	}
}

// checkLostLimit warns if a rollout replaces a backend that has a connection limit with one that has none.
func (a *adviser) checkLostLimit(r *state.Rollout) {
	old, next := a.after.Versions(r)
	i := slices.IndexFunc(old, func(b *state.Backend) bool { return b.MaxConnections > 0 })
	if p, ok := a.after.Pool(r.Pool); ok && i >= 0 && p.MaxConnections == 0 && slices.ContainsFunc(next, func(b *state.Backend) bool { return b.MaxConnections == 0 }) {
		a.add("the new backends do not inherit max_connections from backend %q; to limit every backend, run `lbctl set pool %s --max-connections %d`", a.names.Backend(old[i].ID), a.names.PoolArg(r.Pool), old[i].MaxConnections)
	}
}
