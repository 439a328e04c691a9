package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"flag"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/lbnode/lbnode/test/testenv"
)

var containersFlag = flag.String("e2e.containers", "", "run TestContainers with this engine from PATH: dockerd or podman")

// containerLab is a cluster of three nodes. Two of their hosts also run containers.
type containerLab struct {
	*lan
	token string // an admin token, once the cluster has one
	web   *http.Client
}

// Labels on the containers of two real engines become sites, and no request fails when a container or an engine stops.
func TestContainers(t *testing.T) {
	if *containersFlag == "" {
		t.Skip("needs -e2e.containers")
	}
	testenv.Program(t, *containersFlag)
	l, token := newContainerLab(t)
	image := containerImage(t)
	h1, h2 := l.containerHost(0, token, image), l.containerHost(1, token, image)
	published := func(int) int { return 0 }
	if *containersFlag == "podman" { // Podman needs a firewall program to publish ports
		published = func(port int) int { return port }
	}

	h1.run("blog", published(3000), "lbnode.host=blog.example.org")
	l.reaches("blog.example.org", "blog")
	if a, err := exchange(l.web, http.MethodGet, "http://blog.example.org/", nil); err != nil || !strings.HasPrefix(a.header.Get("Location"), "https://blog.example.org") {
		t.Errorf("plain HTTP got %v, %v, want a redirect to HTTPS", a, err)
	}

	l.newSites(h1, published)
	l.protectedPath(h2, published(3006), "blog.example.org")
	l.protectedFrontend(h2, published(3007))
	l.sameProject(h1, h2, published(3008))
	l.foreignLogin(h1, published(3009))
	if *containersFlag != "podman" {
		l.servicesBehindVPN(h2)
	}

	shop := []string{"lbnode.host=shop.example.org", "com.docker.compose.project=shop", "com.docker.compose.service=web"}
	h1.run("shop-a", published(3001), shop...)
	l.reaches("shop.example.org", "shop-a")
	l.underLoad("scale-up", "shop.example.org", func() {
		h2.create("shop-b", published(3001), time.Second, shop...) // Docker accepts connections before the server listens
		h2.start("shop-b")
		l.reaches("shop.example.org", "shop-a", "shop-b")
	})
	l.prints("host2-shop-b", "show", "backends", "--pool", "shop.web")
	l.underLoad("lbagent stop", "shop.example.org", func() {
		for range 5 {
			if out, err := h2.lbagent("stop", "shop-b").CombinedOutput(); err != nil || strings.Count(string(out), "\n") != 2 {
				t.Errorf("lbagent stop: %v\n%s", err, out)
			}
			h2.start("shop-b")
			l.reaches("shop.example.org", "shop-a", "shop-b")
		}
	})
	if out, err := h2.lbagent("drain", "shop-b").CombinedOutput(); err != nil {
		t.Errorf("lbagent drain: %v\n%s", err, out)
	}
	h2.must(http.MethodPost, "/containers/shop-b/restart", nil)
	l.reaches("shop.example.org", "shop-a", "shop-b")

	// A replacement with access rules is never reached through the old route, and its rules apply once the old container stops.
	h2.run("blog-private", published(3005), "lbnode.host=blog.example.org", "lbnode.route.access.allow=192.0.2.0/24")
	l.prints("conflict", "show", "groups", "docker")
	h1.must(http.MethodDelete, "/containers/blog?force=1", nil)
	eventually(t, time.Minute, "the new rules apply", func() error {
		a, err := exchange(l.web, http.MethodGet, "https://blog.example.org/", nil)
		if string(a.body) == "blog-private" {
			t.Fatal("the container with access rules served a forbidden client")
		}
		if a.status != http.StatusForbidden {
			return fmt.Errorf("got %v: %w", a, err)
		}
		return nil
	})

	h1.run("typo", published(3002), "lbnode.host=admin.example.org", "lbnode.https=false", "lbnode.route.access.alow=10.0.0.0/8")
	h2.run("invalid", published(3002), "lbnode.host=admin.example.org", "lbnode.https=false", "lbnode.route.access.allow=10.0.0.0/99")
	l.prints(`there is no field "alow"`, "show", "source", "docker")
	l.prints("label lbnode.route.access.allow[0]: ", "show", "groups", "docker")
	l.prints("docker", "status")
	if a, err := exchange(l.web, http.MethodGet, "http://admin.example.org/", nil); err != nil || a.status != http.StatusServiceUnavailable {
		t.Errorf("the site with invalid access rules responds with %v, %v", a, err)
	}

	// Without iptables, published ports depend on a child process of dockerd, so this container uses the host's network.
	h2.run("api", 3003, "lbnode.host=api.example.org")
	l.reaches("api.example.org", "api")
	l.underLoad("engine restart", "api.example.org", func() {
		h2.toggleEngine()
		l.prints("container engine", "show", "source", "docker")
		h2.toggleEngine()
		h2.awaitEngine()
		h2.run("news", 3004, "lbnode.host=news.example.org")
		l.reaches("news.example.org", "news")
	})
}

// newContainerLab starts the cluster and returns a token for its source.
func newContainerLab(t *testing.T) (_ *containerLab, token string) {
	t.Helper()
	l := &containerLab{lan: newLAN(t, 3)}
	for i := range 3 {
		l.add("--proxy-tls-addr", fmt.Sprintf("10.199.2.%d:443", i+1))
	}
	l.start()
	l.lbctl("add", "issuer", "local", "--directory", "local")
	l.lbctl("add", "source", "docker", "--host", "*.example.org", "--ports", "2222", "--uses", "issuer/local")
	l.token = l.lbctl("token", "create", "root", "--role", "admin")
	token = l.lbctl("token", "create", "agents", "--source", "docker")
	roots := x509.NewCertPool()
	eventually(t, formTime, "the local CA has a root", func() error {
		if out, err := l.tryLbctl("show", "root"); !roots.AppendCertsFromPEM([]byte(out)) {
			return fmt.Errorf("lbctl printed %q: %w", out, err)
		}
		return nil
	})
	var turn atomic.Uint32
	dial := func(ctx context.Context, network, addr string) (net.Conn, error) {
		port := "8080"
		if strings.HasSuffix(addr, ":443") {
			port = "443"
		}
		return dialFrom(l.sw())(ctx, network, fmt.Sprintf("10.199.2.%d:%s", turn.Add(1)%3+1, port))
	}
	l.web = siteClient("", "", nil)
	l.web.Transport = &http.Transport{DialContext: dial, TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}
	return l, token
}

func (l *containerLab) tryLbctl(args ...string) (string, error) {
	cmd := ctl{netns: l.host(0), env: []string{"LBCTL_TOKEN=" + l.token}}.command(l.t.Context(), l.t.TempDir(), args...)
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("lbctl %q: %w: %s", args, err, stderr.String())
	}
	return strings.TrimSpace(string(out)), err
}

func (l *containerLab) lbctl(args ...string) string {
	l.t.Helper()
	out, err := l.tryLbctl(args...)
	if err != nil {
		l.t.Fatal(err)
	}
	return out
}

// prints waits until the output of an lbctl command contains want.
func (l *containerLab) prints(want string, args ...string) {
	l.t.Helper()
	eventually(l.t, time.Minute, "lbctl prints "+want, func() error {
		out, err := l.tryLbctl(args...)
		if !strings.Contains(out, want) {
			return fmt.Errorf("got %s: %w", out, err)
		}
		l.t.Logf("lbctl %s\n%s", strings.Join(args, " "), out)
		return nil
	})
}

// reaches waits until a series of HTTPS requests through all nodes succeeds and reaches each of the containers.
func (l *containerLab) reaches(host string, containers ...string) {
	l.t.Helper()
	eventually(l.t, time.Minute, host+" is served", func() error {
		seen := ""
		for range 12 {
			a, err := exchange(l.web, http.MethodGet, "https://"+host+"/", nil)
			if err != nil || a.status != http.StatusOK {
				return fmt.Errorf("got %v: %w", a, err)
			}
			seen += " " + string(a.body)
		}
		if !containsAll(seen, containers) {
			return fmt.Errorf("the responses came from%s", seen)
		}
		return nil
	})
}

// underLoad runs action while clients send POST requests, which the nodes cannot repeat. No request may fail.
func (l *containerLab) underLoad(what, host string, action func()) {
	l.t.Helper()
	var sent, failed atomic.Int64
	var done atomic.Bool
	var wg sync.WaitGroup
	for range 8 {
		wg.Go(func() {
			for !done.Load() {
				sent.Add(1)
				if a, err := exchange(l.web, http.MethodPost, "https://"+host+"/", "order"); (err != nil || a.status != http.StatusOK) && failed.Add(1) <= 3 {
					l.t.Errorf("%s: a request failed: %v, %v", what, a, err)
				}
			}
		})
	}
	defer func() {
		done.Store(true)
		wg.Wait()
		l.t.Logf("%s: %d of %d requests failed", what, failed.Load(), sent.Load())
	}()
	action()
}
