package httpapi

import (
	"fmt"
	"net/http"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
)

func notifiers() resource {
	return resource{
		Resource: document.ResourceOf(state.KindNotifier), read: viewer(), write: operator(),
		object: func(_ *converter, o state.Object) any { return notifierResponse(o.(*state.Notifier)) },
		fromSpec: func(s state.Spec) any {
			return notifierResponse(&state.Notifier{NotifierSpec: *s.(*state.NotifierSpec)})
		},
		endpoints: func(res resource) []endpoint {
			return append(res.collection(), endpoint{method: http.MethodPost, path: res.Path + "/{id}/test", handle: testNotifier})
		},
	}
}

func notifierResponse(n *state.Notifier) api.Notifier {
	return api.Notifier{ID: n.ID, To: append([]string{}, n.To...), From: n.From, Level: n.Level, CreateIndex: n.CreateIndex, ModifyIndex: n.ModifyIndex}
}

// notifierURL returns the decrypted URL of a notifier.
func (s *Server) notifierURL(n *state.Notifier) (string, error) {
	keyring, _ := s.cfg.Backups.Box()
	url, err := keyring.Open(seal.NotifierURL(n.ID), n.URL)
	return string(url), err
}

// testNotifier handles POST /notifiers/{id}/test.
func testNotifier(c *call) (response, error) {
	res := resourceOf(state.KindNotifier)
	id, o, err := res.target(c)
	if err != nil {
		return response{}, err
	}
	n, ok := o.(*state.Notifier)
	if !ok {
		return response{}, res.notFound(id)
	}
	if err := c.s.cfg.TestNotifier(c.r.Context(), n); err != nil {
		return response{}, &failure{status: http.StatusConflict, code: api.CodeUnable, detail: fmt.Sprintf("node %s could not send to notifier %s: %v", c.s.cfg.NodeID, id, err)}
	}
	return response{body: notifierResponse(n)}, nil
}
