package conformance

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
)

// TestAdoption checks that a Service keeps the address that its previous load balancer wrote to its status.
func TestAdoption(t *testing.T) {
	const address = "10.77.1.230"
	s := newSite(t)
	s.deploy("version-1")
	s.apply(`
apiVersion: v1
kind: Service
metadata: {name: old}
spec: {type: LoadBalancer, loadBalancerClass: example.org/metallb, selector: {app: web}, ports: [{port: 80, targetPort: 3000}]}
`)
	var service corev1.Service
	check(t, s.get("old", &service))
	service.Status.LoadBalancer.Ingress = []corev1.LoadBalancerIngress{{IP: address}}
	check(t, env.client.Status().Update(t.Context(), &service))

	// A Service's class cannot change, so lbkube restarts with another class to take the Service over.
	s.restartLbkube("LBKUBE_LOAD_BALANCER_CLASS", "example.org/metallb")
	defer s.restartLbkube("LBKUBE_LOAD_BALANCER_CLASS", "lbnode.io/lbkube")
	s.awaitBody(address, "", "version-1")
	s.await("the status to have ipMode Proxy", func() error {
		err := s.get("old", &service)
		if in := service.Status.LoadBalancer.Ingress; err == nil && (len(in) != 1 || in[0].IP != address || *in[0].IPMode != corev1.LoadBalancerIPModeProxy) {
			err = fmt.Errorf("the status is %v", in)
		}
		return err
	})
}
