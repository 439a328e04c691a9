package httpapi

import (
	"cmp"
	"net/http"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// endpoint is one operation of the API.
type endpoint struct {
	method, path  string
	params        []string // the allowed query parameters; others are rejected
	lenient       bool     // ignore unknown query parameters, for probes and scrapers
	handle        func(*call) (response, error)
	raw           http.Handler // if set, used instead of handle; it writes its own response
	ownTimeout    bool         // GET only: the handler interprets the timeout parameter itself
	allowUnjoined bool         // reads only: the endpoint works before the node has joined a cluster
}

// Query parameter names.
const (
	paramMinIndex   = "min_index"
	paramLimit      = "limit"
	paramAfter      = "after"
	paramForce      = "force"
	paramFailOn     = "fail_on"
	paramVerbose    = "verbose"
	paramScope      = "scope"
	paramNode       = "node"
	paramPool       = "pool"
	paramTag        = "tag"
	paramAdminState = "admin_state"
	paramNodeState  = "node_state"
)

// endpoints returns all endpoints of the API. The OpenAPI document describes each of them.
func (s *Server) endpoints() []endpoint {
	all := []endpoint{
		{method: http.MethodGet, path: "/backends/health", params: []string{paramMinIndex, paramVerbose, paramPool}, handle: backendsHealth},
		{method: http.MethodPost, path: "/backends/{id}/enable", params: []string{paramWait, paramTimeout}, handle: withWait(setAdmin(state.AdminReady), api.WaitCommitted, api.WaitApplied)},
		{method: http.MethodPost, path: "/backends/{id}/disable", params: append(drainParams(), paramWait, paramTimeout), handle: withWait(setAdmin(state.AdminStopped), api.WaitCommitted, api.WaitApplied, api.WaitIdle)},
		{method: http.MethodGet, path: "/backends/{id}/wait", params: []string{paramWait, paramTimeout, paramIndex}, handle: getWait},
		{method: http.MethodGet, path: "/stats", allowUnjoined: true, params: []string{paramScope, paramNode}, handle: getStats},
		{method: http.MethodGet, path: "/explain", allowUnjoined: true, params: []string{paramMethod, paramURL, paramHeader, paramClientIP, paramNode}, handle: getExplain},
		{method: http.MethodGet, path: "/health", allowUnjoined: true, params: []string{paramMinIndex}, handle: getHealth},
		{method: http.MethodGet, path: "/cluster", allowUnjoined: true, params: []string{paramMinIndex}, handle: getCluster},
		{method: http.MethodPost, path: "/cluster/transfer-leader", handle: transferLeader},
		{method: http.MethodPost, path: "/cluster/invitations", handle: createInvitation},
		{method: http.MethodGet, path: "/cluster/invitations", handle: listInvitations},
		{method: http.MethodDelete, path: "/cluster/invitations/{id}", handle: revokeInvitation},
		{method: http.MethodGet, path: "/nodes", allowUnjoined: true, params: []string{paramLimit, paramAfter}, handle: listNodes},
		{method: http.MethodDelete, path: "/nodes/{id}", params: []string{paramForce}, handle: removeNode},
		{method: http.MethodPost, path: "/nodes/{id}/drain", handle: drainNode},
		{method: http.MethodPost, path: "/nodes/{id}/undrain", handle: undrainNode},
		{method: http.MethodPost, path: "/nodes/{id}/leave", handle: leaveNode},
		{method: http.MethodPost, path: "/nodes/{id}/upgrade", handle: upgradeNode},
		{method: http.MethodPost, path: "/txn", params: []string{paramConfirmWithin}, handle: runTxn},
		{method: http.MethodGet, path: "/apply", params: []string{paramMinIndex, paramSites}, handle: exportDocument},
		{method: http.MethodPost, path: "/apply", params: []string{paramDryRun, paramPrune, paramConfirmWithin}, handle: applyDocument},
		{method: http.MethodGet, path: "/apply/pending", handle: listPending},
		{method: http.MethodPost, path: "/apply/confirm", params: []string{paramIndex}, handle: confirm},
		{method: http.MethodGet, path: "/history", params: []string{paramMinIndex, paramLimit, paramBefore, paramKind, paramID}, handle: listHistory},
		{method: http.MethodGet, path: "/history/diff", params: []string{paramMinIndex, paramFrom, paramTo}, handle: diffHistory},
		{method: http.MethodGet, path: "/history/{index}", params: []string{paramMinIndex}, handle: getChange},
		{method: http.MethodPost, path: "/history/{index}/rollback", params: []string{paramForce}, handle: rollback},
		{method: http.MethodGet, path: "/watch", params: []string{paramFrom, paramTypes, paramKinds}, handle: watch},
		{method: http.MethodGet, path: "/whoami", allowUnjoined: true, handle: whoami},
		{method: http.MethodGet, path: "/livez", lenient: true, handle: livez},
		{method: http.MethodGet, path: "/readyz", lenient: true, handle: readyz},
		{method: http.MethodGet, path: "/metrics", lenient: true, raw: s.cfg.Metrics},
		{method: http.MethodGet, path: "/openapi.json", lenient: true, handle: getOpenAPI},
	}
	all = append(all, dashboardEndpoints()...)
	all = append(all, exposeEndpoints()...)
	all = append(all, siteEndpoints()...)
	all = append(all, requestEndpoints()...)
	all = append(all, debugEndpoint())
	all = append(all, keyEndpoints()...)
	all = append(all, loadEndpoints()...)
	all = append(all, callbackEndpoints()...)
	all = append(all, meetingEndpoints()...)
	all = append(all, snapshotEndpoints()...)
	for _, res := range resources() {
		all = append(all, res.allEndpoints()...)
	}
	for i := range all {
		if all[i] = all[i].withReadParams(); all[i].method != http.MethodGet {
			all[i].params = append(slices.Clip(all[i].params), paramFailOn, paramUndoOnFailure)
		}
	}
	return all
}

// handler returns the http.Handler for e. It authorizes the request, runs the endpoint and writes the response.
func (s *Server) handler(e endpoint) http.Handler {
	need := s.accessOf(e)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller, err := principal{}, error(nil)
		if e.method != "" { // the 404 and 405 handlers have an empty method and require no token
			caller, err = s.authorize(r, need)
		}
		if err != nil {
			s.writeProblem(w, r, err)
			return
		}
		if e.raw != nil {
			e.raw.ServeHTTP(w, r)
			return
		}
		if e.isRead() {
			ctx, stop := s.untilRevoked(r, caller)
			defer stop()
			r = r.WithContext(ctx)
		}
		a, err := s.run(e, caller, w, r)
		if e.isRead() && a.stream == nil { // streaming responses check for token revocation themselves, before each event
			err = cmp.Or(s.revoked(r, caller), err)
		}
		if err != nil {
			s.writeProblem(w, r, err)
			return
		}
		s.writeResponse(w, r, a)
	})
}

func (s *Server) run(e endpoint, caller principal, w http.ResponseWriter, r *http.Request) (response, error) {
	c := &call{s: s, r: r, w: w, caller: caller}
	if e.method == "" { // 404 and 405 take precedence over any other error in the request
		return e.handle(c)
	}
	if err := s.origin.Check(r); err != nil {
		return response{}, &failure{status: http.StatusForbidden, code: api.CodeCrossOrigin, detail: "cross-origin requests from browsers are not allowed"}
	}
	if err := checkIdempotencyKey(r.Header.Values(api.HeaderIdempotencyKey)); err != nil {
		return response{}, err
	}
	if err := checkChangeNote(r.Header.Values(api.HeaderChangeNote)); err != nil {
		return response{}, err
	}
	var err error
	if c.params, err = parseParams(r.URL.RawQuery, e); err != nil {
		return response{}, err
	}
	if err := cmp.Or(oneOf(c.params, paramFailOn, api.FailOnWarning, api.FailOnOutage), c.checkReplay(), c.checkSiteParams()); err != nil {
		return response{}, err
	}
	if _, err := c.params.flag(paramUndoOnFailure); err != nil && !e.lenient {
		return response{}, err
	}
	if err := c.catchUp(e); err != nil {
		return response{}, err
	}
	if e.isRead() && !e.allowUnjoined {
		if err := c.requireCluster(); err != nil {
			return response{}, err
		}
	}
	a, err := e.handle(c)
	if err == nil {
		c.addWarnings(&a)
		c.addJudgedHeader(&a)
	}
	return a, err
}

// base returns the path prefix that the client used: "" or "/v1".
func (c *call) base() string {
	if strings.HasPrefix(c.r.URL.Path, versionPrefix+"/") {
		return versionPrefix
	}
	return ""
}
