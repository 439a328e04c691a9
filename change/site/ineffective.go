package site

import (
	"encoding/json"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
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

func (e *entry) ineffective() (out strictjson.Errors) {
	check := func(k state.Kind, value []byte, pointer string) {
		spec := state.NewSpec(k)
		_ = json.Unmarshal(value, spec) // validation reports the invalid fields
		for _, found := range change.Ineffective(spec) {
			out = append(out, strictjson.Error{Pointer: pointer + found.Pointer, Message: found.Message})
		}
	}
	check(state.KindFrontend, encode(e.given.Guards), e.pointer)
	for _, p := range e.paths {
		check(state.KindRoute, encode(routeObject{Target: p.Target, Guards: p.Guards, Settings: p.Settings}), p.pointer)
		if p.Health.given() {
			check(state.KindPool, encode(PoolSettings{Health: p.Health}), p.pointer)
		}
	}
	if e.lacksClientCA() {
		out = append(out, strictjson.Error{Pointer: e.pointer + "/client_auth/ca", Message: change.MissingClientCA})
	}
	return out
}

// lacksClientCA reports whether the site seems to require client certificates, but admits every client.
func (e *entry) lacksClientCA() bool {
	auth, ok := decode[api.ClientAuthInput](e.given.ClientAuth)
	isRequired := auth.Mode == "" || auth.Mode == string(state.CertificateRequired) // validation rejects the other modes
	return ok && isRequired && strings.TrimSpace(auth.CA) == ""
}

// adviseClientCA warns about a missing CA even if the file changes nothing, because the stored site has no trace of it.
// It rejects a file that would remove the site's CA, and so admit all clients.
func (e *entry) adviseClientCA() {
	if !e.lacksClientCA() {
		return
	}
	if stored, ok := e.View.Frontend(e.ID); ok && stored.ClientAuth.CA != "" {
		e.bad(e.pointer+"/client_auth/ca", "%s", change.MissingClientCA)
		return
	}
	e.warn("frontend %q: client_auth.ca %s", e.ID, change.MissingClientCA)
}
