package site_test

import (
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/changetest"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/state"
)

func TestExpose_reusedPool(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ name, stored, given, want string }{
		{"defaults", `{}`, `{}`, ""},
		{"other settings", `{"algorithm":"ip_hash","tls":{"skip_verify":true}}`, `{}`, "(algorithm, tls)"},
		{"stated again", `{"tls":{"skip_verify":true}}`, `{"tls":{"skip_verify":true}}`, ""},
		{"overwritten", `{"algorithm":"ip_hash"}`, `{"algorithm":"round_robin"}`, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			c := changetest.New(t)
			notes := func() string {
				edit, err := site.ExposeEdit(api.ExposeInput{Hosts: []string{"shop.test"}, Backends: []string{"10.0.0.3:80"}, Pool: []byte(tt.given)})
				if err != nil {
					t.Fatal(err)
				}
				plan, err := edit.Plan(c.View(), site.Options{HealthSite: true, Related: true, CookieCheck: true, Force: true})
				if err != nil {
					t.Fatal(err)
				}
				return strings.Join(plan.Notes, "\n")
			}
			c.Expose(shopSite).OK()
			c.Patch(state.KindPool, "site-shop.test", tt.stored).OK()
			c.Put(state.KindBackend, "mine", `{"address":"10.0.0.9:80","pool":"site-shop.test"}`).OK()
			if got := notes(); got != "" {
				t.Errorf("an update has the note %q", got)
			}
			c.Unexpose("shop.test").OK()
			if got := notes(); (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) {
				t.Errorf("the new site has the note %q, want %q", got, tt.want)
			}
		})
	}
}
