package translate_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/lbkube/translate"
)

// TestReleasedIDs checks that objects have the IDs that 0.3.0 gave them. A new ID would replace a virtual IP, close a
// port or invalidate sticky cookies during an upgrade.
func TestReleasedIDs(t *testing.T) {
	r := translate.Translate(config(), load(t, gatewayBase()+
		gateway(plainListener+`, {name: udp, port: 53, protocol: UDP}`)+"status: {addresses: [{value: 192.0.2.6}]}\n"+
		object("UDPRoute", "a/u", `spec: {parentRefs: [{name: gw}], rules: [{backendRefs: [{name: web, port: 53}]}]}`)+
		loadBalancer("a/s", `ports: [{port: 80, appProtocol: kubernetes.io/h2c}]`)+"status: {loadBalancer: {ingress: [{ip: 192.0.2.7}]}}\n"))
	var ids []string
	for _, g := range slices.Concat(r.Services, r.Groups) {
		for _, o := range g.Pools {
			ids = append(ids, o.ID)
		}
		for _, o := range g.VIPs {
			ids = append(ids, o.ID)
		}
		for _, o := range g.Listeners {
			ids = append(ids, o.ID)
		}
		for _, o := range g.Streams {
			ids = append(ids, o.ID)
		}
	}
	const want = "a-gw-0-b35f293d9756 a-gw-53-04d66281fec2 a-gw-80-8193ada08d31 a-s-80-bfb8841df12d a-s-ipv4-a73317951c87 a-s-tcp-80-ipv4-8fc12a4cefa0 a-web-53-0b6075a9a924"
	if slices.Sort(ids); strings.Join(ids, " ") != want {
		t.Errorf("IDs = %s, want %s", ids, want)
	}
}

func TestReleasedIDs_ingress(t *testing.T) {
	var written []byte
	for _, g := range translate.Translate(config(), load(t, ingressBase()+ingress("a/i", "/", "ssl-passthrough", "true"))).Groups {
		written = fmt.Append(written, g.VIPs, g.Listeners, g.Streams)
	}
	for _, id := range []string{
		"k8s-ingress-a.test-706cafbcf70a", "k8s-ingress-address-34b80648b648", "k8s-ingress-http-04816b9660d6", "k8s-ingress-https-b76aedb655f2",
	} {
		if !strings.Contains(string(written), "{"+id+" ") {
			t.Errorf("no object has the ID %s in %s", id, written)
		}
	}
}
