package httpapi_test

import (
	"net/http"
	"strings"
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

func TestStreams_warnings(t *testing.T) {
	t.Parallel()
	h, _, _ := newIntranet(t)
	for _, tt := range []struct{ path, body, want string }{
		{"/streams/leak", `{"port":7000,"backend_pool":"web"}`, `the access list of frontend "intern" rejects them`},
		{"/routes/admin", `{"match":{"host":"admin.example"},"backend_pool":"web","access":{"allow":["10.0.0.1"]}}`, `the access list of route "admin" rejects them`},
		{"/backends/self", `{"address":"127.0.0.1:7000","pool":"web"}`, `would forward to itself`},
		{"/backends/other", `{"address":"192.0.2.1:7000","pool":"web"}`, ``},
		{"/streams/again", `{"port":7000,"protocol":"udp","backend_pool":"web"}`, `backend "self", so it would forward to itself`},
		{"/streams/apart", `{"port":7000,"protocol":"udp","address":"127.0.0.2","backend_pool":"web"}`, ``},
	} {
		got := strings.Join(api.Warnings(h.do(http.MethodPut, tt.path, tt.body).want(http.StatusCreated).header), "\n")
		if !strings.Contains(got, tt.want) || tt.want == "" && got != "" {
			t.Errorf("PUT %s: warnings = %q, want %q", tt.path, got, tt.want)
		}
	}
}
