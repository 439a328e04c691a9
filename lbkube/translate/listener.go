package translate

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// listener is a listener of a gateway.
type listener struct {
	gatewayv1.Listener
	gateway      *gateway
	host         string   // empty matches all hosts
	hosts        []string // the hosts of the lbnode listeners
	group        string   // the listener's own group, if it is not in the gateway's group
	kinds        []string // the route kinds that may attach
	terminates   bool     // whether the node decrypts TLS
	certificates []string
	secretGroups []string
	ids          []string // for HTTP and HTTPS, the lbnode listener for each address of the gateway
	attached     int32

	rejected, conflict, badCertificate, badKinds *fault
}

func routeKinds(protocol gatewayv1.ProtocolType) []string {
	switch protocol {
	case gatewayv1.HTTPProtocolType, gatewayv1.HTTPSProtocolType:
		return []string{"HTTPRoute", "GRPCRoute"}
	case gatewayv1.TLSProtocolType, gatewayv1.TCPProtocolType, gatewayv1.UDPProtocolType:
		return []string{string(protocol) + "Route"}
	}
	return nil
}

func (t *translation) newListener(g *gateway, gw *gatewayv1.Gateway, spec gatewayv1.Listener) *listener {
	l := &listener{Listener: spec, gateway: g, host: string(valueOr(spec.Hostname, "")), kinds: routeKinds(spec.Protocol)}
	if l.kinds == nil {
		l.rejected = newFault(gatewayv1.ListenerReasonUnsupportedProtocol, fmt.Sprintf("protocol %s is not supported; use HTTP, HTTPS, TLS, TCP or UDP", spec.Protocol))
		return l
	}
	if l.host != "" {
		l.hosts = []string{l.host}
	}
	if port := strconv.Itoa(int(l.Port)); slices.Contains(l.kinds, "HTTPRoute") {
		// The IDs depend on the port and host instead of the listener's name. Otherwise a renamed listener would conflict
		// with its previous form, which stays in the cluster while routes refer to it.
		for _, vip := range g.vips {
			l.ids = append(l.ids, t.cfg.id(gw.Namespace+"-"+gw.Name+"-"+port, vip.ID, port, l.host))
		}
	}
	if err := t.cfg.checkPort(spec.Port); err != nil {
		l.rejected = newFault(gatewayv1.ListenerReasonPortUnavailable, err.Error())
	} else if err := t.cfg.checkHost(l.host); err != nil {
		l.rejected = newFault(gatewayv1.ListenerReasonUnsupportedValue, err.Error())
	} else if spec.Filters != nil && len(spec.Filters.Requests) > 0 { // a filter may be the listener's only guard
		l.rejected = newFault(gatewayv1.ListenerReasonUnsupportedValue, "lbkube cannot run a listener's filters; remove them")
	}
	if spec.AllowedRoutes != nil && len(spec.AllowedRoutes.Kinds) > 0 {
		l.kinds = nil
		for _, k := range spec.AllowedRoutes.Kinds {
			if valueOr(k.Group, gatewayv1.GroupName) == gatewayv1.GroupName && slices.Contains(routeKinds(spec.Protocol), string(k.Kind)) {
				l.kinds = appendNew(l.kinds, string(k.Kind))
			} else {
				l.badKinds = newFault(gatewayv1.ListenerReasonInvalidRouteKinds, fmt.Sprintf("protocol %s does not support the kind %s; remove it from allowedRoutes", spec.Protocol, k.Kind))
			}
		}
	}
	tls := valueOr(spec.TLS, gatewayv1.ListenerTLSConfig{})
	l.terminates = spec.Protocol == gatewayv1.HTTPSProtocolType ||
		spec.Protocol == gatewayv1.TLSProtocolType && valueOr(tls.Mode, gatewayv1.TLSModeTerminate) == gatewayv1.TLSModeTerminate
	if !l.terminates {
		return l
	}
	if gw.Spec.TLS != nil && gw.Spec.TLS.Frontend != nil {
		l.rejected = newFault(gatewayv1.ListenerReasonUnsupportedValue, "lbkube cannot validate client certificates; remove spec.tls.frontend")
	}
	l.badCertificate = t.useCertificates(l, tls.CertificateRefs)
	return l
}

func (t *translation) useCertificates(l *listener, refs []gatewayv1.SecretObjectReference) *fault {
	if len(refs) == 0 {
		return newFault(gatewayv1.ListenerReasonInvalidCertificateRef, "the listener has no certificate; set tls.certificateRefs")
	}
	for _, ref := range refs {
		secret := Ref{"Secret", string(valueOr(ref.Namespace, gatewayv1.Namespace(l.gateway.ref.Namespace))), string(ref.Name)}
		if valueOr(ref.Group, "") != "" || valueOr(ref.Kind, "Secret") != "Secret" {
			return newFault(gatewayv1.ListenerReasonInvalidCertificateRef, fmt.Sprintf("certificate %s has an unsupported group or kind; use a Secret", ref.Name))
		}
		if f := t.grants.check(l.gateway.ref, secret); f != nil {
			return f
		}
		id, err := t.useSecret(secret)
		if err != nil {
			return newFault(gatewayv1.ListenerReasonInvalidCertificateRef, err.Error())
		}
		l.certificates, l.secretGroups = appendNew(l.certificates, id), appendNew(l.secretGroups, secret.group())
	}
	return nil
}

// markConflicts rejects all listeners that share a port with a listener from which they cannot be distinguished.
func markConflicts(listeners []*listener) {
	usesTLS := func(l *listener) bool {
		return l.Protocol == gatewayv1.HTTPSProtocolType || l.Protocol == gatewayv1.TLSProtocolType
	}
	for _, a := range listeners {
		for _, b := range listeners {
			switch {
			case a == b || a.Port != b.Port || routeKinds(a.Protocol) == nil || routeKinds(b.Protocol) == nil:
			case (a.Protocol == gatewayv1.UDPProtocolType) != (b.Protocol == gatewayv1.UDPProtocolType):
			case a.Protocol != b.Protocol && (!usesTLS(a) || !usesTLS(b)):
				a.conflict = newFault(gatewayv1.ListenerReasonProtocolConflict, fmt.Sprintf("listener %s uses the same port for %s; change one of the ports", b.Name, b.Protocol))
			case a.host == b.host:
				a.conflict = newFault(gatewayv1.ListenerReasonHostnameConflict, fmt.Sprintf("listener %s has the same port and hostname; change one of the listeners", b.Name))
			}
		}
		a.rejected = cmp.Or(a.rejected, a.conflict)
	}
}

// fault returns the reason why the listener cannot serve traffic, or nil.
func (l *listener) fault() *fault {
	if f := cmp.Or(l.rejected, l.badCertificate, l.gateway.rejected); f != nil {
		return newFault(gatewayv1.ListenerReasonInvalid, f.message)
	}
	return nil
}

func (l *listener) conditions(states States) []metav1.Condition {
	conflicted := metav1.Condition{Type: string(gatewayv1.ListenerConditionConflicted), Status: metav1.ConditionFalse, Reason: string(gatewayv1.ListenerReasonNoConflicts)}
	if l.conflict != nil {
		conflicted.Status, conflicted.Reason, conflicted.Message = metav1.ConditionTrue, l.conflict.reason, l.conflict.message
	}
	pending := cmp.Or(l.fault(), states.Of(l.secretGroups...).fault(), states(l.gateway.group).fault())
	return []metav1.Condition{condition(accepted, l.rejected), condition(resolvedRefs, cmp.Or(l.badCertificate, l.badKinds)), condition(programmed, pending), conflicted}
}

// allows reports whether the listener's allowedRoutes let a route attach.
func (t *translation) allows(l *listener, route Ref) bool {
	if !slices.Contains(l.kinds, route.Kind) {
		return false
	}
	namespaces := valueOr(valueOr(l.AllowedRoutes, gatewayv1.AllowedRoutes{}).Namespaces, gatewayv1.RouteNamespaces{})
	switch valueOr(namespaces.From, gatewayv1.NamespacesFromSame) {
	case gatewayv1.NamespacesFromAll:
		return true
	case gatewayv1.NamespacesFromSame:
		return route.Namespace == l.gateway.ref.Namespace
	case gatewayv1.NamespacesFromSelector:
		ns, ok := get[*corev1.Namespace](t.objects, "", route.Namespace)
		selector, err := metav1.LabelSelectorAsSelector(namespaces.Selector)
		return ok && err == nil && selector.Matches(labels.Set(ns.Labels))
	}
	return false
}

// covers reports whether every host that matches the pattern inner also matches the pattern outer.
func covers(outer, inner string) bool {
	suffix, wild := strings.CutPrefix(outer, "*")
	return outer == "" || outer == inner || wild && strings.HasSuffix(inner, suffix)
}

// overlaps reports whether some host matches both patterns.
func overlaps(a, b string) bool { return covers(a, b) || covers(b, a) }
