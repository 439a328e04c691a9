package httpapi

import (
	"net/http"
	"time"

	"github.com/lbnode/lbnode/api"
)

const paramCPUSeconds = "cpu_seconds"

func debugEndpoint() endpoint {
	return endpoint{method: http.MethodGet, path: "/debug", allowUnjoined: true, params: []string{paramCPUSeconds}, handle: getDebug}
}

// getDebug handles GET /debug.
func getDebug(c *call) (response, error) {
	seconds, _, err := c.params.number(paramCPUSeconds, 0, api.MaxProfileSeconds)
	if err != nil {
		return response{}, err
	}
	out := c.s.cfg.Debug(c.r.Context(), time.Duration(seconds)*time.Second)
	return response{body: api.Debug{Nodes: append([]api.NodeDebug{}, out.Nodes...), Missing: append([]api.MissingNode{}, out.Missing...)}}, nil
}
