package change

import (
	"fmt"

	"github.com/lbnode/lbnode/change/naming"
	"github.com/lbnode/lbnode/state"
)

// StrayBackend returns a backend in the default pool that was probably meant for the given empty pool, but was added
// without --pool. The result is the backend's ID, or its address if the ID is generated. It is "" if there is no such
// backend.
func StrayBackend(v *state.View, pool string) string {
	p, ok := v.Pool(pool)
	if !ok || unusableReason(v, pool) != noBackends {
		return ""
	}
	for b := range v.PoolBackends(state.DefaultPool) {
		switch {
		case looksLikeBBB(b) != p.IsBBB():
		case state.IsGeneratedID(b.ID) && len(v.FindBackends(b.Address)) == 1:
			return b.Address
		default:
			return b.ID
		}
	}
	return ""
}

// StrayBackendHint suggests moving a backend from the default pool to an empty pool. It returns "" if [StrayBackend]
// finds no backend.
func StrayBackendHint(v *state.View, pool string, names naming.Names) string {
	name := StrayBackend(v, pool)
	if name == "" {
		return ""
	}
	return fmt.Sprintf("backend %q is in pool %q; to move it, run `lbctl set backend %s --pool %s`", name, state.DefaultPool, name, names.PoolArg(pool))
}
