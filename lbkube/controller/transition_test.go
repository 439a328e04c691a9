package controller

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/lbkube/translate"
	"github.com/lbnode/lbnode/sourcesync"
)

// steppingSink calls afterWrite after each write of a group.
type steppingSink struct {
	*fakeSink
	afterWrite func()
}

func (s *steppingSink) Set(name string, g sourcesync.Group) {
	s.fakeSink.Set(name, g)
	s.afterWrite()
}

func (s *steppingSink) Delete(name string) {
	s.fakeSink.Delete(name)
	delete(s.groups, name)
	s.afterWrite()
}

// isOpen reports whether a request for a.test reaches a pool on some listener without passing an access rule.
func (s *steppingSink) isOpen(t *testing.T, path string) bool {
	matching := map[string][]api.RouteInput{} // keyed by listener
	for _, g := range s.groups {
		for _, raw := range g.Objects.Routes {
			var r api.RouteInput
			if err := json.Unmarshal(raw, &r); err != nil {
				t.Fatal(err)
			}
			expr := r.Match.Path
			if r.Match.PathType != "regex" {
				expr = regexp.QuoteMeta(strings.TrimRight(expr, "/")) + "(/.*)?"
			}
			if regexp.MustCompile("^(?:" + expr + ")$").MatchString(path) {
				for _, listener := range r.Listeners {
					matching[listener] = append(matching[listener], r)
				}
			}
		}
		for _, raw := range g.Objects.Streams {
			if !strings.Contains(string(raw), `"access"`) {
				return true
			}
		}
	}
	return slices.ContainsFunc(slices.Collect(maps.Values(matching)), bestIsOpen)
}

// bestIsOpen reports whether the route that lbnode would choose forwards requests without an access rule.
func bestIsOpen(matching []api.RouteInput) bool {
	// lbnode prefers an exact host to a wildcard, a regex to a prefix, a longer path to a shorter one, and the lower ID.
	best := slices.MaxFunc(matching, func(a, b api.RouteInput) int {
		return cmp.Or(cmp.Compare(a.Match.Host, b.Match.Host), cmp.Compare(a.Match.PathType, b.Match.PathType),
			cmp.Compare(len(a.Match.Path), len(b.Match.Path)), cmp.Compare(b.ID, a.ID))
	})
	return best.BackendPool != "" && best.Access == nil
}

// replaceObjects applies the changes that leave the controller with exactly the objects in the manifests.
func replaceObjects(t *testing.T, c *Controller, manifests string) {
	t.Helper()
	var objects translate.Objects
	if err := Decode(strings.NewReader(manifests), &objects); err != nil {
		t.Fatal(err)
	}
	list := func(o *translate.Objects) []translate.Object {
		return slices.Concat(all[*corev1.Service](o), all[*networkingv1.Ingress](o), all[*networkingv1.IngressClass](o),
			all[*gatewayv1.GatewayClass](o), all[*gatewayv1.Gateway](o), all[*gatewayv1.HTTPRoute](o))
	}
	for _, o := range list(&c.objects) {
		c.enqueue(translate.RefOf(o), change{})
	}
	for _, o := range list(&objects) {
		o.SetGeneration(int64(len(manifests)))
		c.put(o)
	}
	c.apply(c.takeChanges())
}

const (
	ingressClass = "---\n{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: lb}, spec: {controller: lb}}\n"
	officeOnly   = "whitelist-source-range: 10.0.0.0/8"
)

// pathManifest returns an Ingress with one path for a.test, and with an optional ingress-nginx annotation.
func pathManifest(name, path, annotation string) string {
	if annotation != "" {
		annotation = "nginx.ingress.kubernetes.io/" + annotation
	}
	return fmt.Sprintf("---\n{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: a, name: %s, annotations: {%s}}, spec: {ingressClassName: lb, "+
		"rules: [{host: a.test, http: {paths: [{path: %q, pathType: Prefix, backend: {service: {name: x, port: {number: 80}}}}]}}]}}\n", name, annotation, path)
}

// TestApply_neverOpensGuardedPath moves between all pairs of configurations that protect a path, and checks the path
// after every write.
func TestApply_neverOpensGuardedPath(t *testing.T) {
	const path = "/app/admin/x"
	guard, open, regex := pathManifest("m", "/app/admin", officeOnly), pathManifest("a", "/app", ""), pathManifest("r", "/other.*", `use-regex: "true"`)
	gateway := func(listeners string) string {
		return "---\n{apiVersion: gateway.networking.k8s.io/v1, kind: GatewayClass, metadata: {name: lb}, spec: {controllerName: lb}}\n" +
			"---\n{apiVersion: gateway.networking.k8s.io/v1, kind: Gateway, metadata: {namespace: a, name: gw}, spec: {gatewayClassName: lb, listeners: [" + listeners + "]}}\n"
	}
	route := func(name, rule string) string {
		return "---\n{apiVersion: gateway.networking.k8s.io/v1, kind: HTTPRoute, metadata: {namespace: a, name: " + name + "}, " +
			"spec: {parentRefs: [{name: gw}], rules: [{" + rule + "backendRefs: [{name: x, port: 80}]}]}}\n"
	}
	routes := route("a", "") + route("m", "matches: [{path: {value: /app/admin}}], filters: [{type: ExtensionRef, extensionRef: {group: example.org, kind: Login, name: l}}], ") + route("z", "")
	for _, configurations := range []map[string]string{
		{
			"no Ingress":         ingressClass,
			"no class":           open + guard,
			"guard":              ingressClass + guard,
			"prefixes":           ingressClass + open + guard,
			"regex":              ingressClass + open + guard + regex,
			"renamed guard":      ingressClass + open + pathManifest("renamed", "/app/admin", officeOnly),
			"swapped paths":      ingressClass + pathManifest("a", "/app/admin", officeOnly) + pathManifest("m", "/app", ""),
			"broader guard":      ingressClass + pathManifest("m", "/", officeOnly),
			"unsupported guard":  ingressClass + open + pathManifest("m", "/app/admin", "server-snippet: x"),
			"passthrough":        ingressClass + pathManifest("a", "/", `ssl-passthrough: "true"`) + guard,
			"open wildcard host": ingressClass + strings.Replace(open, "a.test", `"*.test"`, 1) + guard,
		},
		{
			"no Gateway":        routes,
			"Gateway":           routes + gateway("{name: http, port: 80, protocol: HTTP}"),
			"routes disallowed": routes + gateway("{name: http, port: 80, protocol: HTTP, allowedRoutes: {kinds: [{kind: GRPCRoute}]}}"),
			"two listeners":     routes + gateway("{name: http, port: 80, protocol: HTTP}, {name: alt, port: 81, protocol: HTTP}"),
			"one disallowed":    routes + gateway("{name: http, port: 80, protocol: HTTP}, {name: alt, port: 81, protocol: HTTP, allowedRoutes: {kinds: [{kind: GRPCRoute}]}}"),
		},
	} {
		names := slices.Sorted(maps.Keys(configurations))
		for _, from := range names {
			for _, to := range names {
				c, fake := newController(t, http.NotFound)
				sink := &steppingSink{fakeSink: fake}
				c.sink, sink.afterWrite = sink, func() {
					if sink.isOpen(t, path) {
						t.Errorf("from %q to %q: %s is open after %s", from, to, path, strings.Join(fake.calls, ", "))
					}
				}
				replaceObjects(t, c, serviceManifest("x")+configurations[from])
				fake.take()
				replaceObjects(t, c, serviceManifest("x")+configurations[to])
			}
		}
	}
}
