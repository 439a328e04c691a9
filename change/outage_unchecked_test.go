package change_test

import (
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

func TestOutages_beforeFirstCheck(t *testing.T) {
	t.Parallel()
	const serving = `{
		"backends":[{"id":"a","address":"h:1","pool":"web"},{"id":"d","address":"h:2","pool":"db"},
			{"id":"idle","address":"h:3","pool":"idle"},{"id":"young","address":"h:4","pool":"young"}],
		"routes":[{"id":"shop","backend_pool":"web","match":{"host":"shop.test"}},{"id":"young","backend_pool":"young","match":{"host":"young.test"}}],
		"streams":[{"id":"db","port":5432,"backend_pool":"db"}]}`
	add := func(pool string) string { return `put backend new {"address":"h:9","pool":"` + pool + `"}` }
	for _, tt := range []struct{ name, ops, pool string }{
		{"backends of a route", add("web") + `; delete backend a`, "web"},
		{"backends of a stream", add("db") + `; delete backend d`, "db"},
		{"drain", add("web") + `; patch backend a {"admin_state":"stopped"}`, "web"},
		{"address", `patch backend a {"address":"h:9"}`, "web"},
		{"pool of a route", add("green") + `; patch route shop {"backend_pool":"green"}`, "green"},
		{"pool of a stream", add("green") + `; patch stream db {"backend_pool":"green"}`, "green"},
		{"additional backend", add("web") + `; patch backend a {"weight":2}`, ""},
		{"initial up", add("web") + `; delete backend a; patch pool web {"initial":"up"}`, ""},
		{"fallback", add("web") + `; delete backend a; patch pool web {"fallback":"idle"}`, ""},
		{"checked pool", `patch route shop {"backend_pool":"idle"}`, ""},
		{"other check", `patch pool web {"health":{"path":"/ready"}}`, ""},
		{"unused pool", add("idle") + `; delete backend idle`, ""},
		{"pool that has not served yet", add("young") + `; delete backend young`, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := newCluster(t, serving)
			for _, id := range []string{"a", "d", "idle"} {
				c.SetVerdict(id, state.VerdictUp)
			}
			c.FailOn = api.FailOnWarning
			c.RequestID = "once"
			for _, attempt := range []string{"first attempt", "retry"} {
				got := c.Txn(txn(tt.ops)).OK()
				if tt.pool == "" && len(got.Warnings) > 0 {
					t.Errorf("the %s has the warnings %q, want none", attempt, got.Warnings)
				}
				if tt.pool != "" && !got.Warns(`pool "`+tt.pool+`" serves no clients until`) {
					t.Errorf("the %s has the warnings %q, want one about pool %s", attempt, got.Warnings, tt.pool)
				}
				c.FailOn = ""
			}
		})
	}
}
