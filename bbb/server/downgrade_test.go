package server

import (
	"io"
	"net/http"
	"testing"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/downgradetest"
)

func TestCall_downgrade(t *testing.T) {
	t.Parallel()
	backend := downgradetest.New(t, downgradetest.Reset, func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, "<response><returncode>SUCCESS</returncode></response>")
	})
	s := Server{ID: "s", API: backend.URL, Secrets: []string{"secret"}, TLS: state.BackendTLS{SkipVerify: true}}
	a, err := client(t, func(*Config) {}).Call(t.Context(), s, "create", nil, &Body{Type: "text/xml", Data: []byte("<modules/>")})
	if err != nil || !a.OK || backend.Demands.Load() != 1 {
		t.Errorf("got %+v, %v after %d demands for HTTP/1.1", a, err, backend.Demands.Load())
	}
}
