package translate

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/lbnode/lbnode/api"
)

// gateway is a set of addresses with listeners. Each Gateway and each IngressClass becomes one.
type gateway struct {
	ref         Ref // the Gateway, or zero for an IngressClass
	group       string
	vips        []api.VIPInput    // the cluster allocates the addresses that are empty
	requested   map[string]string // the address that the owner has set for each virtual IP, by ID
	listeners   []*listener
	rejected    *fault   // why the Gateway is not accepted
	restrictive bool     // see Group
	groups      []string // the groups of the addresses, listeners and certificates
}

// addGateway adds the virtual IPs and the HTTP and HTTPS listeners of a gateway to the result.
func (t *translation) addGateway(g *gateway) {
	add := func(name string) *Group {
		group := &Group{Name: name, VIPs: g.vips, restrictive: g.restrictive}
		t.Groups, g.groups = append(t.Groups, group), append(g.groups, name)
		return group
	}
	own := add(g.group)
	var problems []string
	if g.rejected != nil {
		problems = append(problems, g.rejected.message)
	}
	for _, l := range g.listeners {
		if f := cmp.Or(l.rejected, l.badCertificate); f != nil {
			problems = append(problems, fmt.Sprintf("listener %s: %s", l.Name, f.message))
		}
		if l.fault() != nil {
			continue
		}
		group := own
		if g.groups = append(g.groups, l.secretGroups...); l.group != "" {
			group = add(l.group)
		}
		for i, id := range l.ids {
			group.Listeners = append(group.Listeners, api.ListenerInput{
				ID: id, Address: "vip:" + g.vips[i].ID, Port: int(l.Port), Protocol: strings.ToLower(string(l.Protocol)), Hosts: l.hosts, Certificates: l.certificates,
			})
		}
	}
	own.Error = summarize(problems)
}

// listenerIDs returns the IDs of the gateway's HTTP and HTTPS listeners in lbnode.
func (g *gateway) listenerIDs() (ids []string) {
	for _, l := range g.listeners {
		ids = append(ids, l.ids...)
	}
	return ids
}

// reserveAddresses keeps the addresses that Services have, and those that the operator or a Gateway requests, from
// being adopted. A Service may belong to another load balancer, or to the previous ingress controller.
func (t *translation) reserveAddresses(gateways []*gatewayv1.Gateway) {
	t.reserve(t.cfg.IngressAddress, Ref{})
	for _, gw := range gateways {
		for _, a := range gw.Spec.Addresses {
			t.reserve(a.Value, RefOf(gw))
		}
	}
	for _, svc := range All[*corev1.Service](t.objects) {
		for _, in := range svc.Status.LoadBalancer.Ingress {
			t.reserve(in.IP, RefOf(svc))
		}
	}
	for id, address := range t.cfg.Limits.VIPs {
		t.vipAt[address] = id
	}
}

// reserve claims an address for owner, and reports whether the address is valid and had no claim.
func (t *translation) reserve(text string, owner Ref) (ok bool) {
	if ip, err := netip.ParseAddr(text); err == nil {
		_, ok = t.claim("address "+ip.String(), owner)
	}
	return ok
}

// availableAddress returns the canonical form of an address that the source may use, and that nothing has or requests
// apart from the given gateways. Those must have the same ref.
func (t *translation) availableAddress(text string, gateways ...*gateway) (string, error) {
	ip, err := netip.ParseAddr(text)
	if err != nil {
		return "", fmt.Errorf("%q is not one IP address", text)
	}
	holder, claimed := t.claimed["address "+ip.String()]
	vip, exists := t.vipAt[ip.String()]
	if claimed && holder != gateways[0].ref || exists && !slices.ContainsFunc(gateways, func(g *gateway) bool {
		return slices.ContainsFunc(g.vips, func(v api.VIPInput) bool { return v.ID == vip })
	}) {
		return "", fmt.Errorf("%s is in use; release it, or request another address", ip)
	}
	if err := t.cfg.checkAddress(ip); err != nil {
		return "", err
	}
	return ip.String(), nil
}
