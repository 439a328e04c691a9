package translate_test

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/lbkube/translate"
)

func gateway(listeners string) string {
	return object("Gateway", "a/gw", `spec: {gatewayClassName: lb, listeners: [`+listeners+`]}`)
}

const (
	plainListener = `{name: http, port: 80, protocol: HTTP}`
	toWeb         = `backendRefs: [{name: web, port: 80}]`
)

func gatewayBase() string {
	return object("GatewayClass", "lb", `spec: {controllerName: lbnode.io/lbkube}`) + gateway(plainListener) + service("a/web") + service("a/api") + service("b/web")
}

func httpRoute(rules string) string {
	return object("HTTPRoute", "a/r", `spec: {parentRefs: [{name: gw}], rules: [`+rules+`]}`)
}

func grant(fromKind, to string) string {
	return object("ReferenceGrant", "b/g", `spec: {from: [{group: gateway.networking.k8s.io, kind: `+fromKind+`, namespace: a}], to: [{group: "", `+to+`}]}`)
}

func TestGateway(t *testing.T) {
	https := func(ref string) string {
		return gateway(plainListener + `, {name: tls, port: 443, protocol: HTTPS, hostname: a.test, tls: {certificateRefs: [` + ref + `]}}`)
	}
	runCases(t, gatewayBase(), []testCase{
		{name: "HTTP and HTTPS", manifests: https(`{name: cert}`) + tlsSecret(t, "a/cert") + tlsSecret(t, "a/unused"), want: `
			gateway:a:gw vip {}
			gateway:a:gw listener {address:vip:a-gw-0,port:80,protocol:http}
			gateway:a:gw listener {address:vip:a-gw-0,port:443,protocol:https,hosts:[a.test],certificates:[a-cert]}
			secret:a:cert certificate ...PRIVATE KEY...
			!secret:a:unused ...
			GatewayClass lb ok
			Gateway a/gw ok
			Gateway a/gw address 192.0.2.1
			Gateway a/gw listener tls kinds=2 routes=0 ok`},
		{name: "another controller", manifests: object("GatewayClass", "lb", `spec: {controllerName: other.test/x}`), want: `!...`},
		{name: "malformed certificate", manifests: https(`{name: cert}`) + object("Secret", "a/cert", `stringData: {tls.crt: x, tls.key: z}`), want: `
			!... listener {...443...
			Gateway a/gw ok
			Gateway a/gw listener tls kinds=2 routes=0 ResolvedRefs=False/InvalidCertificateRef Programmed=False/Invalid`},
		{name: "certificate without a grant", manifests: https(`{name: cert, namespace: b}`) + tlsSecret(t, "b/cert") + grant("Gateway", "kind: Secret, name: other"), want: `
			!secret:...
			Gateway a/gw listener tls ... ResolvedRefs=False/RefNotPermitted ...`},
		{name: "certificate with a grant", manifests: https(`{name: cert, namespace: b}`) + tlsSecret(t, "b/cert") + grant("Gateway", "kind: Secret"), want: `
			secret:b:cert certificate ...`},
		{name: "client certificates fail closed", manifests: tlsSecret(t, "a/cert") + strings.Replace(https(`{name: cert}`), "spec: {", "spec: {tls: {frontend: {default: {}}}, ", 1), want: `
			!... listener {...443...
			Gateway a/gw listener tls ... Accepted=False/UnsupportedValue ...`},
		{name: "listener filters fail closed", manifests: gateway(`{name: http, port: 80, protocol: HTTP, filters: {requests: [{type: ExternalAuth}]}}`), want: `
			!... listener {...
			Gateway a/gw listener http ... Accepted=False/UnsupportedValue ...`},
		{name: "unsupported protocol", manifests: gateway(`{name: x, port: 1, protocol: SCTP}`), want: `
			Gateway a/gw Accepted=False/ListenersNotValid Programmed=False/Invalid
			Gateway a/gw listener x kinds=0 routes=0 Accepted=False/UnsupportedProtocol ...`},
		{name: "conflict", manifests: gateway(plainListener + `, {name: tcp, port: 80, protocol: TCP}, {name: udp, port: 80, protocol: UDP}`), want: `
			!... listener {...
			Gateway a/gw Accepted=True/ListenersNotValid
			Gateway a/gw listener http ... Conflicted=True/ProtocolConflict
			Gateway a/gw listener udp kinds=1 routes=0 ok`},
		{name: "invalid kind", manifests: gateway(`{name: http, port: 80, protocol: HTTP, allowedRoutes: {kinds: [{kind: TCPRoute}, {kind: HTTPRoute}]}}`), want: `
			Gateway a/gw listener http kinds=1 routes=0 ResolvedRefs=False/InvalidRouteKinds`},
		{name: "static address", manifests: strings.Replace(gateway(plainListener), "spec: {", "spec: {addresses: [{value: 192.0.2.9}], ", 1), want: `
			gateway:a:gw vip {address:192.0.2.9}
			Gateway a/gw address 192.0.2.9`},
		{name: "host name as address", manifests: strings.Replace(gateway(plainListener), "spec: {", "spec: {addresses: [{type: Hostname, value: a.test}], ", 1), want: `
			!... vip ...
			Gateway a/gw Accepted=False/UnsupportedAddress Programmed=False/Invalid`},
	})
}

func TestAttachment(t *testing.T) {
	from := func(namespaces string) string {
		return gateway(`{name: http, port: 80, protocol: HTTP, allowedRoutes: {namespaces: `+namespaces+`}}`) +
			object("Namespace", "b, labels: {team: blue}", "") + object("HTTPRoute", "b/r", `spec: {parentRefs: [{name: gw, namespace: a}], rules: [{`+toWeb+`}]}`)
	}
	hosts := func(list string) string {
		return gateway(`{name: http, port: 80, protocol: HTTP, hostname: "*.a.test"}`) +
			object("HTTPRoute", "a/r", `spec: {parentRefs: [{name: gw}], hostnames: [`+list+`], rules: [{`+toWeb+`}]}`)
	}
	runCases(t, gatewayBase(), []testCase{
		{name: "same namespace only", manifests: from(`{from: Same}`), want: "!httproute:...\nHTTPRoute b/r parent gw Accepted=False/NotAllowedByListeners ..."},
		{name: "all namespaces", manifests: from(`{from: All}`), want: "HTTPRoute b/r parent gw ok\nGateway a/gw listener http kinds=2 routes=1 ok"},
		{name: "selected", manifests: from(`{from: Selector, selector: {matchLabels: {team: blue}}}`), want: "httproute:b:r route ..."},
		{name: "not selected", manifests: from(`{from: Selector, selector: {matchLabels: {team: red}}}`), want: "!httproute:..."},
		{name: "hostnames", manifests: hosts(`x.a.test, a.test, "*.test", xa.test`), want: "httproute:a:r route {match:{hosts:[x.a.test,*.test],..."},
		{name: "no common hostname", manifests: hosts(`a.test`), want: "!httproute:...\nHTTPRoute a/r parent gw Accepted=False/NoMatchingListenerHostname ..."},
		{name: "unknown section", manifests: object("HTTPRoute", "a/r", `spec: {parentRefs: [{name: gw, sectionName: x}]}`), want: "HTTPRoute a/r parent gw Accepted=False/NoMatchingParent ..."},
		{name: "only own entries are removed", manifests: object("HTTPRoute", "a/r", `status: {parents: [
  {parentRef: {name: old}, controllerName: lbnode.io/lbkube}, {parentRef: {name: theirs}, controllerName: other.test/x}]}`), want: "!... parent old ...\n... parent theirs ok"},
	})
}

func TestRules(t *testing.T) {
	filter := func(f string) string { return httpRoute(`{filters: [` + f + `], ` + toWeb + `}`) }
	crossNamespace := httpRoute(`{backendRefs: [{name: web, namespace: b, port: 80}]}`)
	runCases(t, gatewayBase(), []testCase{
		{name: "plain", manifests: httpRoute(`{` + toWeb + `}`), want: `
			httproute:a:r route {match:{path:/},listeners:[a-gw-80],backend_pool:a-web-80}
			service:a:web pool {health:{type:tcp,interval:5s},on_empty:fail,initial:up}
			!service:a:api ...`},
		{name: "matches", manifests: httpRoute(`{matches: [{path: {type: Exact, value: /x}, method: PUT, queryParams: [{name: q, value: "~a.b"}],
  headers: [{name: A, value: "*"}, {name: a, value: second}, {name: b, type: RegularExpression, value: "v[12]"}]}], ` + toWeb + `}`), want: `
			... route {match:{path:/x,path_type:exact,method:PUT,headers:{a:~\*,b:~v[12]},query:{q:~~a\.b}},...`},
		{name: "weights", manifests: httpRoute(`{backendRefs: [{name: web, port: 80, weight: 500000}, {name: web, port: 80, weight: 500000}, {name: api, port: 80}, {name: gone, port: 80, weight: 250000}]}`), want: `
			... split:[{pool:a-web-80,weight:1000},{pool:a-api-80,weight:1},{pool:,weight:250,respond:true}],respond:{status:500,...
			HTTPRoute a/r parent gw ResolvedRefs=False/BackendNotFound`},
		{name: "no backends", manifests: httpRoute(`{}`), want: "...respond:{status:500,...\nHTTPRoute a/r parent gw ok"},
		{name: "unknown kind", manifests: httpRoute(`{backendRefs: [{name: web, kind: Bucket}]}`), want: "...respond:{status:500,...\n... ResolvedRefs=False/InvalidKind"},
		{name: "without a grant", manifests: crossNamespace + grant("TCPRoute", "kind: Service"), want: "!service:...\n...respond:{status:500,...\n... ResolvedRefs=False/RefNotPermitted"},
		{name: "with a grant", manifests: crossNamespace + grant("HTTPRoute", "kind: Service, name: web"), want: "...backend_pool:b-web-80}"},
		{name: "headers", manifests: filter(`{type: RequestHeaderModifier, requestHeaderModifier: {set: [{name: a, value: "{host}"}], remove: [b]}}`), want: `...request_headers:{set:{A:{{host}},remove:[b]}}`},
		{name: "rewrite", manifests: filter(`{type: URLRewrite, urlRewrite: {hostname: b.test, path: {replaceFullPath: /$1}}}`), want: `...rewrite:{regex:^.*$,replacement:/$$1,host:b.test,...`},
		{name: "rewrite prefix", manifests: filter(`{type: URLRewrite, urlRewrite: {path: {replacePrefixMatch: ""}}}`), want: `...rewrite:{replace_prefix:/,...`},
		{name: "redirect keeps the port", manifests: gateway(plainListener+`, {name: alt, port: 8080, protocol: HTTP}`) + filter(`{type: RequestRedirect, requestRedirect: {hostname: b.test}}`), want: `
			... listeners:[a-gw-80],redirect:{status:302,host:b.test,port:80,always:true}}
			... listeners:[a-gw-8080],redirect:{status:302,host:b.test,port:8080,always:true}}`},
		{name: "redirect to HTTPS", manifests: filter(`{type: RequestRedirect, requestRedirect: {scheme: https, statusCode: 301}}`), want: `...redirect:{status:301,scheme:https,port:443,always:true}}`},
		{name: "mirror", manifests: filter(`{type: RequestMirror, requestMirror: {backendRef: {name: api, port: 80}, fraction: {numerator: 1, denominator: 8}}}`), want: `...mirror:{pool:a-api-80,percent:12.5}}`},
		{name: "CORS", manifests: filter(`{type: CORS, cors: {allowOrigins: ["https://b.test"], maxAge: 60}}`), want: `...cors:{origins:[https://b.test],methods:[GET],headers:[accept],max_age:1m0s}}`},
		{name: "timeouts", manifests: httpRoute(`{timeouts: {request: 0s, backendRequest: 2s}, ` + toWeb + `}`), want: `...timeouts:{total:2s}}`},
		{name: "unknown filter fails closed", manifests: filter(`{type: ExtensionRef, extensionRef: {kind: Login, name: x}}`), want: `
			!...backend_pool:...
			... respond:{status:500,...
			HTTPRoute a/r parent gw Accepted=False/UnsupportedValue ...`},
		{name: "one invalid rule", manifests: httpRoute(`{matches: [{path: {type: RegularExpression, value: "("}}]}, {` + toWeb + `}`), want: `
			... backend_pool:a-web-80}
			!... route ...regex...
			httproute:a:r error rules[0]: match.path is not a valid RE2 expression...
			HTTPRoute a/r parent gw PartiallyInvalid=True/UnsupportedValue`},
		{name: "gRPC", manifests: object("GRPCRoute", "a/r", `spec: {parentRefs: [{name: gw}], rules: [{`+toWeb+`, matches: [
  {method: {service: p.S, method: M}}, {method: {service: p.S}}, {method: {method: M}}]}, {}]}`), want: `
			... {match:{path:/p.S/M,path_type:exact},...
			... {match:{path:/p.S},...
			... {match:{path:/[^/]+/M,path_type:regex},...
			... respond:{status:503,...
			service:a:web pool {protocol:h2c,...`},
	})
}

func TestStreams(t *testing.T) {
	route := func(kind, name, spec string) string {
		return object(kind, name, `spec: {parentRefs: [{name: gw}], `+spec+`}`)
	}
	const older, newer = `a/z, creationTimestamp: "2026-01-01T00:00:00Z"`, `a/b, creationTimestamp: "2026-01-02T00:00:00Z"`
	runCases(t, gatewayBase(), []testCase{
		{name: "oldest TCP route wins", manifests: gateway(`{name: l, port: 9, protocol: TCP}`) + route("TCPRoute", older, `rules: [{`+toWeb+`}]`) + route("TCPRoute", newer, `rules: [{`+toWeb+`}]`), want: `
			tcproute:a:z stream {protocol:tcp,address:vip:a-gw-0,port:9,backend_pool:a-web-80}
			!tcproute:a:b stream ...
			Gateway a/gw listener l kinds=1 routes=2 ok`},
		{name: "UDP", manifests: gateway(`{name: l, port: 53, protocol: UDP}`) + route("UDPRoute", "a/r", `rules: [{backendRefs: [{name: web, port: 53, weight: 3}, {name: web, port: 80}]}]`), want: `
			udproute:a:r stream {protocol:udp,...split:[{pool:a-web-53,weight:3},{pool:k8s-invalid-backend,weight:1}]}
			service:a:web pool {health:{type:none},...`},
		{name: "TLS", manifests: tlsSecret(t, "a/cert") + gateway(`{name: wide, port: 443, protocol: TLS, hostname: "*.a.test", tls: {mode: Passthrough}},
  {name: narrow, port: 443, protocol: TLS, hostname: x.a.test, tls: {certificateRefs: [{name: cert}]}}`) + route("TLSRoute", "a/r", `hostnames: ["*.test", x.a.test], rules: [{`+toWeb+`}]`), want: `
			tlsroute:a:r stream {...sni:[*.a.test],backend_pool:a-web-80}
			tlsroute:a:r stream {...sni:[x.a.test],terminate_tls:true,backend_pool:a-web-80}
			!...sni:[*.test]...`},
	})
}

// TestRouteOrder checks the order of route IDs, which decides between equally specific routes.
func TestRouteOrder(t *testing.T) {
	route := func(name, day, rules string) string {
		return object("HTTPRoute", name+`, creationTimestamp: "2026-01-0`+day+`T00:00:00Z"`, `spec: {parentRefs: [{name: gw}], rules: [`+rules+`]}`)
	}
	query := func(v string) string { return `{matches: [{queryParams: [{name: q, value: "` + v + `"}]}]}` }
	r := translate.Translate(config(), load(t, gatewayBase()+route("a/new", "3", `{matches: [{headers: [{name: h, value: "1"}]}]},`+query("6"))+
		route("a/z"+strings.Repeat("z", 250), "1", query("2")+","+query("3"))+route("a/shop", "2", query("4"))+route("a/shops", "2", query("5"))))
	var routes []api.RouteInput
	for _, g := range r.Groups {
		if routes = append(routes, g.Routes...); len(g.Name) > 253 || g.Error != "" {
			t.Errorf("group %s is invalid: %s", g.Name, g.Error)
		}
	}
	slices.SortFunc(routes, func(a, b api.RouteInput) int { return strings.Compare(a.ID, b.ID) })
	got := ""
	for _, r := range routes {
		got += r.Match.Headers["h"] + r.Match.Query["q"]
	}
	if got != "123456" {
		t.Errorf("order = %s, want 123456", got)
	}
}

func TestProgrammed(t *testing.T) {
	objects := load(t, gatewayBase()+httpRoute(`{`+toWeb+`}`))
	r := translate.Translate(config(), objects)
	for _, tc := range []struct {
		state          translate.GroupState
		gateway, route string
	}{
		{translate.GroupState{Serving: true}, "ok", "ok"},
		{translate.GroupState{}, "Programmed=False/Pending", "Programmed=False/Pending"},
		{translate.GroupState{Rejected: "x"}, "Programmed=False/Invalid", "Programmed=False/Invalid"},
		{translate.GroupState{Rejected: "x", AddressRejected: true}, "Programmed=False/AddressNotAssigned", "Programmed=False/Invalid"},
	} {
		states := func(string) translate.GroupState { return tc.state }
		apply := func(kind, name string) translate.Object {
			ref := translate.Ref{Kind: kind, Namespace: "a", Name: name}
			o := r.Statuses[ref].Apply(objects.Get(ref), states)
			if again := r.Statuses[ref].Apply(o, states); !reflect.DeepEqual(again, o) {
				t.Errorf("%s: applying the status twice changes the object", ref)
			}
			return o
		}
		gw := conditions(apply("Gateway", "gw").(*gatewayv1.Gateway).Status.Conditions)
		route := conditions(apply("HTTPRoute", "r").(*gatewayv1.HTTPRoute).Status.Parents[0].Conditions)
		if gw != tc.gateway || route != tc.route {
			t.Errorf("%+v: Gateway %s and route %s, want %s and %s", tc.state, gw, route, tc.gateway, tc.route)
		}
	}
}

func BenchmarkTranslate(b *testing.B) {
	var manifests strings.Builder
	for i := range 1000 {
		manifests.WriteString(service(fmt.Sprint("a/s", i)) + object("HTTPRoute", fmt.Sprint("a/r", i),
			fmt.Sprintf(`spec: {parentRefs: [{name: gw}], hostnames: [h%d.test], rules: [{backendRefs: [{name: s%[1]d, port: 80}]}]}`, i)))
	}
	objects := load(b, gatewayBase()+manifests.String())
	b.ReportAllocs()
	for b.Loop() {
		translate.Translate(config(), objects)
	}
}

func TestGateway_adoptsAddress(t *testing.T) {
	const status = "status: {addresses: [{value: 192.0.2.7}]}\n"
	const adopted, allocated = "gateway:a:gw vip {address:192.0.2.7}", "gateway:a:gw vip {}"
	requesting := func(name, addresses string) string {
		return object("Gateway", name, `spec: {gatewayClassName: lb, addresses: [`+addresses+`], listeners: [`+plainListener+`]}`)
	}
	runCases(t, gatewayBase()+gateway(plainListener)+status, []testCase{
		{name: "status", want: adopted},
		{name: "request", manifests: requesting("a/gw", "{value: 192.0.2.8}") + status, want: "gateway:a:gw vip {address:192.0.2.8}\n!" + adopted},
		{name: "outside the range", configure: func(c *translate.Config) { c.Limits.Addresses = []string{"192.0.2.1"} }, want: allocated},
		{name: "address of a Service", manifests: loadBalancer("a/s", `ports: [{port: 80}]`) + withAddress("192.0.2.7"), want: allocated},
		{name: "requested by another Gateway", manifests: requesting("b/gw", "{value: 192.0.2.7}"), want: allocated},
		{name: "same status twice", manifests: requesting("b/gw", "") + status, want: adopted + "\ngateway:b:gw vip {}"},
	})
}

func TestStreams_reportsDisplacedRoute(t *testing.T) {
	route := func(name string) string {
		return object("TCPRoute", name, `spec: {parentRefs: [{name: gw}], rules: [{`+toWeb+`}]}`)
	}
	runCases(t, gatewayBase()+gateway(`{name: tcp, port: 5000, protocol: TCP}`), []testCase{
		{name: "same port", manifests: route("a/r") + route("a/s"), want: "TCPRoute a/r parent gw ok\nTCPRoute a/s parent gw Programmed=False/Conflicted"},
	})
}
