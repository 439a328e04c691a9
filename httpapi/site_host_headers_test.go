package httpapi_test

import (
	"net/http"
	"reflect"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/state"
	"github.com/lbnode/lbnode/test/fieldtest"
)

// headerWriters has a patch for each field that can put the header NAME into a backend's request. A site's token
// chooses the value itself, or through its own login service.
var headerWriters = map[string]string{
	"request_headers.set":       `{"request_headers":{"set":{"NAME":"bank.test"}}}`,
	"request_headers.add":       `{"request_headers":{"add":{"NAME":"bank.test"}}}`,
	"auth.jwt.claim_headers":    `{"auth":{"jwt":{"jwks_url":"https://id.invalid/keys","issuer":"a","audience":["a"],"claim_headers":{"NAME":"host"}}}}`,
	"auth.forward.copy_headers": `{"auth":{"forward":{"pool":"site-shop.test","copy_headers":["NAME"]}}}`,
}

// A site's token cannot name another host to its backends, with any field and any spelling of a header.
func TestSiteToken_everyWayToWriteAHostHeader(t *testing.T) {
	t.Parallel()
	shared := fieldtest.Excuses{
		"it names a header that is read":            "auth.keys.header auth.jwt.header",
		"only the login service gets these headers": "auth.forward.headers",
	}
	for k, own := range map[state.Kind]fieldtest.Excuses{
		state.KindFrontend: {},
		state.KindRoute: {
			"it selects requests":    "match.headers",
			"it writes no value":     "request_headers.remove",
			"it concerns a response": "response_headers.{set,add,remove} respond.headers cors.headers",
		},
	} {
		fields := fieldtest.Of(reflect.TypeOf(state.NewSpec(k)))
		sharedReasons := shared.For(t, fields)
		ownReasons := own.For(t, fields)
		for _, f := range fields {
			excused := sharedReasons[f.Name] != "" || ownReasons[f.Name] != ""
			switch patch := headerWriters[f.Name]; {
			case patch != "":
				t.Run(string(k)+"."+f.Name, func(t *testing.T) { checkHeaderWriter(t, "/"+string(k)+"s/site-shop.test", patch) })
			case strings.Contains(f.Name, "header") && !excused:
				t.Errorf("%s of a %s seems to concern headers; add it to headerWriters, or excuse it", f.Name, k)
			}
		}
	}
}

func checkHeaderWriter(t *testing.T, target, patch string) {
	h, shop, admin := newTwoSites(t)
	naming := func(header string) string { return strings.Replace(patch, "NAME", header, 1) }
	for name, want := range map[string]int{
		"Host": http.StatusBadRequest, "X-Forwarded-Host": http.StatusForbidden, "x-forwarded-host": http.StatusForbidden,
		"X_Forwarded_Host": http.StatusForbidden, "Forwarded": http.StatusForbidden, "FORWARDED": http.StatusForbidden,
	} {
		if got := h.do(http.MethodPatch, target, naming(name), shop); got.status != want {
			t.Errorf("%s = %d, want %d", naming(name), got.status, want)
		}
	}
	h.do(http.MethodPatch, target, naming("X-Tenant"), shop).want(http.StatusOK)

	// What an operator has set does not stand in the way of the token.
	h.do(http.MethodPatch, target, naming("X-Forwarded-Host"), admin).want(http.StatusOK)
	h.do(http.MethodPatch, target, `{"access":{"deny":["192.0.2.9"]}}`, shop).want(http.StatusOK)
	h.do(http.MethodPost, "/sites/shop.test%2Fupload", `{"route":{"max_body":1000}}`, shop).want(http.StatusOK)
}

func TestSiteToken_editsALoginThatNamesAHost(t *testing.T) {
	t.Parallel()
	const target = "/frontends/site-shop.test"
	h, shop, admin := newTwoSites(t)
	for _, field := range []string{"auth.jwt.claim_headers", "auth.forward.copy_headers"} {
		h.do(http.MethodPatch, target, strings.Replace(headerWriters[field], "NAME", "X-Forwarded-Host", 1), admin).want(http.StatusOK)
	}
	h.do(http.MethodPatch, target, `{"auth":{"forward":{"pool":"site-shop.test","timeout":"5s"},"jwt":{"jwks_url":"https://id.invalid/keys","cookie":"token"}}}`, shop).want(http.StatusOK)
	h.do(http.MethodPatch, target, `{"auth":{"forward":{"path":"/other"}}}`, shop).want(http.StatusForbidden)
	h.do(http.MethodPatch, target, `{"auth":{"jwt":{"claim_headers":{"X-Forwarded-Host":"name"}}}}`, shop).want(http.StatusForbidden)
}
