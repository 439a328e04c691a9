package change_test

import (
	"testing"

	"github.com/lbnode/lbnode/change/changetest"
	"github.com/lbnode/lbnode/state"
)

func TestWarnings_endedMaintenance(t *testing.T) {
	t.Parallel()
	const text = "is not in maintenance mode"
	c := changetest.New(t)
	if !c.Put(state.KindFrontend, "f", `{"hosts":["a.test"],"maintenance":{"on":true,"until":"2001-01-01T00:00:00Z"}}`).OK().Warns(text) {
		t.Error("an end in the past gets no warning")
	}
	if c.Patch(state.KindFrontend, "f", `{"hosts":["b.test"]}`).OK().Warns(text) {
		t.Error("an unrelated change gets a warning about the maintenance that has ended")
	}
}
