package translate

import (
	"cmp"
	"reflect"
	"slices"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"
)

// route holds what the five route kinds of the Gateway API have in common.
type route struct {
	object      Object
	ref         Ref
	poolOptions poolOptions
	passthrough bool // whether the backends get the client's own TLS connection
	group       *Group
	parents     []parent
	listeners   []*listener // the listeners that serve the route
	hosts       []string    // the route's hostnames that overlap with the hostname of one of the listeners

	unresolved *fault   // the first invalid backend
	problems   []string // why hostnames or rules are invalid
	partial    bool     // whether some part of the route is served despite the problems

	displaced *fault   // why another route or listener gets some of the connections
	backends  []string // see Status.Backends
}

// parent is a parentRef that refers to one of lbkube's Gateways.
type parent struct {
	ref       gatewayv1.ParentReference
	listeners []*listener
	rejected  *fault
}

func (t *translation) addRoutes() {
	for _, o := range All[*gatewayv1.HTTPRoute](t.objects) {
		t.addRoute(o, o.Spec.ParentRefs, o.Spec.Hostnames, func(r *route) { t.addRules(r, httpRules(o)) })
	}
	for _, o := range All[*gatewayv1.GRPCRoute](t.objects) {
		t.addRoute(o, o.Spec.ParentRefs, o.Spec.Hostnames, func(r *route) {
			r.poolOptions.protocol = "h2c"
			t.addRules(r, grpcRules(o))
		})
	}
	for _, o := range All[*gatewayv1.TLSRoute](t.objects) {
		var backends []gatewayv1.BackendRef
		for _, rule := range o.Spec.Rules {
			backends = append(backends, rule.BackendRefs...)
		}
		t.addRoute(o, o.Spec.ParentRefs, o.Spec.Hostnames, func(r *route) { t.addStreams(r, backends) })
	}
	for _, o := range All[*gatewayv1.TCPRoute](t.objects) {
		var backends []gatewayv1.BackendRef
		for _, rule := range o.Spec.Rules {
			backends = append(backends, rule.BackendRefs...)
		}
		t.addRoute(o, o.Spec.ParentRefs, nil, func(r *route) { t.addStreams(r, backends) })
	}
	for _, o := range All[*gatewayv1.UDPRoute](t.objects) {
		var backends []gatewayv1.BackendRef
		for _, rule := range o.Spec.Rules {
			backends = append(backends, rule.BackendRefs...)
		}
		t.addRoute(o, o.Spec.ParentRefs, nil, func(r *route) {
			r.poolOptions.udp = true
			t.addStreams(r, backends)
		})
	}
	t.addTLSPolicies()
}

// routeStatus returns the status of a Gateway API route, or nil if o is not a route.
func routeStatus(o Object) *gatewayv1.RouteStatus {
	switch o := o.(type) {
	case *gatewayv1.HTTPRoute:
		return &o.Status.RouteStatus
	case *gatewayv1.GRPCRoute:
		return &o.Status.RouteStatus
	case *gatewayv1.TLSRoute:
		return &o.Status.RouteStatus
	case *gatewayv1.TCPRoute:
		return &o.Status.RouteStatus
	case *gatewayv1.UDPRoute:
		return &o.Status.RouteStatus
	}
	return nil
}

// addRoute attaches a route to its listeners, and calls fill to add the route's objects to its group.
func (t *translation) addRoute(o Object, parents []gatewayv1.ParentReference, hosts []gatewayv1.Hostname, fill func(*route)) {
	r := &route{object: o, ref: RefOf(o)}
	r.group = &Group{Name: r.ref.group()}
	var attached []*listener
	for _, ref := range parents {
		if p, ok := t.attach(r.ref, ref, hosts); ok {
			r.parents = append(r.parents, p)
			for _, l := range p.listeners {
				attached = appendNew(attached, l)
			}
		}
	}
	var groups []string
	for _, l := range attached {
		l.attached++
		if l.fault() == nil {
			r.listeners, groups = append(r.listeners, l), appendNew(groups, l.gateway.group)
		}
	}
	hasGroup := len(r.listeners) > 0
	t.selectHosts(r, hosts)
	forbidden := len(r.hosts) == 0 && len(r.problems) > 0
	if forbidden {
		r.listeners = nil // without hosts, the route would match every host
	}
	if len(r.parents) > 0 {
		fill(r)
		r.backends = t.backends[r.ref]
	}
	if r.partial = r.partial && !forbidden; hasGroup {
		problems := r.problems
		if r.unresolved != nil {
			problems = append([]string{r.unresolved.message}, problems...)
		}
		r.group.Error = summarize(problems)
		r.group.restrictive = r.group.restrictive || len(r.problems) > 0 // an unsupported filter may be an access rule
		t.Groups, groups = append(t.Groups, r.group), append(groups, r.group.Name)
	}
	// A route without parents also gets a status, which removes the entries that lbkube wrote earlier.
	controller := gatewayv1.GatewayController(t.cfg.Controller)
	t.setStatus(o, groups, func(o Object, states States) { r.setStatus(routeStatus(o), controller, states) })
}

// selectHosts sets r.hosts. A wildcard that exceeds the source's limits is narrowed to the hostname of each listener.
func (t *translation) selectHosts(r *route, hosts []gatewayv1.Hostname) {
	for _, name := range hosts {
		for _, l := range r.listeners {
			host := string(name)
			if !overlaps(l.host, host) {
				continue
			}
			err := t.cfg.checkHost(host)
			if err != nil && covers(host, l.host) {
				host, err = l.host, nil
			}
			if err != nil {
				r.problems = appendNew(r.problems, err.Error())
			} else {
				r.hosts = appendNew(r.hosts, host)
			}
		}
	}
}

// attach finds the listeners that accept a route. It reports false if ref is not one of lbkube's Gateways.
func (t *translation) attach(route Ref, ref gatewayv1.ParentReference, hosts []gatewayv1.Hostname) (parent, bool) {
	g := t.gateways[Ref{string(valueOr(ref.Kind, "Gateway")), string(valueOr(ref.Namespace, gatewayv1.Namespace(route.Namespace))), string(ref.Name)}]
	if g == nil || valueOr(ref.Group, gatewayv1.GroupName) != gatewayv1.GroupName {
		return parent{}, false
	}
	p := parent{ref: ref}
	var selected, allowed bool
	for _, l := range g.listeners {
		if valueOr(ref.SectionName, l.Name) != l.Name || valueOr(ref.Port, l.Port) != l.Port {
			continue
		}
		if selected = true; !t.allows(l, route) {
			continue
		}
		allowed = true
		if len(hosts) == 0 || slices.ContainsFunc(hosts, func(h gatewayv1.Hostname) bool { return overlaps(l.host, string(h)) }) {
			p.listeners = append(p.listeners, l)
		}
	}
	switch {
	case !selected:
		p.rejected = newFault(gatewayv1.RouteReasonNoMatchingParent, "no listener of the Gateway has this sectionName and port")
	case !allowed:
		p.rejected = newFault(gatewayv1.RouteReasonNotAllowedByListeners, "no listener allows this kind of route from this namespace; check the listener's protocol and allowedRoutes")
	case len(p.listeners) == 0:
		p.rejected = newFault(gatewayv1.RouteReasonNoMatchingListenerHostname, "none of the route's hostnames matches the hostname of a listener")
	}
	return p, true
}

func (r *route) setStatus(status *gatewayv1.RouteStatus, controller gatewayv1.GatewayController, states States) {
	status.Parents = slices.DeleteFunc(status.Parents, func(s gatewayv1.RouteParentStatus) bool {
		return s.ControllerName == controller && !slices.ContainsFunc(r.parents, func(p parent) bool { return reflect.DeepEqual(p.ref, s.ParentRef) })
	})
	const partiallyInvalid = string(gatewayv1.RouteConditionPartiallyInvalid)
	for _, p := range r.parents {
		i := slices.IndexFunc(status.Parents, func(s gatewayv1.RouteParentStatus) bool {
			return s.ControllerName == controller && reflect.DeepEqual(p.ref, s.ParentRef)
		})
		if i < 0 {
			i, status.Parents = len(status.Parents), append(status.Parents, gatewayv1.RouteParentStatus{ParentRef: p.ref, ControllerName: controller})
		}
		list, rejected := &status.Parents[i].Conditions, p.rejected
		if len(r.problems) > 0 && !r.partial {
			rejected = cmp.Or(rejected, newFault(gatewayv1.RouteReasonUnsupportedValue, summarize(r.problems)))
		}
		conditions := []metav1.Condition{condition(accepted, rejected), condition(resolvedRefs, r.unresolved), condition(programmed, cmp.Or(rejected, r.pending(p, states)))}
		if len(r.problems) > 0 && rejected == nil {
			conditions = append(conditions, metav1.Condition{
				Type: partiallyInvalid, Status: metav1.ConditionTrue, Reason: string(gatewayv1.RouteReasonUnsupportedValue), Message: "Dropped Rule: " + summarize(r.problems),
			})
		} else {
			meta.RemoveStatusCondition(list, partiallyInvalid)
		}
		setConditions(list, r.object.GetGeneration(), conditions...)
	}
}

// pending returns the reason why the route is not served on a parent, or nil.
func (r *route) pending(p parent, states States) *fault {
	var f *fault
	for _, l := range p.listeners {
		if f = l.fault(); f == nil {
			return cmp.Or(r.displaced, states.Of(l.gateway.group, r.group.Name).fault(), states.backendFault(r.backends))
		}
	}
	return f
}
