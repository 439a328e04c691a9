package change

import (
	"fmt"
	"strings"

	"github.com/lbnode/lbnode/state"
)

// advisePassedDeadlines warns if backends get back a drain deadline that has passed and that closes their connections.
// FailOn ignores the warning, because new requests are still served.
func (a *adviser) advisePassedDeadlines() {
	const maxNamed = 5
	var names []string
	for _, id := range a.after.Changed(a.before, state.KindBackend) {
		was, existed := a.before.Backend(id)
		b, exists := a.after.Backend(id)
		if existed && exists && a.isPastDeadline(b) && !a.isPastDeadline(was) {
			names = append(names, a.quoteBackend(b))
		}
	}
	if len(names) == 0 {
		return
	}
	list := strings.Join(names[:min(len(names), maxNamed)], ", ")
	if more := len(names) - maxNamed; more > 0 {
		list += fmt.Sprintf(" and %d more", more)
	}
	a.pendingNotes = append(a.pendingNotes, "the running requests and connections of these backends are closed immediately, because their drain deadline has passed: "+
		list+"; to let them finish, drain the backends before this change")
}

// isPastDeadline reports whether the nodes close a backend's connections as soon as they apply the change.
func (a *adviser) isPastDeadline(b *state.Backend) bool {
	return b.Drain.Closes() && !b.Drain.When().After(a.now)
}
