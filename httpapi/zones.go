package httpapi

import (
	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/entry/dns"
	"github.com/lbnode/lbnode/state"
)

func zones() resource {
	return resource{
		kind: state.KindZone, path: "/zones", read: viewer(), write: operator(), config: true, readOnly: stamps("addresses", "delegation"),
		object: func(c *converter, o state.Object) any {
			z := o.(*state.Zone)
			out := zoneAnswer(z)
			out.Addresses, out.Delegation = c.names().Addresses(z.ID), c.names().Delegation(z.ID)
			return out
		},
		fromSpec: func(s state.Spec) any { return zoneAnswer(&state.Zone{ZoneSpec: *s.(*state.ZoneSpec)}) },
	}
}

func zoneAnswer(z *state.Zone) api.Zone {
	return api.Zone{
		ID: z.ID, TTL: z.TTL.String(), Point: string(z.Point), Answers: z.Answers,
		Update:    api.ZoneUpdate{Server: z.Update.Server, Key: z.Update.Key, Algorithm: z.Update.Algorithm},
		Addresses: []string{}, Delegation: []string{}, CreateIndex: z.CreateIndex, ModifyIndex: z.ModifyIndex,
	}
}

// names is what the name servers of the nodes answer by the converter's view.
func (c *converter) names() *dns.Table {
	if c.dns == nil {
		c.dns = dns.Compile(dns.ClusterOf(c.v))
	}
	return c.dns
}
