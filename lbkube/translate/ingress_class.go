package translate

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/lbnode/lbnode/api"
)

const legacyClassAnnotation = "kubernetes.io/ingress.class"

// The annotations of an IngressClass.
const (
	classAddress  = "lbnode.io/addresses"
	classHarmless = "lbnode.io/harmless-annotations"
	classHSTS     = "lbnode.io/hsts"
)

// classGateway is the gateway of an IngressClass, or of several classes that share an address, with the hosts of their
// Ingresses. One such gateway has no name, and uses the IDs that release 0.3.0 used for all Ingresses.
type classGateway struct {
	gateway
	name     string        // the class that the IDs are derived from, or ""
	vip      *api.VIPInput // the only virtual IP
	classes  []string
	implicit bool                    // whether a class shares the address without having requested it
	hosts    map[string]*ingressHost // keyed by name
}

// ingressClass is an IngressClass with its gateway. The IngressClass is empty if CheckIngresses does not find it.
type ingressClass struct {
	networkingv1.IngressClass
	gateway *classGateway
	problem string // why the class does not get the address that it requests
}

func (t *translation) newClassGateway(name string) *classGateway {
	id := func(part string) []string {
		if name == "" {
			return []string{t.cfg.id("k8s-ingress-"+part, part)}
		}
		return []string{t.cfg.id("k8s-"+name+"-"+part, "IngressClass", name, part)}
	}
	g := &classGateway{name: name, hosts: map[string]*ingressHost{}}
	g.gateway = gateway{group: g.groupName(""), vips: []api.VIPInput{{ID: id("address")[0]}}, requested: map[string]string{}, listeners: []*listener{
		{gateway: &g.gateway, Listener: gatewayv1.Listener{Port: 80, Protocol: gatewayv1.HTTPProtocolType}, ids: id("http")},
		// Without hosts, the HTTPS listener could present the certificates of other owners, which the cluster forbids.
		{gateway: &g.gateway, Listener: gatewayv1.Listener{Port: 443, Protocol: gatewayv1.HTTPSProtocolType}, ids: id("https"), hosts: t.cfg.restrictedHosts(), group: g.groupName("-https")},
	}}
	g.vip = &g.vips[0]
	if ip, err := netip.ParseAddr(t.cfg.Limits.VIPs[g.vip.ID]); err == nil && t.cfg.checkAddress(ip) == nil {
		g.vip.Address = ip.String()
	}
	return g
}

// groupName returns the name of one of the gateway's groups. variant is "" or "-https".
func (g *classGateway) groupName(variant string, host ...string) string {
	if g.name == "" {
		return groupName(append([]string{"ingress" + variant}, host...)...)
	}
	return groupName(append([]string{"ingressclass" + variant, g.name}, host...)...)
}

// key returns a text that identifies a host of the gateway in IDs.
func (g *classGateway) key(host string) string { return strings.TrimSuffix(host+" "+g.name, " ") }

func isDefaultClass(c *networkingv1.IngressClass) bool {
	return c.Annotations[networkingv1.AnnotationIsDefaultIngressClass] == "true"
}

// ingressesByClass returns the Ingresses of each class. The newest default among classes gets those without a class.
func ingressesByClass(objects *Objects, classes []*networkingv1.IngressClass) map[string][]*networkingv1.Ingress {
	fallback, byClass := "", map[string][]*networkingv1.Ingress{}
	for _, c := range classes {
		if isDefaultClass(c) {
			fallback = c.Name
		}
	}
	for _, o := range All[*networkingv1.Ingress](objects) {
		name := cmp.Or(valueOr(o.Spec.IngressClassName, o.Annotations[legacyClassAnnotation]), fallback)
		byClass[name] = append(byClass[name], o)
	}
	return byClass
}

// addIngressClasses adds the gateways of lbkube's classes, and returns the class of each Ingress to serve. A gateway
// exists even without Ingresses, so that its address stays the same while Ingresses come and go.
func (t *translation) addIngressClasses() map[*networkingv1.Ingress]*ingressClass {
	classes := slices.DeleteFunc(All[*networkingv1.IngressClass](t.objects), func(c *networkingv1.IngressClass) bool { return c.Spec.Controller != t.cfg.Controller })
	byClass, a := ingressesByClass(t.objects, classes), t.newClassAddresses(classes)
	served, inUse := map[*networkingv1.Ingress]*ingressClass{}, map[*classGateway]bool{}
	for _, o := range classes {
		class := a.assign(o, byClass[o.Name])
		for _, in := range byClass[o.Name] {
			served[in], inUse[class.gateway] = class, true
		}
	}
	gateways := slices.DeleteFunc(a.gateways, func(g *classGateway) bool { return len(g.classes) == 0 })
	for _, g := range gateways {
		if !inUse[g] { // the HTTPS listener would keep the operator from removing the last of its hosts from the source
			g.listeners = g.listeners[:1]
		}
		t.addGateway(&g.gateway)
	}
	for name, ingresses := range byClass {
		// If the class exists, its controller replaces the status, and may publish an address of lbnode on purpose.
		if t.objects.Get(Ref{"IngressClass", "", name}) == nil {
			for _, o := range ingresses {
				t.withdrawAddress(o, gateways)
			}
		}
	}
	return served
}

// withdrawAddress removes the addresses of the gateways from the status of an Ingress that they do not serve.
func (t *translation) withdrawAddress(o *networkingv1.Ingress, gateways []*classGateway) {
	if len(o.Status.LoadBalancer.Ingress) == 0 {
		return
	}
	var groups []string
	for _, g := range gateways {
		groups = append(groups, g.group)
	}
	t.setStatus(o, groups, func(o Object, states States) {
		status := &o.(*networkingv1.Ingress).Status.LoadBalancer
		status.Ingress = slices.DeleteFunc(status.Ingress, func(in networkingv1.IngressLoadBalancerIngress) bool {
			return in.IP != "" && slices.ContainsFunc(gateways, func(g *classGateway) bool { return states(g.group).Addresses[g.vip.ID] == in.IP })
		})
	})
}

// classAddresses assigns IngressClasses to gateways. An IngressClass has no status, so the previous assignment follows
// from the virtual IPs in the cluster and from the statuses of the Ingresses.
type classAddresses struct {
	*translation
	gateways []*classGateway // the unnamed gateway, and then one for each class
	own      []*gateway      // the same gateways, for availableAddress
}

func (t *translation) newClassAddresses(classes []*networkingv1.IngressClass) *classAddresses {
	unnamed := t.newClassGateway("")
	unnamed.requested[unnamed.vip.ID], unnamed.vip.Address = t.cfg.IngressAddress, cmp.Or(t.cfg.IngressAddress, unnamed.vip.Address)
	a := &classAddresses{translation: t, gateways: []*classGateway{unnamed}, own: []*gateway{&unnamed.gateway}}
	for _, c := range classes {
		g := t.newClassGateway(c.Name)
		a.gateways, a.own = append(a.gateways, g), append(a.own, &g.gateway)
	}
	for _, g := range t.Groups { // Services that have no status yet
		for _, vip := range g.VIPs {
			t.reserve(vip.Address, Ref{Kind: "Service"})
		}
	}
	for i, c := range classes { // no other class may join a gateway that is about to move
		if requested, _ := a.requestedAddress(c); requested != "" && requested != a.gateways[i+1].vip.Address { // assign reports the error
			a.gateways[i+1].vip.Address = ""
		}
	}
	return a
}

// assign returns a class with its gateway. The classes must be assigned in order of age.
func (a *classAddresses) assign(o *networkingv1.IngressClass, ingresses []*networkingv1.Ingress) *ingressClass {
	class := &ingressClass{IngressClass: *o}
	unnamed, own := a.gateways[0], a.find(func(g *classGateway) bool { return g.name == o.Name })
	requested, err := a.requestedAddress(o)
	if err != nil {
		class.problem = fmt.Sprintf("the annotation %s of %s is ignored: %s", classAddress, RefOf(o), err)
	}
	published := a.publishedAddress(ingresses)
	holder := a.find(func(g *classGateway) bool {
		return g.vip.Address != "" && g.vip.Address == cmp.Or(requested, published)
	})
	g := own
	switch {
	case requested != "":
		g = cmp.Or(holder, own)
		g.requested[g.vip.ID], g.vip.Address = requested, requested
	case own.vip.Address != "":
	case len(unnamed.classes) == 0 && (holder == nil || holder == unnamed):
		g = unnamed
	// A class keeps sharing an address, as all classes did in release 0.3.0. But if the class is new, or the address was
	// not shared, its Ingresses have the address only because they have just moved there.
	case a.cfg.IngressAddress != "", holder != nil && o.CreationTimestamp.Time.Before(a.cfg.Started) && hasShared(ingresses, published):
		g = cmp.Or(holder, unnamed)
		g.implicit = true
	}
	if g.vip.Address == "" && holder == nil {
		g.vip.Address = published
	}
	g.classes, class.gateway = append(g.classes, o.Name), g
	return class
}

// ingressStatus returns the status of the gateway's Ingresses. It lists the ports only if the address belongs to a single
// class. Release 0.3.0 never listed them, so the status tells a later run of lbkube whether the address was shared.
func (g *classGateway) ingressStatus(address string) []networkingv1.IngressLoadBalancerIngress {
	status := networkingv1.IngressLoadBalancerIngress{IP: address}
	if len(g.classes) == 1 {
		status.Ports = []networkingv1.IngressPortStatus{{Port: 80, Protocol: corev1.ProtocolTCP}, {Port: 443, Protocol: corev1.ProtocolTCP}}
	}
	return []networkingv1.IngressLoadBalancerIngress{status}
}

// hasShared reports whether one of the Ingresses got the address as a shared one; see ingressStatus.
func hasShared(ingresses []*networkingv1.Ingress, address string) bool {
	return slices.ContainsFunc(ingresses, func(o *networkingv1.Ingress) bool {
		return slices.ContainsFunc(o.Status.LoadBalancer.Ingress, func(in networkingv1.IngressLoadBalancerIngress) bool { return in.IP == address && len(in.Ports) == 0 })
	})
}

func (a *classAddresses) find(match func(*classGateway) bool) *classGateway {
	if i := slices.IndexFunc(a.gateways, match); i >= 0 {
		return a.gateways[i]
	}
	return nil
}

// requestedAddress returns the address in the annotation of a class, or "".
func (a *classAddresses) requestedAddress(o *networkingv1.IngressClass) (string, error) {
	text := strings.TrimSpace(o.Annotations[classAddress])
	if text == "" || a.find(func(g *classGateway) bool { return g.vip.Address == text }) != nil {
		return text, nil
	}
	return a.availableAddress(text, a.own...)
}

// publishedAddress returns the usable address that is most frequent in the statuses of Ingresses, or "".
func (a *classAddresses) publishedAddress(ingresses []*networkingv1.Ingress) (address string) {
	counts := map[string]int{}
	for _, o := range ingresses {
		for _, in := range o.Status.LoadBalancer.Ingress {
			if ip, err := a.availableAddress(in.IP, a.own...); err == nil {
				counts[ip]++
			}
		}
	}
	for _, candidate := range slices.Sorted(maps.Keys(counts)) {
		if counts[candidate] > counts[address] {
			address = candidate
		}
	}
	return address
}

// checkClass reports the problems of an Ingress's class.
func (in *ingress) checkClass() {
	if in.class.problem != "" {
		in.warn("%s", in.class.problem)
	}
	if g := in.class.gateway; g.implicit && len(g.classes) > 1 {
		in.warn("the classes %s share one address; set the annotation %s of each IngressClass, to the same address to keep it, or to different ones",
			strings.Join(g.classes, ", "), classAddress)
	}
}
