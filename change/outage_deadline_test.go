package change_test

import (
	"fmt"
	"testing"

	"github.com/lbnode/lbnode/api"
)

func TestOutages_passedDeadline(t *testing.T) {
	t.Parallel()
	const (
		ready  = `"admin_state":"ready"`
		passed = `"admin_state":"stopped","drain":{"deadline":"2020-01-01T00:00:00Z","on_deadline":"close"}`
	)
	document := func(fields string) string {
		return fmt.Sprintf(`{"backends":[{"id":"a","address":"h:1","pool":"web",%s},{"id":"b","address":"h:2","pool":"web"}]}`, fields)
	}
	for _, tt := range []struct {
		name, before, after string
		warns               bool
	}{
		{"serving backend", ready, passed, true},
		{"draining backend", `"admin_state":"stopped"`, passed, true},
		{"closed before", passed, passed + `,"weight":2`, false},
		{"requests are kept", ready, `"admin_state":"stopped","drain":{"deadline":"2020-01-01T00:00:00Z"}`, false},
		{"later deadline", ready, `"admin_state":"stopped","drain":{"deadline":"2120-01-01T00:00:00Z","on_deadline":"close"}`, false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			c := newCluster(t, document(tt.before))
			c.FailOn = api.FailOnWarning
			got := c.Apply(document(tt.after)).OK()
			if got.Warns(`their drain deadline has passed: "a";`) != tt.warns {
				t.Errorf("the warnings are %q, want one about the deadline: %t", got.Warnings, tt.warns)
			}
		})
	}
}
