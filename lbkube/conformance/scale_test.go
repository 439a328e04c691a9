package conformance

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
)

// TestScale measures lbkube with 100 and with 1,000 routes. Each route has its own Service with five endpoints. The
// test writes the EndpointSlices itself, and one server answers on all their addresses.
func TestScale(t *testing.T) {
	s := newSite(t)
	ln, err := net.Listen("tcp", ":3000")
	check(t, err)
	origin := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, r.Context().Value(http.LocalAddrContextKey))
	})}
	go origin.Serve(ln) //nolint:errcheck // Serve returns when the test closes the server.
	defer origin.Close()

	address := s.gateway()
	created := 0
	for _, routes := range []int{100, 1000} {
		t.Run(fmt.Sprint(routes), func(t *testing.T) {
			s := site{t, s.namespace}
			var g errgroup.Group
			g.SetLimit(8)
			for ; created < routes; created++ {
				name := fmt.Sprint("app-", created)
				service := fmt.Sprintf("apiVersion: v1\nkind: Service\nmetadata: {name: %s}\nspec: {ports: [{port: 80, targetPort: 3000}]}", name)
				manifest := strings.Join([]string{service, endpointSlice(created, 0), httpRoute(name, name)}, "\n---\n")
				g.Go(func() error { return env.apply(s.namespace, manifest) })
			}
			check(t, g.Wait())
			for i := range routes {
				s.awaitBody(address, fmt.Sprintf("app-%d.example.org", i), "10.200.")
			}
			s.measureNewRoutes(address, routes)
			s.measureChangedPods(address, routes)
			s.measureMemory()
		})
	}
}

// endpointIP returns the address of one endpoint of the Service app-N. Each Service has eight addresses to choose from.
func endpointIP(service, endpoint int) string {
	n := 256 + service*8 + endpoint
	return fmt.Sprintf("10.200.%d.%d", n/256, n%256)
}

// endpointSlice returns a manifest with five consecutive endpoints of the Service app-N.
func endpointSlice(service, first int) string {
	var endpoints []string
	for i := range 5 {
		endpoints = append(endpoints, fmt.Sprintf("{addresses: [%s], conditions: {ready: true}}", endpointIP(service, first+i)))
	}
	return fmt.Sprintf(`
apiVersion: discovery.k8s.io/v1
kind: EndpointSlice
metadata: {name: app-%[1]d, labels: {kubernetes.io/service-name: app-%[1]d}}
addressType: IPv4
ports: [{name: "", port: 3000}]
endpoints: [%s]
`, service, strings.Join(endpoints, ", "))
}

// measureNewRoutes logs the time from the start of the API call that creates a route to the first successful request.
// Until then, every response must be a 404.
func (s site) measureNewRoutes(address string, routes int) {
	var times []time.Duration
	for i := range 21 {
		name, start := fmt.Sprintf("new-%d-%d", routes, i), time.Now()
		s.apply(httpRoute(name, fmt.Sprint("app-", i)))
		for {
			_, err := fetch(web, http.MethodGet, "http://"+address, name+".example.org")
			if err == nil {
				break
			}
			if !errors.Is(err, statusError(http.StatusNotFound)) || time.Since(start) > 3*time.Minute {
				s.Fatalf("route %s: %v", name, err)
			}
			pause(s.Context(), 5*time.Millisecond)
		}
		times = append(times, time.Since(start).Round(time.Millisecond))
	}
	slices.Sort(times)
	s.Logf("a new route was served after %v at the median and %v at most", times[len(times)/2], slices.Max(times))
}

// measureChangedPods replaces one endpoint in each of ten Services, and checks that each change causes one write.
func (s site) measureChangedPods(address string, routes int) {
	const changes = 10
	env.recorder.take()
	for service := routes - changes; service < routes; service++ {
		s.apply(endpointSlice(service, 1))
		s.awaitBody(address, fmt.Sprintf("app-%d.example.org", service), endpointIP(service, 5)+":")
	}
	writes := env.recorder.take()
	var largest int64
	for _, w := range writes {
		largest = max(largest, w.Size)
	}
	s.Logf("%d changed pods caused %d writes of at most %d bytes", changes, len(writes), largest)
	if len(writes) != changes || largest > 4096 {
		s.Errorf("the writes are %v; want one small write for each change", writes)
	}
}

// measureMemory checks the peak resident memory of each lbkube pod.
func (s site) measureMemory() {
	for name, p := range env.kubelet.podsIn("lbkube") {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", p.process.Load().Pid))
		check(s.T, err)
		_, rest, _ := strings.Cut(string(status), "VmHWM:")
		var kib int
		_, err = fmt.Sscan(rest, &kib)
		check(s.T, err)
		s.Logf("%s used at most %d MiB", name, kib>>10)
		if kib>>10 >= 150 {
			s.Errorf("%s must stay under 150 MiB", name)
		}
	}
}
