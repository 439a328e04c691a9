package translate

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/lbnode/lbnode/api"
)

// supportedFeatures returns the Gateway API features that lbkube implements, in alphabetical order.
func supportedFeatures() []gatewayv1.SupportedFeature {
	var out []gatewayv1.SupportedFeature
	for _, name := range []gatewayv1.FeatureName{
		"BackendTLSPolicy", "GRPCRoute", "GRPCRouteNamedRouteRule", "Gateway", "GatewayAddressEmpty", "GatewayHTTPListenerIsolation",
		"GatewayHTTPSListenerDetectMisdirectedRequests", "GatewayPort8080", "GatewayStaticAddresses", "HTTPRoute",
		"HTTPRoute303RedirectStatusCode", "HTTPRoute307RedirectStatusCode", "HTTPRoute308RedirectStatusCode",
		"HTTPRouteBackendProtocolH2C", "HTTPRouteBackendProtocolWebSocket", "HTTPRouteBackendTimeout",
		"HTTPRouteDestinationPortMatching", "HTTPRouteHostRewrite", "HTTPRouteMethodMatching", "HTTPRouteNamedRouteRule",
		"HTTPRouteParentRefPort", "HTTPRoutePathRedirect", "HTTPRoutePathRewrite", "HTTPRoutePortRedirect",
		"HTTPRouteQueryParamMatching", "HTTPRouteRequestMirror", "HTTPRouteRequestPercentageMirror", "HTTPRouteRequestTimeout",
		"HTTPRouteResponseHeaderModification", "HTTPRouteSchemeRedirect", "ReferenceGrant", "TCPRoute", "TLSRoute",
		"TLSRouteModeMixed", "TLSRouteModeTerminate", "UDPRoute",
	} {
		out = append(out, gatewayv1.SupportedFeature{Name: name})
	}
	return out
}

func (t *translation) addGateways() {
	classes := map[gatewayv1.ObjectName]*fault{}
	for _, class := range All[*gatewayv1.GatewayClass](t.objects) {
		if string(class.Spec.ControllerName) != t.cfg.Controller {
			continue
		}
		var f *fault
		if class.Spec.ParametersRef != nil {
			f = newFault(gatewayv1.GatewayClassReasonInvalidParameters, "lbkube has no parameters; remove parametersRef from GatewayClass "+class.Name)
		}
		classes[gatewayv1.ObjectName(class.Name)] = f
		t.setStatus(class, nil, func(o Object, _ States) {
			status := &o.(*gatewayv1.GatewayClass).Status
			setConditions(&status.Conditions, class.Generation, condition(accepted, f))
			status.SupportedFeatures = supportedFeatures()
		})
	}
	gateways := slices.DeleteFunc(All[*gatewayv1.Gateway](t.objects), func(gw *gatewayv1.Gateway) bool {
		_, served := classes[gw.Spec.GatewayClassName]
		return !served
	})
	t.reserveAddresses(gateways)
	for _, gw := range gateways {
		g := t.readGateway(gw, classes[gw.Spec.GatewayClassName])
		t.gateways[g.ref] = g
		t.addGateway(g)
		t.setStatus(gw, g.groups, func(o Object, states States) { g.setStatus(&o.(*gatewayv1.Gateway).Status, gw.Generation, states) })
	}
}

func (t *translation) readGateway(gw *gatewayv1.Gateway, classFault *fault) *gateway {
	g := &gateway{ref: RefOf(gw), group: RefOf(gw).group(), requested: map[string]string{}, restrictive: gw.Spec.TLS != nil && gw.Spec.TLS.Frontend != nil}
	g.vips, g.rejected = t.gatewayAddresses(gw)
	for i, vip := range g.vips {
		// The status restores the address after the cluster has lost it, so that DNS records and port forwards stay valid.
		if g.requested[vip.ID] = vip.Address; vip.Address == "" && i < len(gw.Status.Addresses) {
			if address, err := t.availableAddress(gw.Status.Addresses[i].Value, g); err == nil && t.reserve(address, g.ref) {
				g.vips[i].Address = address
			}
		}
	}
	if infra := gw.Spec.Infrastructure; infra != nil && infra.ParametersRef != nil {
		g.rejected = newFault(gatewayv1.GatewayReasonInvalidParameters, "lbkube has no parameters; remove infrastructure.parametersRef")
	}
	g.rejected = cmp.Or(classFault, g.rejected)
	for _, spec := range gw.Spec.Listeners {
		g.listeners = append(g.listeners, t.newListener(g, gw, spec))
	}
	markConflicts(g.listeners)
	if !slices.ContainsFunc(g.listeners, func(l *listener) bool { return l.rejected == nil }) {
		g.rejected = cmp.Or(g.rejected, newFault(gatewayv1.GatewayReasonListenersNotValid, "no listener is valid; see the conditions of the listeners"))
	}
	return g
}

// gatewayAddresses returns the virtual IPs of a Gateway. Their IDs do not depend on the addresses, so that a Gateway
// can pin the address that was allocated for it.
func (t *translation) gatewayAddresses(gw *gatewayv1.Gateway) ([]api.VIPInput, *fault) {
	addresses := gw.Spec.Addresses
	if len(addresses) == 0 {
		addresses = []gatewayv1.GatewaySpecAddress{{}}
	}
	var vips []api.VIPInput
	for i, a := range addresses {
		if _, err := netip.ParseAddr(a.Value); valueOr(a.Type, gatewayv1.IPAddressType) != gatewayv1.IPAddressType || a.Value != "" && err != nil {
			return nil, newFault(gatewayv1.GatewayReasonUnsupportedAddress, fmt.Sprintf("address %q is not supported; use an address of type IPAddress", a.Value))
		}
		vips = append(vips, api.VIPInput{ID: t.cfg.objectID(RefOf(gw), strconv.Itoa(i)), Address: a.Value})
	}
	return vips, nil
}

func (g *gateway) setStatus(status *gatewayv1.GatewayStatus, generation int64, states States) {
	own := states(g.group)
	acceptance := condition(accepted, g.rejected)
	if g.rejected == nil && slices.ContainsFunc(g.listeners, func(l *listener) bool { return l.rejected != nil }) {
		acceptance.Reason, acceptance.Message = string(gatewayv1.GatewayReasonListenersNotValid), "some listeners are not valid; see their conditions"
	}
	pending := states.Of(g.groups...).fault()
	switch {
	case !slices.ContainsFunc(g.listeners, func(l *listener) bool { return l.fault() == nil }):
		pending = newFault(gatewayv1.GatewayReasonInvalid, "no listener can be served; see the other conditions")
	case own.AddressRejected && slices.ContainsFunc(g.vips, func(v api.VIPInput) bool { return v.Address != "" }):
		pending.reason = string(gatewayv1.GatewayReasonAddressNotUsable)
	case own.AddressRejected:
		pending.reason = string(gatewayv1.GatewayReasonAddressNotAssigned)
	}
	setConditions(&status.Conditions, generation, acceptance, condition(programmed, pending))

	// The addresses are unknown until the group is written. Keep the previous ones, because DNS records may follow them.
	if len(own.Addresses) > 0 || len(g.vips) == 0 {
		status.Addresses = nil
		for _, vip := range g.vips {
			if address := own.Addresses[vip.ID]; address != "" {
				status.Addresses = append(status.Addresses, gatewayv1.GatewayStatusAddress{Type: new(gatewayv1.IPAddressType), Value: address})
			}
		}
	}

	previous := map[gatewayv1.SectionName][]metav1.Condition{}
	for _, l := range status.Listeners {
		previous[l.Name] = l.Conditions
	}
	status.Listeners = nil
	for _, l := range g.listeners {
		s := gatewayv1.ListenerStatus{Name: l.Name, AttachedRoutes: l.attached, Conditions: previous[l.Name]}
		for _, kind := range l.kinds {
			s.SupportedKinds = append(s.SupportedKinds, gatewayv1.RouteGroupKind{Group: new(gatewayv1.Group(gatewayv1.GroupName)), Kind: gatewayv1.Kind(kind)})
		}
		setConditions(&s.Conditions, generation, l.conditions(states)...)
		status.Listeners = append(status.Listeners, s)
	}
}
