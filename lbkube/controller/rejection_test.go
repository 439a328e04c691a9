package controller

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/lbkube/translate"
	"github.com/lbnode/lbnode/sourcesync"
)

// rejectingSink rejects the forms of one group that contain a text, and remembers the last form that it accepted.
type rejectingSink struct {
	*fakeSink
	group, reject, accepted string
}

func (s *rejectingSink) wanted() string {
	o := s.groups[s.group].Objects
	return fmt.Sprintf("%s", slices.Concat(o.VIPs, o.Routes, o.Streams))
}

func (s *rejectingSink) Status(name string) (sourcesync.Status, bool) {
	if name != s.group {
		return s.fakeSink.Status(name)
	}
	if strings.Contains(s.wanted(), s.reject) {
		return sourcesync.Status{Err: errors.New("rejected"), Group: api.Group{Objects: []string{"route/old"}}}, true
	}
	s.accepted = s.wanted()
	return s.fakeSink.Status(name)
}

func TestApply_closesRejectedGroups(t *testing.T) {
	base := "{apiVersion: networking.k8s.io/v1, kind: IngressClass, metadata: {name: lb}, spec: {controller: lb}}\n" + serviceManifest("x")
	open := ingressManifest(1, "x")
	guarded := strings.Replace(open, "name: i,", "name: i, annotations: {nginx.ingress.kubernetes.io/whitelist-source-range: 10.0.0.0/8},", 1)
	service := strings.Replace(serviceManifest("s"), "spec: {", "spec: {type: LoadBalancer, loadBalancerIP: 192.0.2.9, loadBalancerSourceRanges: [10.0.0.0/8], ", 1)
	const ingress = "ingress:a:i:_"
	for _, tc := range []struct{ name, manifest, group, reject, want string }{
		{"no access rule", open, ingress, "backend_pool", "previous"},
		{"access rule", guarded, ingress, "backend_pool", `"status":503`},
		{"rejected host", guarded, ingress, "match", "[]"},
		{"rejected host with a second Ingress", guarded + strings.Replace(open, "name: i,", "name: j,", 1), ingress, "match", "previous"},
		{"source ranges", service, "loadbalancer:a:s", "192.0.2.9", `[{"id":"a-s-ipv4`},
	} {
		c, fake := newController(t, http.NotFound)
		sink := &rejectingSink{fakeSink: fake, group: tc.group, reject: tc.reject, accepted: "previous"}
		c.sink = sink
		var objects translate.Objects
		if err := Decode(strings.NewReader(base+tc.manifest), &objects); err != nil {
			t.Fatal(err)
		}
		for _, o := range slices.Concat(all[*corev1.Service](&objects), all[*networkingv1.Ingress](&objects), all[*networkingv1.IngressClass](&objects)) {
			c.put(o)
		}
		for range 4 {
			c.apply(c.takeChanges())
			if c.groupState(tc.group).Serving {
				t.Errorf("%s: the rejected group is reported as served", tc.name)
			}
		}
		if !strings.Contains(sink.accepted, tc.want) || strings.Contains(sink.accepted, "backend_pool") {
			t.Errorf("%s: the form in effect is %s, want %s and no pool", tc.name, sink.accepted, tc.want)
		}
		if c.groupState(tc.group).Rejected == "" {
			t.Errorf("%s: the sink retries %s, want the rejected form", tc.name, sink.wanted())
		}
	}
}
