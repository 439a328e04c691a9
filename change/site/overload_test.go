package site_test

import (
	"testing"

	"github.com/lbnode/lbnode/change/changetest"
	"github.com/lbnode/lbnode/state"
)

// A new site has the cookie check, and a file without the key leaves the setting as it is.
func TestOverloadProtection_default(t *testing.T) {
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
	check("site-shop.test", state.OverloadProtectionCookie)
	check("site-blog.test", state.OverloadProtectionCookie)

	c.Apply(`{"sites":{"blog.test":{"backends":"10.0.0.1:80","overload_protection":true}}}`).OK()
	c.Apply(file).WantChanges()
	check("site-blog.test", state.OverloadProtectionOn)

	c.Apply(`{"sites":{"blog.test":{"backends":"10.0.0.1:80","overload_protection":null}}}`).OK()
	c.Apply(file).WantChanges()
	c.Apply(`{"sites":{"blog.test":{"backends":"10.0.0.1:80","paths":{"/a":"10.0.0.2:80"}}}}`).OK()
	check("site-blog.test", "")
	check("site-blog.test_a", "")

	c.Apply(`{"sites":{"off.test":{"backends":"10.0.0.1:80","overload_protection":false,"paths":{"/a":"10.0.0.2:80"}}}}`).OK()
	check("site-off.test_a", "")
}
