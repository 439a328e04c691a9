package httpapi

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/entry/tlsstore"
	"github.com/lbnode/lbnode/internal/seal"
	"github.com/lbnode/lbnode/state"
)

// issuerEndpoints returns the standard collection endpoints plus GET /issuers/{id}/root.
func issuerEndpoints(res resource) []endpoint {
	return append(res.collection(), endpoint{method: http.MethodGet, path: res.path + "/{id}/root", params: []string{paramMinIndex}, handle: getRoot})
}

// getRoot handles GET /issuers/{id}/root.
func getRoot(c *call) (response, error) {
	res := resourceOf(state.KindIssuer)
	id, o, err := res.target(c)
	if err != nil {
		return response{}, err
	}
	issuer, ok := o.(*state.Issuer)
	switch {
	case !ok:
		return response{}, res.notFound(id)
	case !issuer.IsLocal():
		return response{}, &failure{status: http.StatusConflict, code: api.CodeUnable, detail: fmt.Sprintf("issuer %q is not a local CA; get its root certificate from the CA", id)}
	case issuer.AccountKey == "":
		return response{}, &failure{
			status: http.StatusServiceUnavailable, code: api.CodeBusy, retryAfter: time.Second,
			detail: fmt.Sprintf("the leader has not created the key for issuer %q yet; try again", id),
		}
	}
	keyring, _ := c.s.cfg.Backups.Box()
	key, err := keyring.Open(seal.Purpose(string(state.KindIssuer), id, "account_key"), issuer.AccountKey)
	if err != nil {
		return response{}, fmt.Errorf("decrypt the key of issuer %q: %w", id, err)
	}
	ca, err := tlsstore.NewLocalCA(key)
	if err != nil {
		return response{}, fmt.Errorf("issuer %q: %w", id, err)
	}
	return response{body: api.IssuerRoot{Certificate: string(ca.RootPEM()), Fingerprint: fmt.Sprintf("%x", sha256.Sum256(ca.Root.Raw))}}, nil
}

// checkLocalKeys rejects operations that would replace the key, and with it the root certificate, of a local CA.
// pointers[i] is the JSON pointer of ops[i] in the request body.
func (c *call) checkLocalKeys(ops []state.Op, pointers []string) error {
	v := c.s.cfg.Store.View()
	for i, op := range ops {
		if op.Kind != state.KindIssuer || len(c.caller.pools) > 0 { // leave pool-scoped tokens to state.Apply, which rejects them without comparing keys
			continue
		}
		old, exists := v.Issuer(op.ID)
		given, ok := givenSpec(op).(*state.IssuerSpec)
		if exists && ok && old.IsLocal() && old.AccountKey != "" && given.AccountKey != "" && given.AccountKey != old.AccountKey {
			return invalid("the body is not valid", api.FieldError{
				Pointer: pointers[i] + "/account_key",
				Message: "cannot be changed for a local CA, because clients trust its root certificate; add another issuer instead",
			})
		}
	}
	return nil
}
