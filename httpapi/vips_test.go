package httpapi_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/httpapi"
	"github.com/lbnode/lbnode/httpapi/apitest"
	"github.com/lbnode/lbnode/state"
)

// A virtual IP can be created from just an address, and creating it again is idempotent.
func TestVIPs_create(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	var v api.VIP
	h.do(http.MethodPost, "/vips", `{"address":"10.0.0.100"}`).want(http.StatusCreated).into(&v)
	if v.ID != "10.0.0.100" || v.Holder != "" || len(v.NodeStates) != 1 || !v.NodeStates[0].Able {
		t.Errorf("%+v", v)
	}
	h.do(http.MethodPost, "/vips", `{"address":"10.0.0.100"}`).want(http.StatusOK)
	h.do(http.MethodPost, "/vips", `{"address":"2001:db8::100"}`).want(http.StatusCreated).into(&v)
	if v.ID != "2001-db8--100" {
		t.Errorf("the id is %q", v.ID)
	}
	for range 2 { // the second request is a retry; lbctl always sends an Idempotency-Key
		h.do(http.MethodPost, "/vips", `{"address":"10.0.0.101"}`, "Idempotency-Key: k").into(&v)
		if v.ID != "10.0.0.101" {
			t.Errorf("with a key the id is %q", v.ID)
		}
	}
	h.do(http.MethodPost, "/vips", `{"id":"other","address":"10.0.0.100"}`).problem(http.StatusConflict, api.CodeInUse)
}

// A node's own address is rejected as a virtual IP, because another node could take it over.
func TestVIPs_ownAddress(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.fake.Update(func(f *apitest.Fake) {
		f.Nodes = append(f.Nodes, httpapi.Member{ID: "n2", Addr: "10.0.0.2:7946", API: "https://10.0.1.2:9080", Proxy: "[2001:db8::2]:80", Status: "alive"})
	})
	for _, address := range []string{"10.0.0.2", "10.0.1.2", "2001:db8::2", "::ffff:10.0.0.2"} {
		h.do(http.MethodPost, "/vips", `{"id":"x","address":"`+address+`"}`).at("/address", "the address of node n2")
	}
	h.do(http.MethodPut, "/vips/x", `{"address":"10.0.0.3"}`).want(http.StatusCreated)
	h.do(http.MethodPatch, "/vips/x", `{"address":"10.0.0.2"}`).at("/address", "the address of node n2")
}

func TestVIPs_move(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.do(http.MethodPost, "/vips", `{"id":"web","address":"10.0.0.100"}`).want(http.StatusCreated)
	var v api.VIP
	h.do(http.MethodPost, "/vips/web/move", `{"to":"n1"}`).want(http.StatusOK).into(&v)
	if v.Holder != "n1" || !strings.HasPrefix(v.Why, "moved by ") || v.ModifyIndex != v.CreateIndex {
		t.Errorf("%+v", v)
	}
	h.do(http.MethodPost, "/vips/web/move", `{"to":"n1"}`).want(http.StatusOK)
	h.do(http.MethodPost, "/vips/web/move", `{"to":"n9"}`).problem(http.StatusConflict, api.CodeUnable)
	h.do(http.MethodPost, "/vips/web/move", `{}`).problem(http.StatusBadRequest, api.CodeInvalid)
	h.do(http.MethodPost, "/vips/none/move", `{"to":"n1"}`).problem(http.StatusNotFound, api.CodeNotFound)
	var history []api.Change
	h.do(http.MethodGet, "/history?limit=1", "").want(http.StatusOK).into(&history)
	if len(history) != 1 || history[0].Summary != "moved vip web to node n1" {
		t.Errorf("the history says %+v", history)
	}
}

func TestVIPs_ownAddressInEveryWrite(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.fake.Update(func(f *apitest.Fake) {
		f.Nodes = append(f.Nodes, httpapi.Member{ID: "n2", Addr: "10.0.0.2:7946", Status: "alive"})
	})
	const own = `{"id":"x","address":"10.0.0.2"}`
	for _, w := range writesOf("vip", "x", own, own) {
		h.do(http.MethodPut, "/vips/x", `{"address":"10.0.0.3"}`)
		r := h.do(w.method, w.path, w.body)
		if w.path == "/vips/x" {
			r.at("/address", "the address of node n2")
		} else if got := r.want(http.StatusOK).header.Get("Warning"); !strings.Contains(got, "the address of node n2") {
			t.Errorf("%s: Warning = %q", r.name, got)
		}
	}
}

// A writer reads the cluster's protocol to learn whether it may set declared_ports_only.
func TestCluster_protocol(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	check := func(want int) {
		t.Helper()
		var got api.Cluster
		if h.do(http.MethodGet, "/cluster", "").want(http.StatusOK).into(&got); got.Protocol != want {
			t.Errorf("the protocol is %d, want %d", got.Protocol, want)
		}
	}
	check(state.CommandProtocol)
	h.fake.ProtocolErr = state.ErrOldMember
	check(state.FirstProtocol)
}

// Package vip recognizes a restored address by the note of the change at its epoch.
func TestVIPs_restore(t *testing.T) {
	t.Parallel()
	h := newHarness(t)
	h.do(http.MethodPost, "/vips", `{"id":"web","address":"10.0.0.100"}`).want(http.StatusCreated)
	saved := h.do(http.MethodGet, "/snapshot", "").body
	h.do(http.MethodDelete, "/vips/web", "")
	r := h.do(http.MethodPut, "/snapshot", saved, noType, ofBackup).want(http.StatusOK)
	if got := r.header.Get("Warning"); !strings.Contains(got, "lbctl delete vip web") {
		t.Errorf("Warning = %q", got)
	}
	v, _ := h.store.View().VIP("web")
	if origin, ok := h.store.View().Change(v.Epoch); !ok || !strings.HasPrefix(origin.Note, state.RestoreNote) {
		t.Errorf("the address comes from the change %+v", origin)
	}
}

// A node keeps its connections only until the address moves on to a third node.
func TestVIPs_secondMove(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		kept  int
		to    string
		warns bool
	}{{2, "n3", true}, {0, "n3", false}, {2, "n1", false}} {
		h := newHarness(t)
		h.fake.Update(func(f *apitest.Fake) { f.KeptConnections = tt.kept })
		h.do(http.MethodPost, "/vips", `{"id":"web","address":"10.0.0.100"}`).want(http.StatusCreated)
		move := func(to string) string {
			r := h.do(http.MethodPost, "/vips/web/move", `{"to":"`+to+`"}`).want(http.StatusOK)
			return strings.Join(api.Warnings(r.header), "\n")
		}
		if got := move("n1") + move("n2"); got != "" {
			t.Errorf("the first move has the warning %q", got)
		}
		if got := move(tt.to); strings.Contains(got, "that node n1 has kept") != tt.warns {
			t.Errorf("%+v: the warnings are %q", tt, got)
		}
	}
}
