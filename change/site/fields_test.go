package site

import (
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/fieldtest"
)

// A field that a file cannot state is reset by each apply, and drops its site from the short export.
func TestEntry_everyField(t *testing.T) {
	const (
		derived = "it follows from the site's hosts and paths"
		forBBB  = "it is for BigBlueButton, whose tenants are no sites"
	)
	for kind, excuses := range map[state.Kind]fieldtest.Excuses{
		state.KindFrontend: {derived: "id hosts main_host", forBBB: "key secret bbb"},
		state.KindRoute:    {derived: "id match site overrides", "the key sets the pool's field": "algorithm hash"},
		state.KindPool:     {derived: "id", forBBB: "type bbb"},
	} {
		fields := fieldtest.Of(reflect.TypeOf(state.NewSpec(kind)).Elem())
		for i := range fields {
			fields[i].Name, _, _ = strings.Cut(fields[i].Name, ".") // a file passes each value on as a whole
		}
		excused := excuses.For(t, fields)
		stated := FieldsOf(kind, kind == state.KindRoute)
		for _, f := range fields {
			if slices.Contains(stated, f.Name) == (excused[f.Name] != "") {
				t.Errorf("the %s's field %s must be either in Entry or excused", kind, f.Name)
			}
		}
	}
}
