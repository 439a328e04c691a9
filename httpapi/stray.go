package httpapi

import (
	"fmt"

	"github.com/lbnode/lbnode/state"
)

// strayBackend returns a backend in the default pool that was probably meant for the given empty pool, but was added
// without --pool. The result is the backend's ID, or its address if the ID is generated. It is "" if there is no such
// backend.
func strayBackend(v *state.View, pool string) string {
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

// strayBackendHint suggests moving a backend from the default pool to an empty pool. It returns "" if [strayBackend]
// finds no backend.
func strayBackendHint(v *state.View, pool string) string {
	name := strayBackend(v, pool)
	if name == "" {
		return ""
	}
	return fmt.Sprintf("backend %q is in pool %q; to move it, run `lbctl set backend %s --pool %s`", name, state.DefaultPool, name, pool)
}
