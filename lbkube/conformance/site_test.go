package conformance

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"sigs.k8s.io/controller-runtime/pkg/client"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// exitNoChange is the exit code of lbctl set if the object already has the given values.
const exitNoChange = 64

var web = &http.Client{
	Timeout:       10 * time.Second,
	Transport:     &http.Transport{MaxIdleConnsPerHost: 8},
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// site is the Kubernetes namespace of one test.
type site struct {
	*testing.T
	namespace string
}

func newSite(t *testing.T) site {
	t.Helper()
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: strings.ToLower(strings.TrimPrefix(t.Name(), "Test"))}}
	check(t, env.client.Create(t.Context(), ns))
	t.Cleanup(func() {
		if t.Failed() {
			t.Log(lbctl("status"))
			t.Log(lbctl("show", "source", "k8s"))
		}
		check(t, env.client.Delete(context.Background(), ns))
	})
	s := site{t, ns.Name}
	// These are the limits from the guide. lbnode accepts them once the objects of the conformance suite are gone.
	s.await("the source's limits", func() error { return setLimits("*.example.org", "80,443,5000-5999") })
	return s
}

// setLimits sets the hosts and ports that the source may use.
func setLimits(hosts, ports string) error {
	_, err := lbctl("set", "source", "k8s", "--host", hosts, "--ports", ports)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == exitNoChange {
		return nil
	}
	return err
}

func (s site) apply(manifest string) {
	s.Helper()
	check(s.T, env.apply(s.namespace, manifest))
}

func (s site) get(name string, o client.Object) error {
	return env.client.Get(s.Context(), client.ObjectKey{Namespace: s.namespace, Name: name}, o)
}

// await fails the test unless f succeeds before poll gives up.
func (s site) await(what string, f func() error) {
	s.Helper()
	if err := poll(s.Context(), f); err != nil {
		s.Fatalf("waiting for %s: %v", what, err)
	}
}

// awaitBody waits until the response for a host at an address contains want.
func (s site) awaitBody(address, host, want string) {
	s.Helper()
	s.await(host+" at "+address, func() error {
		body, err := fetch(web, http.MethodGet, "http://"+address, host)
		if err == nil && !strings.Contains(body, want) {
			err = fmt.Errorf("the response %q does not contain %q", body, want)
		}
		return err
	})
}

// deploy rolls out four pods behind the Service web. The pods include the version in their responses, and exit as soon
// as they get SIGTERM.
func (s site) deploy(version string) {
	s.Helper()
	s.apply(fmt.Sprintf(`
apiVersion: v1
kind: Service
metadata: {name: web}
spec:
  selector: {app: web}
  ports: [{port: 80, targetPort: 3000}]
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 4
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
        - name: web
          image: echo-basic
          env: [{name: SERVICE_NAME, value: %s}]
          readinessProbe: {httpGet: {port: 3000, path: /health}}
          lifecycle: {preStop: {sleep: {seconds: 5}}}
`, version))
	check(s.T, env.awaitRollout(s.Context(), s.namespace, "web"))
}

// restartLbkube rolls out lbkube with a new value for an environment variable.
func (s site) restartLbkube(variable, value string) {
	s.Helper()
	patch := fmt.Appendf(nil, `{"spec": {"template": {"spec": {"containers": [{"name": "lbkube", "env": [{"name": %q, "value": %q}]}]}}}}`, variable, value)
	_, err := env.clientset.AppsV1().Deployments("lbkube").Patch(s.Context(), "lbkube", types.StrategicMergePatchType, patch, metav1.PatchOptions{})
	check(s.T, err)
	check(s.T, env.awaitRollout(s.Context(), "lbkube", "lbkube"))
}

// gateway creates the Gateway web, waits until the Gateway is programmed, and returns its address.
func (s site) gateway() string {
	s.Helper()
	s.apply(`
apiVersion: gateway.networking.k8s.io/v1
kind: Gateway
metadata: {name: web}
spec:
  gatewayClassName: lbnode
  listeners: [{name: http, protocol: HTTP, port: 80, hostname: "*.example.org"}]
`)
	var g gatewayv1.Gateway
	s.await("the Gateway", func() error {
		err := s.get("web", &g)
		if err == nil && !meta.IsStatusConditionTrue(g.Status.Conditions, string(gatewayv1.GatewayConditionProgrammed)) {
			err = fmt.Errorf("the conditions are %v", g.Status.Conditions)
		}
		return err
	})
	return g.Status.Addresses[0].Value
}

// httpRoute returns a manifest that routes the host NAME.example.org on the Gateway web to a Service.
func httpRoute(name, service string) string {
	return fmt.Sprintf(`
apiVersion: gateway.networking.k8s.io/v1
kind: HTTPRoute
metadata: {name: %[1]s}
spec:
  parentRefs: [{name: web}]
  hostnames: [%[1]s.example.org]
  rules: [{backendRefs: [{name: %s, port: 80}]}]
`, name, service)
}

// underLoad runs f while four clients send requests, and fails the test if any request fails. The requests are POSTs,
// so that neither the client nor lbnode can hide a failure by resending a request.
func (s site) underLoad(address, host string, f func()) {
	s.Helper()
	var (
		clients  sync.WaitGroup
		mu       sync.Mutex
		sent     int
		failures []error
	)
	ctx, stop := context.WithCancel(s.Context())
	defer stop()
	for range 4 {
		clients.Go(func() {
			for pause(ctx, 20*time.Millisecond) {
				_, err := fetch(web, http.MethodPost, "http://"+address, host)
				mu.Lock()
				sent++
				if err != nil {
					failures = append(failures, fmt.Errorf("%s: %w", time.Now().Format(time.StampMilli), err))
				}
				mu.Unlock()
			}
		})
	}
	f()
	stop()
	clients.Wait()
	s.Logf("%d of %d requests failed", len(failures), sent)
	if len(failures) > 0 || sent == 0 {
		s.Errorf("the first failures are:\n%v", errors.Join(failures[:min(10, len(failures))]...))
	}
}
