package httpapi

import (
	"net/http"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/strictjson"
)

func TestWithFieldNames(t *testing.T) {
	t.Parallel()
	names := map[string]string{"/objects/routes/1": "route", "/objects/routes/1/match/host": "host"}
	for _, tt := range []struct {
		rejection  error
		code, want string
	}{
		{strictjson.Errors{{Pointer: "/objects/routes/1/access/allow/0", Message: "is bad"}}, api.CodeInvalid, "route.access.allow[0]: is bad"},
		{strictjson.Errors{{Pointer: "/objects/routes/10", Message: "is bad"}}, api.CodeInvalid, "the body is not valid; /objects/routes/10 is bad"},
		{
			strictjson.Errors{{Pointer: "/objects/pools/0", Message: "is bad"}, {Pointer: "/objects/routes/1/match/host", Message: "is long"}},
			api.CodeInvalid, "host: is long; /objects/pools/0 is bad",
		},
		{
			&failure{
				status: http.StatusConflict, code: api.CodeOwned, detail: `the host is taken`,
				errs: []api.FieldError{{Pointer: "/objects/routes/1/match/host", Message: "must be another value"}},
			},
			api.CodeOwned, "host: must be another value (the host is taken)",
		},
	} {
		if p := problemOf(withFieldNames(tt.rejection, names), true); p.Code != tt.code || p.Error() != tt.want {
			t.Errorf("withFieldNames(%v) = %s %q, want %s %q", tt.rejection, p.Code, p.Error(), tt.code, tt.want)
		}
	}
}
