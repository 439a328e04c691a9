package translate

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/lbnode/lbnode/api"
)

// serviceAnnotation returns the value of a Service annotation, under lbkube's name or one of MetalLB's names.
func serviceAnnotation(svc *corev1.Service, name, metalLB string) string {
	a := svc.Annotations
	return cmp.Or(a["lbnode.io/"+name], a["metallb.io/"+metalLB], a["metallb.universe.tf/"+metalLB])
}

// splitList splits a comma-separated list, and omits empty entries.
func splitList(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return r == ',' || r == ' ' || r == '\n' || r == '\t' })
}

// parseRanges parses a list of IP addresses and CIDR ranges.
func parseRanges(entries []string) ([]string, error) {
	var out []string
	for _, entry := range entries {
		entry = strings.TrimSpace(entry)
		if prefix, err := netip.ParsePrefix(entry); err == nil {
			entry = prefix.Masked().String()
		} else if ip, err := netip.ParseAddr(entry); err != nil || ip.Zone() != "" {
			return nil, fmt.Errorf("%q is not an IP address or CIDR range", entry)
		}
		out = append(out, entry)
	}
	return out, nil
}

func familyOf(ip netip.Addr) corev1.IPFamily {
	if ip.Is4() {
		return corev1.IPv4Protocol
	}
	return corev1.IPv6Protocol
}

// loadBalancer is a Service of type LoadBalancer that lbkube serves.
type loadBalancer struct {
	*corev1.Service
	vips      []string // the ID of the virtual IP for each of the families
	families  []corev1.IPFamily
	requested map[corev1.IPFamily]string
	invalid   error // why the Service cannot be served at all
}

func (t *translation) addLoadBalancers() {
	var services []*loadBalancer
	for _, svc := range All[*corev1.Service](t.objects) {
		class := valueOr(svc.Spec.LoadBalancerClass, "")
		if svc.Spec.Type == corev1.ServiceTypeLoadBalancer && (class == "" && t.cfg.DefaultLoadBalancer || class != "" && class == t.cfg.LoadBalancerClass) {
			services = append(services, t.newLoadBalancer(svc))
		}
	}
	// Services that share a virtual IP must declare the same address for it. A requested address takes precedence over
	// the address in a Service's status, which may come from the previous load balancer.
	addresses := map[string]string{}
	for _, lb := range services {
		for i, family := range lb.families {
			addresses[lb.vips[i]] = cmp.Or(addresses[lb.vips[i]], lb.requested[family])
		}
	}
	for _, lb := range services {
		for _, in := range lb.Status.LoadBalancer.Ingress {
			if ip, err := netip.ParseAddr(in.IP); err == nil && slices.Contains(lb.families, familyOf(ip)) {
				id := lb.vips[slices.Index(lb.families, familyOf(ip))]
				addresses[id] = cmp.Or(addresses[id], ip.String())
			}
		}
	}
	for _, lb := range services {
		t.addLoadBalancer(lb, addresses)
	}
}

func (t *translation) newLoadBalancer(svc *corev1.Service) *loadBalancer {
	lb := &loadBalancer{Service: svc, families: svc.Spec.IPFamilies, requested: map[corev1.IPFamily]string{}}
	if len(lb.families) == 0 {
		lb.families = []corev1.IPFamily{corev1.IPv4Protocol}
	}
	for _, text := range splitList(cmp.Or(serviceAnnotation(svc, "addresses", "loadBalancerIPs"), svc.Spec.LoadBalancerIP)) {
		if ip, err := netip.ParseAddr(text); err == nil && slices.Contains(lb.families, familyOf(ip)) {
			lb.requested[familyOf(ip)] = ip.String()
		} else {
			lb.invalid = fmt.Errorf("the requested address %q is not an IP address in one of the Service's ipFamilies", text)
		}
	}
	key := serviceAnnotation(svc, "share-address", "allow-shared-ip")
	for _, family := range lb.families {
		id := t.cfg.objectID(RefOf(svc), string(family))
		if key != "" {
			id = t.cfg.id("shared-"+key, key, string(family))
		}
		lb.vips = append(lb.vips, id)
	}
	return lb
}

func (t *translation) addLoadBalancer(lb *loadBalancer, addresses map[string]string) {
	g := &Group{Name: groupName("loadbalancer", lb.Namespace, lb.Name)}
	for i, id := range lb.vips {
		family := lb.families[i]
		if want := lb.requested[family]; want != "" && want != addresses[id] {
			lb.invalid = fmt.Errorf("an older Service with the same sharing key has the address %s; request that address or change the key", addresses[id])
		}
		g.VIPs = append(g.VIPs, api.VIPInput{ID: id, Address: cmp.Or(addresses[id], strings.ToLower(string(family)))})
	}
	g.Error = summarize(t.addServiceStreams(lb, g))
	t.Groups = append(t.Groups, g)
	t.setStatus(lb.Service, []string{g.Name}, func(o Object, states States) {
		if s := states(g.Name); s.Serving && len(g.Streams) > 0 {
			status := &o.(*corev1.Service).Status.LoadBalancer
			status.Ingress = nil
			for _, id := range lb.vips {
				// With the default mode, kube-proxy on the node that holds the address would intercept the traffic.
				status.Ingress = append(status.Ingress, corev1.LoadBalancerIngress{IP: s.Addresses[id], IPMode: new(corev1.LoadBalancerIPModeProxy)})
			}
		}
	}).Warning = g.Error
}

// addServiceStreams adds a stream to g for each port and address of a Service, and returns the problems it finds.
func (t *translation) addServiceStreams(lb *loadBalancer, g *Group) (problems []string) {
	var template api.StreamInput
	ranges := lb.Spec.LoadBalancerSourceRanges
	if len(ranges) == 0 {
		ranges = splitList(lb.Annotations[corev1.AnnotationLoadBalancerSourceRangesKey])
	}
	if allow, err := parseRanges(ranges); err != nil {
		lb.invalid = fmt.Errorf("loadBalancerSourceRanges: %w", err)
	} else if allow != nil {
		template.Access = &api.AccessInput{Allow: allow}
	}
	proxyProtocol := lb.Annotations["lbnode.io/proxy-protocol"]
	if !slices.Contains([]string{"", "v1", "v2"}, proxyProtocol) {
		lb.invalid = fmt.Errorf("the annotation lbnode.io/proxy-protocol must be v1 or v2, got %q", proxyProtocol)
	}
	if lb.invalid != nil {
		return []string{"the Service is not served: " + lb.invalid.Error()}
	}
	if lb.Spec.SessionAffinity == corev1.ServiceAffinityClientIP {
		template.Algorithm = "ip_hash"
	}
	ref := RefOf(lb.Service)
	for _, port := range lb.Spec.Ports {
		s, number := template, strconv.Itoa(int(port.Port))
		s.Protocol, s.Port = strings.ToLower(string(cmp.Or(port.Protocol, corev1.ProtocolTCP))), int(port.Port)
		opts := poolOptions{udp: true}
		if s.Protocol == api.StreamTCP {
			opts = poolOptions{proxyProtocol: proxyProtocol}
		} else if s.Protocol != api.StreamUDP {
			problems = append(problems, fmt.Sprintf("port %s has the unsupported protocol %s; use TCP or UDP", number, port.Protocol))
			continue
		}
		if err := t.cfg.checkPort(port.Port); err != nil {
			problems = appendNew(problems, err.Error())
			continue
		}
		var f *fault
		if s.BackendPool, f = t.usePort(ref, port.Port, "", opts); f != nil {
			problems = appendNew(problems, f.message)
			continue
		}
		for i, vip := range lb.vips {
			if holder, ok := t.claim(vip+"/"+s.Protocol+"/"+number, ref); !ok {
				problems = appendNew(problems, fmt.Sprintf("%s already uses port %s on the shared address; change the port or the sharing key", holder, number))
				continue
			}
			s.ID, s.Address = t.cfg.objectID(ref, s.Protocol, number, string(lb.families[i])), "vip:"+vip
			g.Streams = append(g.Streams, s)
		}
	}
	return problems
}
