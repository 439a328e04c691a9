package conformance

import (
	"encoding/json"
	"errors"
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const shop = "shop.example.org"

// newShop returns a site that serves the host shop, and the address of the site's Gateway.
func newShop(t *testing.T) (site, string) {
	t.Helper()
	s := newSite(t)
	s.deploy("version-1")
	address := s.gateway()
	s.apply(httpRoute("shop", "web"))
	s.awaitBody(address, shop, "version-1")
	return s, address
}

func TestRollingUpdate(t *testing.T) {
	s, address := newShop(t)
	s.underLoad(address, shop, func() {
		for _, version := range []string{"version-2", "version-3", "version-4"} {
			s.deploy(version)
			s.awaitBody(address, shop, version)
		}
	})
}

func TestRestart(t *testing.T) {
	s, address := newShop(t)
	// recovers adds a route after a disruption, and logs how long lbkube takes to serve the route.
	recovers := func(name string, disrupt func()) {
		s.underLoad(address, shop, func() {
			disrupt()
			start := time.Now()
			s.apply(httpRoute(name, "web"))
			s.awaitBody(address, name+".example.org", "version-1")
			t.Logf("%s: a new route was served after %v", name, time.Since(start).Round(time.Millisecond))
		})
	}
	recovers("api-server-killed", func() {
		check(t, env.apiServer.Process.Kill())
		_, err := env.apiServer.Process.Wait()
		check(t, err)
		s.await("the source to report the failure", func() error {
			w, err := writer()
			if err == nil && w.Error == "" {
				err = errors.New("the writer has no error")
			}
			return err
		})
		check(t, env.startAPIServer())
	})
	recovers("lbkube-killed", func() {
		for _, p := range env.kubelet.podsIn("lbkube") {
			check(t, p.process.Load().Kill())
		}
	})
	recovers("active-pod-deleted", func() {
		name := s.activePod().Name
		check(t, env.clientset.CoreV1().Pods("lbkube").Delete(t.Context(), name, metav1.DeleteOptions{}))
		s.await("the pod to exit", func() error {
			if env.kubelet.podsIn("lbkube")[name] != nil {
				return errors.New("the pod still exists")
			}
			return nil
		})
	})
	check(t, env.awaitRollout(t.Context(), "lbkube", "lbkube"))
}

type writerStatus struct{ Holder, Error string }

// writer returns lbkube's lease and error, as lbnode reports them.
func writer() (writerStatus, error) {
	out, err := lbctl("show", "source", "k8s", "-o", "json")
	if err != nil {
		return writerStatus{}, err
	}
	var source struct{ Writers []writerStatus }
	if err := json.Unmarshal([]byte(out), &source); err != nil {
		return writerStatus{}, err
	}
	if len(source.Writers) != 1 {
		return writerStatus{}, fmt.Errorf("the source has %d writers; want 1", len(source.Writers))
	}
	return source.Writers[0], nil
}

// activePod returns the lbkube pod that holds the lease.
func (s site) activePod() (active *pod) {
	s.Helper()
	s.await("a pod to hold the lease", func() error {
		w, err := writer()
		if active = env.kubelet.podsIn("lbkube")[w.Holder]; err == nil && active == nil {
			err = fmt.Errorf("the holder %q is not a pod", w.Holder)
		}
		return err
	})
	return active
}
