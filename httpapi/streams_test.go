package httpapi_test

import (
	"net/http"
	"testing"

	"github.com/lbnode/lbnode/api"
)

// Port conflicts are checked against the final state of a change, so two streams can swap their ports.
func TestStreams_portConflicts(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.do(http.MethodPost, "/streams", `{"id":"a","port":5432,"protocol":"tcp","backend_pool":"db"}`).want(http.StatusCreated)
	h.do(http.MethodPost, "/streams", `{"id":"b","port":5432,"backend_pool":"db"}`).at("/port", `stream "a" already uses tcp port 5432`)
	h.do(http.MethodPost, "/listeners", `{"port":5432}`).at("/port", `stream "a" uses port 5432`)
	h.do(http.MethodPost, "/streams", `{"id":"b","port":5433,"backend_pool":"db"}`).want(http.StatusCreated)
	h.do(http.MethodPatch, "/streams/a", `{"last_port":5440}`).at("/port", `stream "b"`)
	h.do(http.MethodPost, "/apply", `{"streams":[{"id":"b","port":5432,"backend_pool":"db"}]}`).at("/streams/0/port", `stream "a"`)
	h.do(http.MethodPost, "/apply", `{"streams":[{"id":"b","port":5432,"backend_pool":"db"},{"id":"a","port":5433,"backend_pool":"db"}]}`).want(http.StatusOK)
}

func TestStreams_backendsAndCheck(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	for id, address := range map[string]string{"tcp": "tcp://10.0.0.5:53", "udp": "UDP://10.0.0.5:53/"} {
		h.do(http.MethodPut, "/backends/"+id, `{"pool":"dns","address":"`+address+`"}`).want(http.StatusCreated)
		if got := h.backend(id).Address; got != "10.0.0.5:53" {
			t.Errorf("%s is stored as %s", address, got)
		}
	}
	h.do(http.MethodPost, "/backends", `{"address":"tcp://10.0.0.5"}`).at("/address", "has no port")
	h.do(http.MethodPost, "/streams", `{"id":"dns","port":53,"protocol":"udp","backend_pool":"dns"}`).want(http.StatusCreated)
	var p api.Pool
	if h.do(http.MethodGet, "/pools/dns", "").want(http.StatusOK).into(&p); p.StreamCheck != "udp" {
		t.Errorf("stream_check is %q, want udp", p.StreamCheck)
	}
}
