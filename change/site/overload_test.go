package site_test

import (
	"testing"

	"github.com/lbnode/lbnode/change/changetest"
	"github.com/lbnode/lbnode/state"
)

// A site has overload protection only on request, and a file without the key leaves the setting as it is.
func TestOverloadProtection_onRequest(t *testing.T) {
	t.Parallel()
	const file = `{"sites":{"blog.test":"10.0.0.1:80"}}`
	c := changetest.New(t)
	check := func(id string, want state.OverloadProtection) {
		t.Helper()
		if p, _ := c.View().Pool(id); p.OverloadProtection != want {
			t.Errorf("pool %s has %q, want %q", id, p.OverloadProtection, want)
		}
	}
	c.Expose(shopSite).OK()
	c.Apply(file).OK()
	check("site-shop.test", "")
	check("site-blog.test", "")

	c.Apply(`{"sites":{"blog.test":{"backends":"10.0.0.1:80","overload_protection":true}}}`).OK()
	c.Apply(file).WantChanges()
	check("site-blog.test", state.OverloadProtectionOn)
}
