package httpapi

import (
	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/state"
)

func issuers() resource {
	return resource{
		Resource: document.ResourceOf(state.KindIssuer), read: viewer(), write: operator(),
		object:   func(_ *converter, o state.Object) any { return issuerResponse(o.(*state.Issuer)) },
		fromSpec: func(s state.Spec) any { return issuerResponse(&state.Issuer{IssuerSpec: *s.(*state.IssuerSpec)}) },

		endpoints: issuerEndpoints,
	}
}

func issuerResponse(i *state.Issuer) api.Issuer {
	return api.Issuer{
		ID: i.ID, Directory: i.Directory, Email: i.Email, CA: i.CA, Profile: i.Profile, Challenge: string(i.Challenge),
		EAB: api.IssuerEAB{KeyID: i.EAB.KeyID},
		DNS: api.IssuerDNS{
			Server: i.DNS.Server, Key: i.DNS.Key, Algorithm: i.DNS.Algorithm, Webhook: hideUserinfo(i.DNS.Webhook),
			Zone: i.DNS.Zone, Provider: i.DNS.Provider, Resolver: i.DNS.Resolver, Wait: i.DNS.Wait.String(),
		},
		Hosts:       i.Hosts,
		CreateIndex: i.CreateIndex, ModifyIndex: i.ModifyIndex,
	}
}
