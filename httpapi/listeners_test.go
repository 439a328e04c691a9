package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/httpapi"
)

func TestListeners(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	var l api.Listener
	h.do(http.MethodPost, "/listeners", `{"port":443,"address":"0.0.0.0"}`).want(http.StatusCreated).into(&l)
	if l.ID != "https-443" || l.Protocol != "https" || l.Address != "" || len(l.NodeStates) == 0 {
		t.Errorf("POST /listeners = %+v", l)
	}
	h.do(http.MethodPut, "/listeners/shop", `{"port":443,"hosts":["Shop.example"]}`).want(http.StatusCreated)

	for _, tt := range []struct{ body, pointer, message string }{
		{`{}`, "/port", "between 1 and 65535"},
		{`{"port":80,"address":"10.0.0.1:80"}`, "/address", "without a port"},
		{`{"port":80,"protocol":"tcp"}`, "/protocol", "http, https"},
		{`{"port":80,"hosts":["z.example","a.example:80"]}`, "/hosts/1", "without a port"},
		{`{"port":80,"protocol":"http","certificates":["c"]}`, "/certificates", "unless protocol is https"},
		{`{"port":8443,"certificates":["c"]}`, "/certificates/0", `there is no certificate "c"`},
		{`{"port":80,"proxy_protocol":["@office"]}`, "/proxy_protocol/0", "CIDR"},
	} {
		h.do(http.MethodPut, "/listeners/x", tt.body).at(tt.pointer, tt.message)
	}
	for _, conflicting := range []string{`{"port":443}`, `{"port":443,"hosts":["shop.example"]}`, `{"port":443,"address":"10.0.0.1","protocol":"http"}`} {
		h.do(http.MethodPut, "/listeners/x", conflicting).want(http.StatusConflict)
	}

	h.do(http.MethodPut, "/routes/r", `{"backend_pool":"p","listeners":["nope"]}`).at("/listeners/0", `there is no listener "nope"`)
	h.do(http.MethodPut, "/routes/r", `{"backend_pool":"p","listeners":["shop"]}`).want(http.StatusCreated)
	h.do(http.MethodDelete, "/listeners/shop?force=true", "").want(http.StatusConflict)
}

func TestListeners_warnings(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.do(http.MethodPut, "/listeners/a", `{"port":8001}`).want(http.StatusCreated)
	h.do(http.MethodPut, "/routes/all", `{"backend_pool":"p"}`).want(http.StatusCreated)
	for _, tt := range []struct {
		path, body, warning string
		want                bool
	}{
		{"/routes/r", `{"backend_pool":"p","listeners":["a"]}`, "match the same requests", false},
		{"/routes/r", `{"backend_pool":"p"}`, "now applies on every port", true},
		{"/backends/b", `{"address":"192.0.2.1:443"}`, "proxy", true},
	} {
		if got := h.do(http.MethodPut, tt.path, tt.body).body; strings.Contains(got, tt.warning) != tt.want {
			t.Errorf("PUT %s %s = %s; want the warning %q: %v", tt.path, tt.body, got, tt.warning, tt.want)
		}
	}
}

func TestCertificates_warnWithoutHTTPSPort(t *testing.T) {
	t.Parallel()
	const warning, certificate = "no node has an HTTPS port", `{"issuers":["local"],"names":["a.test"]}`
	h := newHarness(t, func(c *httpapi.Config) { c.Ports = httpOnly{} })
	h.do(http.MethodPut, "/issuers/local", `{"directory":"local"}`).want(http.StatusCreated)
	if got := h.do(http.MethodPut, "/certificates/a", certificate).want(http.StatusCreated).body; !strings.Contains(got, warning) {
		t.Errorf("the response is %s, want the warning %q", got, warning)
	}
	h.do(http.MethodPut, "/listeners/https", `{"port":443}`).want(http.StatusCreated)
	if got := h.do(http.MethodPut, "/certificates/b", certificate).want(http.StatusCreated).body; strings.Contains(got, warning) {
		t.Errorf("with an HTTPS listener, the response is %s", got)
	}
}
