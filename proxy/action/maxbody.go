package action

import (
	"net/http"
	"strconv"

	"github.com/lbnode/lbnode/proxy/reply"
	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/stats"
)

// BodyLimit is the action that rejects a request whose Content-Length exceeds the route's max_body. The engine enforces
// the same limit on bodies of unknown length while it forwards them.
type BodyLimit struct {
	Max      uint64
	TooLarge *reply.Refusal
}

func compileBodyLimit(r *state.RouteSpec, _ Action, _ *Env) Action {
	if r.MaxBody <= 0 {
		return nil
	}
	return &BodyLimit{uint64(r.MaxBody), reply.New(http.StatusRequestEntityTooLarge, "body_too_large", "the request body is larger than "+r.MaxBody.String(), stats.TooLarge)}
}

// Do implements [Action].
func (l *BodyLimit) Do(q *Request) *reply.Refusal {
	for _, v := range q.Parts.Values("Content-Length") {
		if n, err := strconv.ParseUint(v, 10, 64); err == nil && n > l.Max {
			return l.TooLarge
		}
	}
	return nil
}
