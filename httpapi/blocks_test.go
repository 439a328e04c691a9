package httpapi_test

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/status"
)

func (h *harness) wantBlocks(query, want string) {
	h.t.Helper()
	var all []api.Block
	h.do(http.MethodGet, "/blocks"+query, "").want(http.StatusOK).into(&all)
	var got []string
	for _, b := range all {
		got = append(got, b.Address)
	}
	if strings.Join(got, " ") != want {
		h.t.Errorf("GET /blocks%s = %v, want %s", query, got, want)
	}
}

func TestBlocks(t *testing.T) {
	t.Parallel()
	now := time.Now()
	h := newHarness(t, func(c *httpapi.Config) { c.Now = func() time.Time { return now } })
	rollBack := func(index uint64) {
		t.Helper()
		h.do(http.MethodPost, fmt.Sprintf("/history/%d/rollback", index), "").want(http.StatusOK)
	}
	h.do(http.MethodPut, "/pools/p", `{}`).want(http.StatusCreated)
	unrelated := h.store.View().Index
	h.do(http.MethodPost, "/blocks", `{"address":"192.0.2.9/24","for":"1h"}`).want(http.StatusCreated)
	h.do(http.MethodPost, "/blocks", `{"address":"192.0.2.0/24","for":"1s"}`).want(http.StatusOK)
	h.do(http.MethodPost, "/blocks", `{"address":"2001:DB8::1","for":"2h","reason":"scans"}`).want(http.StatusCreated)
	second := h.store.View().Index
	rollBack(unrelated)
	h.do(http.MethodPost, "/apply?prune=true", `{"pools":[{"id":"q"}]}`).want(http.StatusOK)
	h.wantBlocks("", "192.0.2.0/24 2001:db8::1")
	h.wantBlocks("?address=::ffff:192.0.2.7", "192.0.2.0/24")

	rollBack(second)
	h.wantBlocks("", "192.0.2.0/24")
	h.do(http.MethodDelete, "/blocks/192.0.2.0_24", "").want(http.StatusNoContent)
	h.wantBlocks("", "")
	rollBack(h.store.View().Index)
	h.wantBlocks("", "192.0.2.0/24")
	now = now.Add(time.Hour + time.Second)
	h.wantBlocks("", "")
}

func TestBlocks_mistakes(t *testing.T) {
	t.Parallel()
	h := newHarness(t, func(c *httpapi.Config) {
		c.Access.Insecure, c.TrustedProxies = true, []netip.Prefix{netip.MustParsePrefix("10.0.0.0/24")}
	})
	h.do(http.MethodPost, "/blocks", `{"address":"example.org","for":"1h"}`).at("/address", "must be an IP address")
	h.do(http.MethodPost, "/blocks", `{"address":"192.0.2.1","for":"-1s"}`).at("/for", "must be between")
	h.do(http.MethodPost, "/blocks", `{"address":"192.0.2.1"}`).at("/for", "must be between")
	const through = "X-Forwarded-For: 198.51.100.7, 10.0.0.1"
	for _, address := range []string{"0.0.0.0/0", "::/0", "::ffff:0:0/96", "64.0.0.1/2", "198.51.100.0/24"} {
		h.do(http.MethodPost, "/blocks", `{"address":"`+address+`","for":"1h"}`, through).problem(http.StatusConflict, api.CodeInUse)
	}
	h.do(http.MethodPost, "/blocks?fail_on=warning", `{"address":"10.0.0.1","for":"1h"}`).problem(http.StatusConflict, api.CodeWarnings)
	h.wantBlocks("", "")
	h.do(http.MethodPost, "/blocks?force=true", `{"address":"198.51.100.7","for":"1h"}`, through).want(http.StatusCreated)
}

func TestBlocks_warnings(t *testing.T) {
	t.Parallel()
	h := newHarness(t, func(c *httpapi.Config) {
		c.TrustedProxies = []netip.Prefix{netip.MustParsePrefix("10.0.0.1/32")}
		c.Conditions = func(context.Context) (map[string][]status.Condition, []api.MissingNode) {
			return map[string][]status.Condition{"n1": {{Text: "is slow"}}, "n2": {{Text: "has an old process", Fix: "end it", MissesBlocks: true}}}, nil
		}
	})
	got := api.Warnings(h.do(http.MethodPost, "/blocks", `{"address":"10.0.0.0/24","for":"1h"}`).want(http.StatusCreated).header)
	if len(got) != 2 || !strings.Contains(got[0], "stops all clients in 10.0.0.0/24") || !strings.Contains(got[1], "node n2 has an old process; end it") {
		t.Errorf("warnings = %q, want one about the trusted proxy and one about n2", got)
	}
}

func TestBlocks_warnOfATranslator(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	for address, want := range map[string]bool{"64:ff9b::/64": true, "64:ff9b:1::/48": true, "64:ff9b::192.0.2.1": false} {
		got := api.Warnings(h.do(http.MethodPost, "/blocks", `{"address":"`+address+`","for":"1h"}`).want(http.StatusCreated).header)
		if strings.Contains(strings.Join(got, " "), "all IPv4 clients") != want {
			t.Errorf("%s: warnings = %q", address, got)
		}
	}
}
