package translate_test

import (
	"testing"

	"github.com/lbnode/lbnode/lbkube/translate"
)

func TestLimits(t *testing.T) {
	route := func(hosts string) string {
		return object("HTTPRoute", "a/r", `spec: {parentRefs: [{name: gw}], hostnames: [`+hosts+`], rules: [{`+toWeb+`}]}`)
	}
	cases := []testCase{
		{name: "listeners", manifests: tlsSecret(t, "a/cert") + gateway(plainListener+`, {name: port, port: 22, protocol: TCP}, {name: host, port: 80, protocol: HTTP, hostname: c.test},
  {name: cert, port: 443, protocol: HTTPS, tls: {certificateRefs: [{name: cert}]}}`), want: `
			gateway:a:gw listener {address:vip:a-gw-0,port:80,protocol:http}
			!gateway:a:gw listener ...c.test...
			!secret:...
			Gateway a/gw listener port ... Accepted=False/PortUnavailable ...
			Gateway a/gw listener cert ... ResolvedRefs=False/InvalidCertificateRef ...`},
		{name: "one forbidden host", manifests: route(`x.b.test, c.test`), want: "... route {match:{hosts:[x.b.test],...\nHTTPRoute a/r parent gw PartiallyInvalid=True/..."},
		{name: "only forbidden hosts", manifests: route(`c.test`), want: "!httproute:a:r route ...\nHTTPRoute a/r parent gw Accepted=False/UnsupportedValue ..."},
		{name: "narrowed wildcard", manifests: gateway(`{name: http, port: 80, protocol: HTTP, hostname: x.b.test}`) + route(`"*.test"`), want: "... route {match:{hosts:[x.b.test],..."},
		{name: "Service port", manifests: loadBalancer("a/s", `ports: [{port: 22}, {port: 5999}]`), want: "... stream ...port:5999,...\n!... stream ...port:22,...\nService a/s event port 22 is not among ..."},
		{name: "no Ingress", manifests: ingressBase(), want: "ingress vip ...\n!...protocol:https..."},
		{name: "Ingress", manifests: ingressBase() + ingress("a/i", "/"), want: `
			ingress-https listener {...protocol:https,hosts:[*.b.test]}
			!ingress:...
			Ingress a/i event a.test is not among ...`},
	}
	for i := range cases {
		cases[i].configure = func(c *translate.Config) {
			c.Limits = translate.Limits{Hosts: []string{"*.b.test"}, Addresses: []string{"192.0.2.0/24"}, Ports: []string{"80", "443", "5000-5999"}}
		}
	}
	runCases(t, gatewayBase(), cases)
}
