package site

import (
	"encoding/json"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// Ineffective returns the settings of the file's sites that would silently do nothing. It is for a validation, because a
// cluster warns about the objects that a change gives such settings.
func (f *File) Ineffective() (out strictjson.Errors) {
	for _, e := range f.entries {
		out = append(out, e.ineffective()...)
	}
	return out
}

func (p *Plan) ineffective() (out strictjson.Errors) {
	check := func(k state.Kind, fields value, pointer string) {
		spec := state.NewSpec(k)
		_ = json.Unmarshal(fields.JSON(), spec) // validation reports the invalid fields
		for _, found := range change.Ineffective(spec) {
			out = append(out, strictjson.Error{Pointer: pointer + found.Pointer, Message: found.Message})
		}
	}
	check(state.KindFrontend, p.entry.Frontend.Only(keys().guards...), p.entry.pointer)
	for _, path := range p.entry.Paths {
		check(state.KindRoute, path.Route, path.pointer)
		if path.Pool.Has("health") {
			check(state.KindPool, path.Pool.Only("health"), path.pointer)
		}
	}
	if p.lacksClientCA() {
		out = append(out, strictjson.Error{Pointer: p.entry.pointer + "/client_auth/ca", Message: change.MissingClientCA})
	}
	return out
}

// lacksClientCA reports whether the site seems to require client certificates, but admits every client.
func (p *Plan) lacksClientCA() bool {
	auth, ok := jsontree.As[api.ClientAuthInput](p.entry.Frontend.Get("client_auth"))
	isRequired := auth.Mode == "" || auth.Mode == string(state.CertificateRequired) // validation rejects the other modes
	return ok && isRequired && strings.TrimSpace(auth.CA) == ""
}

// adviseClientCA warns about a missing CA even if the file changes nothing, because the stored site has no trace of it.
// It rejects a file that would remove the site's CA, and so admit all clients.
func (p *Plan) adviseClientCA() {
	if !p.lacksClientCA() {
		return
	}
	if stored, ok := p.View.Frontend(p.ID); ok && stored.ClientAuth.CA != "" {
		p.bad(p.entry.pointer+"/client_auth/ca", "%s", change.MissingClientCA)
		return
	}
	p.warn("frontend %q: client_auth.ca %s", p.entry.Hosts[0], change.MissingClientCA)
	p.keepClosed()
}

// keepClosed makes a site without its CA deny all clients, unless it already serves them. Rejecting the file would stop its
// other sites too, and version 0.4.0 accepts it.
func (p *Plan) keepClosed() {
	closed := state.Access{Deny: []string{"0.0.0.0/0", "::/0"}}
	isServing := p.Frontend != nil && len(without(closed.Deny, p.Frontend.Access.Deny)) > 0
	if isServing || p.opt.Offline {
		return
	}
	if access := p.entry.Frontend.Get("access"); access.IsObject() || !access.Given() { // validation rejects anything else
		p.entry.Frontend = p.entry.Frontend.With("access", jsontree.Of(closed))
	}
	for _, path := range p.entry.Paths {
		if path.Route.Get("access").IsObject() { // it replaces the site's list
			path.Route = path.Route.With("access", jsontree.Of(closed))
		}
	}
	p.warn("%s denies all clients until its file has client_auth.ca, or no client_auth", p.entry.Hosts[0])
}
