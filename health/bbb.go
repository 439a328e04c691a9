package health

import (
	"context"
	"time"

	"github.com/lbnode/lbnode/state"
)

// bbbCheck is a health check that passes if a BigBlueButton server responds to a signed API call. The function that
// makes the call is passed in, because the server's secret can change between probes.
type bbbCheck struct {
	id      string
	call    func(ctx context.Context, backendID string) error
	timeout time.Duration
}

// withBBB wraps build, a health check constructor, so that pools with the BigBlueButton check type probe their backends
// by invoking call.
func withBBB(build func(*state.Backend, *state.Pool, string) check, call func(context.Context, string) error) func(*state.Backend, *state.Pool, string) check {
	return func(b *state.Backend, p *state.Pool, version string) check {
		if p.Health.Type != state.CheckBBB || call == nil {
			return build(b, p, version)
		}
		return &bbbCheck{id: b.ID, call: call, timeout: policyOf(p.Health).timeout}
	}
}

func (c *bbbCheck) probe(ctx context.Context) outcome {
	begin := time.Now()
	err := c.call(ctx, c.id)
	o := outcome{ok: err == nil, latency: time.Since(begin)}
	if err != nil {
		o.fail(err, c.timeout)
	}
	return o
}
