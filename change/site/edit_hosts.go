package site

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/state"
)

// KeepsEntrance reports whether the site with frontend f keeps its hosts and the way in which it gets its certificate.
func (e Edit) KeepsEntrance(v *state.View, f *state.Frontend) bool {
	if e.Verb == Expose {
		return e.hasHostsOf(f) && e.Issuer == "" && (e.HTTPS == nil || *e.HTTPS == UsesHTTPS(v, f))
	}
	return !e.changesEntrance(f) && (e.Ref.IsPath() || !e.splitsOff(f))
}

// hasHostsOf reports whether the entry lists exactly the hosts of f.
func (e Entry) hasHostsOf(f *state.Frontend) bool {
	var hosts []string
	for _, host := range e.Hosts {
		hosts = append(hosts, NormalizeHost(host))
	}
	slices.Sort(hosts)
	return slices.Equal(slices.Compact(hosts), f.Hosts)
}

func (e Edit) changesEntrance(f *state.Frontend) bool {
	addsMainHost := e.mainHost != "" && !slices.Contains(f.Hosts, NormalizeHost(e.mainHost))
	namesAliases := len(e.aliases)+len(e.removeAliases) > 0 || e.keys.Get("aliases").Present()
	return addsMainHost || namesAliases || e.HTTPS != nil || e.Issuer != ""
}

// hostsOf returns the hosts of a site, starting with its main host.
func hostsOf(f *state.Frontend) []string {
	main := []string{PrimaryHost(f)}
	return append(main, without(f.Hosts, main)...)
}

// editedHosts returns the hosts of a site after the edit, starting with its main host. f is nil for a new site.
func (e Edit) editedHosts(f *state.Frontend) ([]string, error) {
	hosts := []string{e.Ref.Host}
	switch {
	case e.Verb == Expose:
		return e.Hosts, nil
	case f != nil && e.keys.Get("aliases").Present(): // the key lists all of them
		hosts = []string{PrimaryHost(f)}
	case f != nil:
		hosts = hostsOf(f)
	}
	if e.mainHost != "" {
		main := []string{NormalizeHost(e.mainHost)}
		hosts = append(main, without(hosts, main)...)
	}
	for _, alias := range e.aliases {
		hosts = append(hosts, without([]string{NormalizeHost(alias)}, hosts)...)
	}
	for _, alias := range e.removeAliases {
		alias = NormalizeHost(alias)
		switch slices.Index(hosts, alias) {
		case -1:
			return nil, invalidAt("/remove_aliases", "must be among the site's hosts, %s, got %q", strings.Join(hosts, ", "), alias)
		case 0:
			return nil, invalidAt("/remove_aliases", "cannot remove the main host %s; choose another main host too, or delete the site", alias)
		}
		hosts = without(hosts, []string{alias})
	}
	return hosts, nil
}

// useSite makes the plan apply to the site with frontend f. If f is nil, the site is new, or the one that Expose finds by
// its hosts. It rejects the hosts of all other frontends.
func (p *Plan) useSite(f *state.Frontend, verb Verb) error {
	e := &p.entry
	if err := e.checkEntrance(); err != nil {
		return err
	}
	if p.opt.Related {
		p.View = Adopted(p.View, frontendsOf(p.View, e.Hosts)...)
	}
	for _, host := range e.Hosts {
		other := p.View.FrontendListing(host)
		if other == nil || f != nil && other.ID == f.ID {
			continue
		}
		name := PrimaryHost(other)
		keepsName := slices.ContainsFunc(common(e.Hosts, other.Hosts), func(h string) bool { return IsName(other, h) })
		switch ref := "frontend/" + other.ID; {
		case other.Owner != nil:
			return servedBySource(other, host)
		case !Is(p.View, other):
			return inUse(ref, "%s belongs to frontend %q, which `lbctl expose` did not create; remove the host from that frontend first", host, other.ID)
		case verb != Expose:
			return inUse(ref, "%s belongs to the site %s; remove it there first", host, name)
		case !keepsName && !p.opt.Force:
			return inUse(ref, "%s belongs to the site %s; list %[2]s too, or add --force to remove %[2]s from the site", host, name)
		case f != nil:
			return inUse(ref, "%s and %s are different sites; to merge them, run `lbctl unexpose %[2]s` first", PrimaryHost(f), name)
		}
		f = other
	}
	if f != nil && p.opt.Related {
		p.View = Adopted(p.View, f.ID)
		f, _ = p.View.Frontend(f.ID)
	}
	p.become(f)
	p.https = p.hadHTTPS() || f == nil || e.Issuer != ""
	if e.HTTPS != nil {
		p.https = *e.HTTPS
	}
	if cmp.Or(e.ID, p.ID) != p.ID {
		return invalidAt("/id", "cannot change; the site has the ID %q", p.ID)
	}
	for _, k := range []state.Kind{state.KindFrontend, state.KindRoute} {
		if f == nil && p.View.Get(k, p.ID) != nil {
			return inUse(string(k)+"/"+p.ID, "the site needs the ID %q, but a %s already has it; delete that %[2]s first", p.ID, k)
		}
	}
	return nil
}

// splitsOff reports whether the edit redirects only one host of a site.
func (e Edit) splitsOff(f *state.Frontend) bool {
	redirectsAlias := e.redirects() && slices.Contains(hostsOf(f)[1:], e.Ref.Host)
	return redirectsAlias || e.movesWithinSite(f)
}

// movesWithinSite reports whether the edit redirects its host to another host of the same site.
func (e Edit) movesWithinSite(f *state.Frontend) bool {
	if !e.redirects() {
		return false
	}
	hosts, _ := e.editedHosts(f) // planning reports the error
	to := redirectHost(*e.redirect)
	return to != e.Ref.Host && slices.Contains(hosts, e.Ref.Host) && slices.Contains(hosts, to)
}

// splitOff plans to move one host of a site to a new site that only redirects. The site keeps its ID, paths and backends.
func (e Edit) splitOff(v *state.View, f *state.Frontend, opt Options) (*Plan, error) {
	if !opt.Related {
		return nil, fmt.Errorf("redirecting one host of a site needs version 0.5.0 on all nodes: %w", state.ErrOldMember)
	}
	if root := e.Paths[0]; slices.ContainsFunc([]value{e.Frontend, root.Backends, root.Route, root.Pool}, value.Present) {
		return nil, invalidAt("/redirect", "makes %s a site of its own, so change other settings in a second step", e.Ref.Host)
	}
	stays := e
	stays.redirect = nil
	stays.removeAliases = append(slices.Clip(e.removeAliases), e.Ref.Host)
	if e.mainHost == "" && e.Ref.Host == PrimaryHost(f) {
		stays.mainHost = redirectHost(*e.redirect)
	}
	p, err := stays.planSite(v, f, opt)
	if err != nil {
		return nil, err
	}
	next, res := p.try()
	if res.Refusal != nil {
		return nil, res.Refusal
	}
	leaves := Edit{Verb: Add, Ref: e.Ref, Entry: Entry{HTTPS: new(UsesHTTPS(v, f)), Paths: e.Paths}, redirect: e.redirect}
	if f.HTTPS != (state.HTTPS{}) {
		leaves.Frontend = jsontree.Object().With("https", jsontree.Of(f.HTTPS))
	}
	if c, ok := v.Certificate(f.ID); ok && len(c.Issuers) > 0 { // a lapsed domain must not keep the site's certificate from renewing
		leaves.Issuer = c.Issuers[0]
	}
	old, err := leaves.planSite(next, nil, opt)
	if err != nil {
		return nil, err
	}
	opensPort := func(op Op) bool { return op.Kind == string(state.KindListener) }
	return &Plan{View: p.View, ID: old.ID, Ops: append(p.Ops, slices.DeleteFunc(old.Ops, opensPort)...), Kept: p.Kept}, nil
}
