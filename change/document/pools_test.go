package document_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/change/changetest"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/state"
)

func TestPlan_hostsAsPools(t *testing.T) {
	t.Parallel()
	const sites = `"sites":{"a.test":{"backends":"h:1","paths":{"/api":"h:2","/admin":{"retries":1}}},"b.test":{"backend_pool":"a.test/api"}}`
	const lists = `"backends":[{"id":"extra","address":"h:9","pool":"a.test/api"}],
		"pools":[{"id":"spare","fallback":"a.test"}],
		"frontends":[{"id":"f","hosts":["f.test"],"auth":{"forward":{"pool":"a.test/api"}}}],
		"streams":[{"id":"s","port":15432,"backend_pool":"a.test"}],
		"routes":[{"id":"r","match":{"host":"f.test"},"split":[{"pool":"a.test/admin","weight":1},{"pool":"b.test","weight":1}],"mirror":{"pool":"spare"}}]`
	for _, docs := range [][]string{{sites + "," + lists}, {sites, lists}} {
		c := changetest.New(t)
		for _, doc := range docs {
			if found, err := document.Check([]byte("{" + doc + "}")); err != nil || len(found.Errors) > 0 {
				t.Errorf("Check(%s) = %v, %v", doc, found, err)
			}
			c.Apply("{" + doc + "}").OK()
			c.Apply("{" + doc + "}").WantChanges()
		}
		var pools []string
		for p := range c.View().All(state.KindPool) {
			pools = append(pools, p.ObjectID())
		}
		if want := []string{"site-a.test", "site-a.test_api", "spare"}; !slices.Equal(pools, want) {
			t.Errorf("pools = %v, want %v", pools, want)
		}
		if r, _ := c.View().Route("r"); !slices.Equal(r.Destinations(), []string{"site-a.test", "site-a.test_api"}) {
			t.Errorf("the route sends requests to %v", r.Destinations())
		}
		c.Apply(`{"routes":[{"id":"x","backend_pool":"c.test/api"}]}`).WantInvalid("/routes/0/backend_pool", "there is no site c.test")
	}
}

func TestCheck_invalidRedirectNeedsNoPool(t *testing.T) {
	t.Parallel()
	found, err := document.Check([]byte(`{"sites":{"a.test":{"paths":{"/old":{"redirect":{"host":"b.test"}}}}}}`))
	errs := found.Errors
	if err != nil || len(errs) != 1 || !strings.HasSuffix(errs[0].Pointer, "/redirect/status") {
		t.Errorf("Check = %v, %v; want only the missing status", errs, err)
	}
}
