package memory

import (
	"reflect"
	"testing"

	"github.com/lbnode/lbnode/test/fieldtest"
)

// Every field of Load is memory that the clients cannot have, unless it is excused here.
func TestMeasurement_countsEveryLoad(t *testing.T) {
	t.Parallel()
	fields := fieldtest.Of(reflect.TypeFor[Load]())
	excused := fieldtest.Excuses{"it is a count, and its memory is a part of Runtime": "Objects Conns"}.For(t, fields)
	base := Measurement{Limits: Limits{Max: 512 * mib}, Runtime: 100 * mib}
	for _, f := range fields {
		if excused[f.Name] != "" {
			continue
		}
		const size = 100 * mib
		m := base
		reflect.ValueOf(&m.Load).Elem().FieldByName(f.Name).SetInt(size)
		if got := m.Used() - base.Used(); got != size {
			t.Errorf("%d bytes of %s add %d to Used", size, f.Name, got)
		}
		if lost := base.Clients().Spare() - m.Clients().Spare(); lost < size/2 {
			t.Errorf("%d bytes of %s take only %d from the clients", size, f.Name, lost)
		}
	}
}
