package proxy_test

import (
	"log/slog"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"github.com/lbnode/lbnode/proxy"
	"github.com/lbnode/lbnode/proxy/ports"
	"github.com/lbnode/lbnode/state"
)

// busyPorts is a [ports.Engine] that cannot open the TCP ports 7001 and 8080.
type busyPorts struct{}

func (busyPorts) ClosePort(ports.Socket) {}

func (busyPorts) OpenPort(s ports.Socket) error {
	if port := s.Addr.Port(); !s.Protocol.IsUDP() && (port == 7001 || port == 8080) {
		return syscall.EADDRINUSE
	}
	return nil
}

func TestExplainStream_sockets(t *testing.T) {
	t.Parallel()
	a := newExplainFixture(t, 1)
	v := a.views.Put(state.KindVIP, `{"id":"a","address":"10.0.0.1"}`, `{"id":"b","address":"10.0.0.2"}`).
		Put(state.KindListener, `{"id":"busy","port":8080}`, `{"id":"bound","address":"10.0.0.8","port":8443,"protocol":"https"}`).
		Put(state.KindStream,
			`{"id":"range","port":7000,"last_port":7002,"backend_pool":"web"}`,
			`{"id":"dns","protocol":"udp","port":7001,"backend_pool":"web"}`,
			`{"id":"clash","address":"10.0.0.9","port":80,"backend_pool":"web"}`,
			`{"id":"neighbor","address":"10.0.0.9","port":8443,"backend_pool":"web"}`,
			`{"id":"own-80","address":"10.0.0.1","port":80,"backend_pool":"web"}`,
			`{"id":"own-443","address":"10.0.0.1","port":443,"backend_pool":"web"}`,
			`{"id":"own-name","address":"10.0.0.2","port":443,"sni":["a.example"],"backend_pool":"web"}`).View()
	for s := range v.Streams() {
		if strings.HasPrefix(s.ID, "own-") {
			s.Owner = &state.Ownership{}
		}
	}
	for vip := range v.VIPs() {
		vip.Owner = &state.Ownership{}
	}
	if err := a.p.Update(v); err != nil {
		t.Fatal(err)
	}
	sockets := ports.NewKeeper(ports.Config{Engine: busyPorts{}, Logger: slog.New(slog.DiscardHandler)})
	sockets.Start([]ports.Socket{{Addr: ports.Addr("", 80), Protocol: ports.HTTP}, {Addr: ports.Addr("", 443), Protocol: ports.HTTPS}}, v)

	const asHTTP = "HTTP"
	for url, want := range map[string]string{
		"tcp://10.0.0.9:7000":   "range to b0",
		"tcp://10.0.0.9:7001":   "range port_not_open",
		"udp://10.0.0.9:7001":   "dns to b0",
		"tcp://10.0.0.9:80":     "clash port_not_open",
		"http://a.example:8080": "port_not_open",
		"tcp://10.0.0.9:8443":   "neighbor to b0",
		"https://10.0.0.8:8443": asHTTP,
		"http://10.0.0.1/":      "own-80 to b0",
		"https://10.0.0.1/":     "own-443 to b0",
		"tcp://10.0.0.1:443":    "own-443 to b0",
		"https://10.0.0.2/":     "no_stream",
		"http://10.0.0.2/":      asHTTP,
		"http://10.0.0.9/":      asHTTP,
		"https://10.0.0.9/":     asHTTP,
		"https://b.example/":    asHTTP,
	} {
		x, stream, isStream := a.p.ExplainStream(proxy.Question{URL: url, Client: netip.MustParseAddr("192.0.2.1")}, sockets)
		var got []string
		if stream != nil {
			got = append(got, stream.ID)
		}
		if x.Refusal != nil {
			got = append(got, x.Refusal.Code)
		}
		if x.Pick != "" {
			got = append(got, "to", x.Pick)
		}
		if !isStream {
			got = []string{asHTTP}
		}
		if got := strings.Join(got, " "); got != want {
			t.Errorf("%s: got %q, want %q", url, got, want)
		}
	}
}
