package httpapi

import (
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/state"
)

func frontends() resource {
	return resource{
		Resource: document.ResourceOf(state.KindFrontend), read: viewer(), write: operator(),
		object: func(c *converter, o state.Object) any { return frontendResponse(o.(*state.Frontend), c.s.cfg.Now()) },
		fromSpec: func(s state.Spec) any {
			return frontendResponse(&state.Frontend{FrontendSpec: *s.(*state.FrontendSpec)}, time.Time{})
		},
	}
}

var copyFrontend = responseFrom[api.Frontend, state.FrontendSpec]()

func frontendResponse(f *state.Frontend, now time.Time) api.Frontend {
	out := copyFrontend(&f.FrontendSpec)
	out.SecretSet = f.Secret != ""
	out.BBBSecrets = len(f.BBB.Secrets)
	if p := f.BBB.DefaultPresentation; p != nil {
		out.BBB.DefaultPresentation.URL = hideUserinfo(p.URL)
	}
	if f.ClientAuth.CA != "" && f.ClientAuth.Mode == "" {
		out.ClientAuth.Mode = string(state.CertificateRequired)
	}
	fillAuthDefaults(&out.Auth, f.Auth)
	out.Maintenance = maintenanceResponse(f.Maintenance, now)
	out.Actions = actionsResponse(f.Actions(), f.Maintenance, now)
	out.Owner = f.OwnedBy()
	out.CreateIndex = f.CreateIndex
	out.ModifyIndex = f.ModifyIndex
	return out
}
