package docker

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"github.com/lbnode/lbnode/api"
)

func created(c container) container {
	c.State.Status, c.NetworkSettings.Ports = "created", nil
	return c
}

func TestAgent_newRouteWaitsForBackend(t *testing.T) {
	t.Parallel()
	l := newLab(t, false)
	l.down.Store(true)
	l.run()
	web := newContainer("web", shopHost)
	l.put(created(web), "create")
	l.await("certificate/d-shop.test", l.objects, strings.Contains)
	if got := l.objects(); strings.Contains(got, routeRef) { // lbctl status would report a route without backends
		t.Fatalf("a created container declares %s", got)
	}
	l.put(at(web, "1"), "start")
	l.serves("1")
	l.await("", l.routes, func(got, _ string) bool { return got != "" || l.downReads.Load() > 3 })
	if got := l.routes(); got != "" {
		t.Fatalf("before the first health check passes, the routes are %s", got)
	}
	l.down.Store(false)
	l.await("/=shop.test", l.routes, equal)

	// The site keeps its route while its only container is replaced.
	l.down.Store(true)
	next := newContainer("next", shopHost)
	l.put(created(next), "create")
	l.put(web, "destroy")
	l.serves("")
	l.put(at(next, "2"), "start")
	l.serves("2")
	if got := l.routes(); got != "/=shop.test" {
		t.Errorf("during the replacement, the routes are %q", got)
	}
}

func TestAgent_startingContainerReservesProtectedPath(t *testing.T) {
	t.Parallel()
	for _, rule := range []string{"lbnode.route.access.allow=10.0.0.0/8", "lbnode.route.auth.forward.pool=shop.test"} {
		l := newLab(t, false)
		l.put(at(newContainer("web", shopHost), "1"), "")
		l.run()
		l.await("/=shop.test", l.routes, equal)
		l.down.Store(true)
		admin := newContainer("admin", shopHost, "lbnode.route.match.path=/admin", rule)
		l.put(created(admin), "create")
		l.await("/=shop.test /admin=404", l.routes, equal)
		l.put(at(admin, "2"), "start")
		l.serves("1 2")
		l.down.Store(false)
		l.await("/admin=shop.test-", l.routes, func(got, want string) bool {
			if !strings.Contains(got, "/admin=") {
				t.Fatalf("%s: the open route serves /admin", rule)
			}
			return strings.Contains(got, want)
		})
	}
}

// A container that fails during its start gets its route, so that the site responds with 503.
func TestAgent_failedStartPublishesRoute(t *testing.T) {
	t.Parallel()
	for name, fail := range map[string]func(*container){
		"exited":    func(c *container) { c.State.Status = "exited" },
		"unhealthy": func(c *container) { c.State.Health.Status = "unhealthy" },
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, false)
			web := at(newContainer("web", shopHost), "1")
			web.State.Health.Status = "starting"
			l.put(web, "")
			l.run()
			l.await("certificate/d-shop.test", l.objects, strings.Contains)
			if got := l.routes(); got != "" {
				t.Fatalf("a starting container has the routes %s", got)
			}
			fail(&web)
			l.put(web, "die")
			l.await("/=shop.test", l.routes, equal)
		})
	}
}

func TestAgent_routeWaitsOnlyUntilLimit(t *testing.T) {
	t.Parallel()
	l := newLab(t, false)
	l.down.Store(true)
	l.startLimit = time.Millisecond
	l.put(at(newContainer("web", shopHost), "1"), "")
	l.run()
	l.await("/=shop.test", l.routes, equal)
}

// The operator's frontend may ask for a password before a route sends its fixed response, so every route must first move
// the client to HTTPS.
func TestSubstituteRoutes_redirectToHTTPS(t *testing.T) {
	t.Parallel()
	for label, want := range map[string]api.RedirectInput{
		"lbnode.https=true":               {Status: 308, Scheme: "https"},
		"lbnode.route.redirect.port=8443": {Status: 308, Scheme: "https", Port: 8443},
		"lbnode.https=false":              {},
	} {
		c, s := created(newContainer("admin", shopHost, "lbnode.route.access.allow=10.0.0.0/8", label)), testSettings()
		c.delaysRoutes = true
		for name, routes := range map[string][]json.RawMessage{
			"placeholder": translate([]container{c}, s)[s.groupName(c)].Objects.Routes,
			"guard":       guard(c.Config.Labels, s).Routes,
		} {
			if len(routes) != 1 {
				t.Fatalf("%s: the %s has the routes %s, want one", label, name, routes)
			}
			if r := decode[api.RouteInput](routes[0]); r.Respond == nil || valueOf(r.Redirect) != want {
				t.Errorf("%s: the %s is %s, want a fixed response and the redirect %+v", label, name, routes[0], want)
			}
		}
	}
}
