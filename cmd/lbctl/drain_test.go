package main

import (
	"fmt"
	"testing"
)

func TestRollback_warnsOfPassedDeadline(t *testing.T) {
	t.Parallel()
	const warning = "closed immediately"
	w := newWorld(t)
	w.stdin = `backends: [{id: a, address: "h:1", admin_state: stopped, drain: {deadline: "2020-01-01T00:00:00Z", on_deadline: close}}]`
	w.follow([]siteStep{
		{"apply -f -", 0, texts("!" + warning)},
		{"enable backend a", 0, texts("!" + warning)},
	})
	w.follow([]siteStep{{fmt.Sprint("rollback --fail-on-warning ", w.store.View().Index), 0, texts(warning, `"a"`)}})
}
