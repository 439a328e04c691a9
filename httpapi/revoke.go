package httpapi

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"
)

// revocationCheck is how often a waiting request is checked. Expiry and a changed token file cause no new view, so
// polling is the one way that covers every cause.
const revocationCheck = time.Second

// revoked returns an error if a request no longer has the access that it started with. Unlike authenticate, it neither
// counts nor logs a failure.
func (s *Server) revoked(r *http.Request, was principal) error {
	if was.role == "" { // the endpoint needs no token
		return nil
	}
	v, bootstrap := s.cfg.Store.View(), s.cfg.Access.Bootstrap()
	noToken := hasNoToken(v, bootstrap)
	if _, ok, err := s.local(r, noToken); ok || err != nil {
		return err
	}
	header := r.Header.Values("Authorization")
	if len(header) == 0 {
		return s.needsToken(r, noToken)
	}
	is, why := s.bearer(v, bootstrap, header)
	switch {
	case why.text != "":
		return invalidToken(why)
	case !is.has(was.role) || !slices.Equal(is.pools, was.pools):
		return forbidden(fmt.Sprintf("the role or the pools of %s changed during the request; send it again", is.actor))
	}
	return nil
}

// untilRevoked returns the context of a request, which also ends when the request loses its access. The caller must
// call stop.
func (s *Server) untilRevoked(r *http.Request, who principal) (ctx context.Context, stop func()) {
	ctx, cancel := context.WithCancel(r.Context())
	done := make(chan struct{})
	poll := time.AfterFunc(revocationCheck, func() { // most requests end before they need a goroutine
		defer close(done)
		defer cancel()
		tick := time.NewTicker(revocationCheck)
		defer tick.Stop()
		for ctx.Err() == nil && s.revoked(r, who) == nil {
			select {
			case <-tick.C:
			case <-ctx.Done():
			}
		}
	})
	return ctx, func() {
		cancel()
		if !poll.Stop() {
			<-done
		}
	}
}

// revocationText describes an error from revoked, for a response that cannot be an error any more.
func revocationText(err error) string {
	return "access was revoked: " + problemOf(err, false).Detail
}
