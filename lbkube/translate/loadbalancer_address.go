package translate

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
)

// address is the address of a Service in one IP family.
type address struct {
	lb        *loadBalancer
	family    corev1.IPFamily
	requested string
	preferred string // see preferredAddresses
	current   string // the address in the Service's status, which may come from the previous load balancer

	ip  string // the chosen address, or "" if the cluster allocates one
	vip string // the ID of the virtual IP
	// borrowed reports whether the group of another Service declares the virtual IP. If several groups declared a shared
	// virtual IP permanently, its ID could never change, because the cluster rejects a second ID for the same address.
	borrowed bool
	yielded  bool // see yield
}

// settled reports whether the Service keeps the address that it already has.
func (a *address) settled() bool { return a.ip != "" && a.ip == a.current }

func (a *address) mayShare(other *address) bool {
	return a.lb.key != "" && a.lb.key == other.lb.key && a.family == other.family
}

func familyOf(ip netip.Addr) corev1.IPFamily {
	if ip.Is4() {
		return corev1.IPv4Protocol
	}
	return corev1.IPv6Protocol
}

// ipFamilies returns the IP families of a Service, starting with the primary family.
func ipFamilies(svc *corev1.Service) []corev1.IPFamily {
	if len(svc.Spec.IPFamilies) == 0 {
		return []corev1.IPFamily{corev1.IPv4Protocol}
	}
	return svc.Spec.IPFamilies
}

func (t *translation) newLoadBalancer(svc *corev1.Service) *loadBalancer {
	lb := &loadBalancer{Service: svc, key: serviceAnnotation(svc, "share-address", "allow-shared-ip")}
	byFamily := map[corev1.IPFamily]*address{}
	for _, family := range ipFamilies(svc) {
		byFamily[family] = &address{lb: lb, family: family}
		if err := t.cfg.checkFamily(family); err != nil {
			lb.problems = append(lb.problems, err.Error())
		} else {
			lb.addresses = append(lb.addresses, byFamily[family])
		}
	}
	for _, in := range slices.Backward(svc.Status.LoadBalancer.Ingress) {
		ip, err := netip.ParseAddr(in.IP)
		switch {
		case err != nil || byFamily[familyOf(ip)] == nil:
		case t.cfg.checkAddress(ip) != nil: // such as a node's address, from the ServiceLB of k3s
			lb.problems = append(lb.problems, fmt.Sprintf("the previous address %s is replaced, because it is not among the addresses of the lbnode source %q", ip, t.cfg.Source))
		default:
			byFamily[familyOf(ip)].current = ip.String()
		}
	}
	for _, text := range preferredAddresses(svc) {
		if ip, err := netip.ParseAddr(text); err == nil && byFamily[familyOf(ip)] != nil && t.cfg.checkAddress(ip) == nil {
			byFamily[familyOf(ip)].preferred = ip.String()
		}
	}
	for _, text := range splitList(cmp.Or(serviceAnnotation(svc, "addresses", "loadBalancerIPs"), svc.Spec.LoadBalancerIP)) { //nolint:staticcheck // deprecated, but Services still set it
		if ip, err := netip.ParseAddr(text); err != nil || ip.Zone() != "" || byFamily[familyOf(ip)] == nil {
			lb.invalid = fmt.Errorf("the requested address %q is not an IP address in one of the Service's ipFamilies", text)
		} else if a := byFamily[familyOf(ip)]; t.cfg.checkAddress(ip) != nil {
			a.refuse(t.cfg.checkAddress(ip))
		} else {
			a.requested = ip.String()
		}
	}
	return lb
}

// refuse rejects the request for an address. A Service that has an address stays there. If the cluster had to reject
// the request, the Service's other changes would not take effect, such as new source ranges.
func (a *address) refuse(err error) {
	if a.requested = ""; a.current == "" {
		a.lb.invalid = err
	} else {
		a.lb.problems = append(a.lb.problems, fmt.Sprintf("the Service keeps the address %s: %s", a.current, err))
	}
}

// yield gives up the address if Services request each other's addresses in a cycle, and reports whether it did so. Once
// the address has left the status, the other Services move in turn. holders lists the users of each current address.
func (a *address) yield(holders map[string][]*address) bool {
	next := a
	for range len(holders) {
		others := holders[next.requested]
		if next.requested == "" || next.requested == next.current || next.lb.invalid != nil || len(others) != 1 || others[0].yielded {
			return false
		}
		if next = others[0]; next == a {
			a.yielded, a.lb.yielding = true, true
			a.lb.addresses = slices.DeleteFunc(a.lb.addresses, func(other *address) bool { return other == a })
			return true
		}
	}
	return false
}

// assignAddresses chooses the address and the virtual IP for each family of the given Services, which are sorted by age.
// As in MetalLB, a sharing key permits Services to share an address, but does not force them to.
func (t *translation) assignAddresses(services []*loadBalancer) {
	var all []*address
	holders := map[string][]*address{}
	for _, lb := range services {
		for _, a := range lb.addresses {
			all, holders[a.current] = append(all, a), append(holders[a.current], a)
		}
	}
	all = slices.DeleteFunc(all, func(a *address) bool { return a.yield(holders) })
	for _, a := range all {
		if others := holders[a.requested]; a.requested != "" && a.requested != a.current {
			if len(others) > 0 && !slices.ContainsFunc(others, a.mayShare) {
				a.refuse(fmt.Errorf("%s has the address %s; request another address, or give both Services the same sharing key", RefOf(others[0].lb.Service), a.requested))
			} else {
				holders[a.requested] = append(others, a)
			}
		}
		a.ip = cmp.Or(a.requested, a.current)
	}
	for _, a := range all {
		_, reserved := t.claimed["address "+a.preferred]
		if others := holders[a.preferred]; a.ip == "" && a.preferred != "" && (len(others) == 0 && !reserved || slices.ContainsFunc(others, a.mayShare)) {
			a.ip, holders[a.preferred] = a.preferred, append(others, a)
		}
	}
	users := map[string][]*address{}
	for _, a := range all {
		if a.ip == "" && a.lb.key != "" {
			if i := slices.IndexFunc(all, func(other *address) bool { return other.ip != "" && a.mayShare(other) }); i >= 0 {
				a.ip = all[i].ip
			}
		}
		users[a.ip] = append(users[a.ip], a)
	}
	for _, a := range all {
		switch {
		case a.ip == "":
			a.vip = t.vipID([]*address{a})
		case a.vip == "":
			id, declared := t.vipID(users[a.ip]), false
			for _, user := range users[a.ip] {
				user.vip, user.borrowed = id, declared && user.settled()
				declared = declared || user.settled()
			}
		}
	}
}

// vipID returns the ID of the virtual IP for the users of one address. The ID of an allocated address does not include
// the address, so that the ID stays the same when the address appears in a status.
func (t *translation) vipID(users []*address) string {
	first := users[max(0, slices.IndexFunc(users, (*address).settled))]
	key, family := first.lb.key, string(first.family)
	if key == "" {
		return t.cfg.objectID(RefOf(first.lb.Service), family)
	}
	if !slices.ContainsFunc(users, func(a *address) bool { return a.requested != "" }) {
		id := t.cfg.id("shared-"+key, key, family)
		if _, ok := t.claim(id, RefOf(first.lb.Service)); ok || first.ip == "" {
			return id
		}
	}
	return t.cfg.id("shared-"+key, key, first.ip)
}
