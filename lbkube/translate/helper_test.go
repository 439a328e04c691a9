package translate_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/lbnode/lbnode/lbkube/controller"
	"github.com/lbnode/lbnode/lbkube/translate"
)

func config() translate.Config {
	return translate.Config{Source: "k8s", Limits: translate.NoLimits(), Controller: "lbnode.io/lbkube", LoadBalancerClass: "lbnode.io/lbkube"}
}

// object returns a manifest. name is NAME or NAMESPACE/NAME, and may be followed by more metadata.
func object(kind, name, body string) string {
	version := "gateway.networking.k8s.io/v1"
	switch kind {
	case "Service", "Secret", "Namespace", "Node", "ConfigMap":
		version = "v1"
	case "Ingress", "IngressClass":
		version = "networking.k8s.io/v1"
	case "EndpointSlice":
		version = "discovery.k8s.io/v1"
	}
	if ns, rest, ok := strings.Cut(name, "/"); ok && !strings.Contains(ns, ",") {
		name = rest + ", namespace: " + ns
	}
	return fmt.Sprintf("---\napiVersion: %s\nkind: %s\nmetadata: {name: %s}\n%s\n", version, kind, name, body)
}

func service(name string) string {
	return object("Service", name, `spec: {ports: [{name: web, port: 80}, {name: dns, port: 53, protocol: UDP}]}`)
}

// tlsSecret returns a Secret with a certificate for the given hosts, or for a.test.
func tlsSecret(t *testing.T, name string, hosts ...string) string {
	if hosts == nil {
		hosts = []string{"a.test"}
	}
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{DNSNames: hosts}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	der, _ := x509.MarshalPKCS8PrivateKey(key)
	return object("Secret", name, fmt.Sprintf("stringData: {tls.crt: %q, tls.key: %q}",
		pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})))
}

func load(t testing.TB, manifests string) *translate.Objects {
	t.Helper()
	var objects translate.Objects
	if err := controller.Decode(strings.NewReader(manifests), &objects); err != nil {
		t.Fatal(err)
	}
	return &objects
}

// serving reports that every group is served, and that every virtual IP without an address got 192.0.2.1.
func serving(r *translate.Result) translate.States {
	return func(name string) translate.GroupState {
		state := translate.GroupState{Serving: true, Addresses: map[string]string{}}
		for _, g := range r.Groups {
			for _, vip := range g.VIPs {
				if g.Name == name {
					if state.Addresses[vip.ID] = vip.Address; !strings.ContainsAny(vip.Address, ".:") {
						state.Addresses[vip.ID] = "192.0.2.1"
					}
				}
			}
		}
		return state
	}
}

var (
	idHash  = regexp.MustCompile(`-[0-9a-f]{12}\b`)
	idField = regexp.MustCompile(`^\{"id":"[^"]*",?`)
)

// describe returns a line for each object, error, event and status of a translation. It omits IDs, hashes and quotes.
func describe(t *testing.T, cfg translate.Config, objects *translate.Objects) []string {
	r := translate.Translate(cfg, objects)
	groups := slices.Concat(r.Services, r.Groups)
	for _, slice := range translate.All[*discoveryv1.EndpointSlice](objects) {
		if g := r.Endpoints(slice); g != nil {
			groups = append(groups, g)
		}
	}
	var lines []string
	for _, g := range groups {
		o, err := g.Encode()
		if err != nil {
			t.Fatal(err)
		}
		for kind, list := range map[string][]json.RawMessage{
			"pool": o.Pools, "backend": o.Backends, "vip": o.VIPs, "listener": o.Listeners, "route": o.Routes, "stream": o.Streams, "certificate": o.Certificates,
		} {
			for _, raw := range list {
				text := idHash.ReplaceAllString(idField.ReplaceAllString(string(raw), "{"), "")
				lines = append(lines, g.Name+" "+kind+" "+strings.NewReplacer(`"`, "", `\\`, `\`).Replace(text))
			}
		}
		if g.Error != "" {
			lines = append(lines, g.Name+" error "+g.Error)
		}
	}
	for ref, status := range r.Statuses {
		if status.Warning != "" {
			lines = append(lines, ref.String()+" event "+status.Warning)
		}
		for _, line := range describeStatus(status.Apply(objects.Get(ref), serving(r))) {
			lines = append(lines, ref.String()+" "+line)
		}
	}
	slices.Sort(lines)
	return lines
}

func describeStatus(o translate.Object) (lines []string) {
	var parents []gatewayv1.RouteParentStatus
	switch o := o.(type) {
	case *gatewayv1.GatewayClass:
		lines = append(lines, conditions(o.Status.Conditions))
	case *gatewayv1.Gateway:
		lines = append(lines, conditions(o.Status.Conditions))
		for _, a := range o.Status.Addresses {
			lines = append(lines, "address "+a.Value)
		}
		for _, l := range o.Status.Listeners {
			lines = append(lines, fmt.Sprintf("listener %s kinds=%d routes=%d %s", l.Name, len(l.SupportedKinds), l.AttachedRoutes, conditions(l.Conditions)))
		}
	case *gatewayv1.BackendTLSPolicy:
		for _, a := range o.Status.Ancestors {
			lines = append(lines, fmt.Sprintf("ancestor %s %s", a.AncestorRef.Name, conditions(a.Conditions)))
		}
	case *corev1.Service:
		for _, in := range o.Status.LoadBalancer.Ingress {
			if in.IPMode != nil {
				lines = append(lines, fmt.Sprintf("address %s %s", in.IP, *in.IPMode))
			}
		}
	case *networkingv1.Ingress:
		for _, in := range o.Status.LoadBalancer.Ingress {
			if lines = append(lines, "address "+in.IP); len(in.Ports) > 0 {
				lines = append(lines, "ports")
			}
		}
	case *gatewayv1.HTTPRoute:
		parents = o.Status.Parents
	case *gatewayv1.TLSRoute:
		parents = o.Status.Parents
	case *gatewayv1.TCPRoute:
		parents = o.Status.Parents
	}
	for _, p := range parents {
		lines = append(lines, fmt.Sprintf("parent %s %s", p.ParentRef.Name, conditions(p.Conditions)))
	}
	return lines
}

// conditions lists the conditions that indicate a problem, or returns "ok".
func conditions(list []metav1.Condition) string {
	var out []string
	for _, c := range list {
		if (c.Reason != c.Type || c.Status != metav1.ConditionTrue) && c.Reason != "NoConflicts" {
			out = append(out, fmt.Sprintf("%s=%s/%s", c.Type, c.Status, c.Reason))
		}
	}
	if out == nil {
		return "ok"
	}
	return strings.Join(out, " ")
}

type testCase struct {
	name, manifests string
	configure       func(*translate.Config)
	// want holds one pattern per line, in which ... matches any text. Some line from describe must match each pattern.
	// No line may match a pattern that starts with !.
	want string
}

func runCases(t *testing.T, common string, cases []testCase) {
	for _, tc := range cases {
		t.Run(tc.name, func(t *testing.T) {
			cfg := config()
			if tc.configure != nil {
				tc.configure(&cfg)
			}
			lines := describe(t, cfg, load(t, common+tc.manifests))
			for line := range strings.Lines(strings.TrimSpace(tc.want)) {
				pattern, absent := strings.CutPrefix(strings.TrimSpace(line), "!")
				re := regexp.MustCompile("^" + strings.NewReplacer(`\.\.\. `, ".*[ ,]", `\.\.\.`, ".*").Replace(regexp.QuoteMeta(pattern)) + "$")
				if slices.ContainsFunc(lines, re.MatchString) == absent {
					t.Errorf("want %s", strings.TrimSpace(line))
				}
			}
			if t.Failed() {
				t.Logf("got:\n%s", strings.Join(lines, "\n"))
			}
		})
	}
}
