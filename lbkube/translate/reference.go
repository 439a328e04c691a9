package translate

import (
	"cmp"
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// grants holds the ReferenceGrants of each namespace.
type grants map[string][]*gatewayv1.ReferenceGrant

func byNamespace[T Object](objects *Objects) map[string][]T {
	index := map[string][]T{}
	for _, o := range All[T](objects) {
		index[o.GetNamespace()] = append(index[o.GetNamespace()], o)
	}
	return index
}

// check returns a fault unless the Gateway API object from may refer to the core object to.
func (g grants) check(from, to Ref) *fault {
	if from.Namespace == to.Namespace {
		return nil
	}
	source := gatewayv1.ReferenceGrantFrom{Group: gatewayv1.GroupName, Kind: gatewayv1.Kind(from.Kind), Namespace: gatewayv1.Namespace(from.Namespace)}
	name := gatewayv1.ObjectName(to.Name)
	for _, grant := range g[to.Namespace] {
		if slices.Contains(grant.Spec.From, source) && slices.ContainsFunc(grant.Spec.To, func(target gatewayv1.ReferenceGrantTo) bool {
			return target.Group == "" && string(target.Kind) == to.Kind && valueOr(target.Name, name) == name
		}) {
			return nil
		}
	}
	return newFault(gatewayv1.RouteReasonRefNotPermitted, fmt.Sprintf("the reference to %s is not permitted; add a ReferenceGrant in namespace %s", to, to.Namespace))
}

// certificate returns the certificate in a Secret. The details distinguish the IDs of several copies.
func (t *translation) certificate(ref Ref, details ...string) (api.CertificateInput, error) {
	secret, ok := t.objects.Get(ref).(*corev1.Secret)
	if !ok {
		return api.CertificateInput{}, fmt.Errorf("%s does not exist", ref)
	}
	if err := t.objects.keyPairs[ref].err; err != nil {
		return api.CertificateInput{}, fmt.Errorf("%s has no valid tls.crt and tls.key: %w", ref, err)
	}
	return api.CertificateInput{ID: t.cfg.objectID(ref, details...), Certificate: string(secret.Data[corev1.TLSCertKey]), PrivateKey: string(secret.Data[corev1.TLSPrivateKeyKey])}, nil
}

// useSecret returns the ID of the certificate in a Secret, and adds the certificate to the result.
func (t *translation) useSecret(ref Ref) (string, error) {
	if cert, ok := t.secrets[ref]; ok {
		return cert.ID, nil
	}
	cert, err := t.certificate(ref)
	if err != nil {
		return "", err
	}
	for _, name := range t.objects.keyPairs[ref].names {
		if err := t.cfg.checkHost(name); err != nil {
			return "", fmt.Errorf("the certificate in %s cannot be used: %w", ref, err)
		}
	}
	g := &Group{Name: ref.group(), Certificates: []api.CertificateInput{cert}}
	t.Groups, t.secrets[ref] = append(t.Groups, g), &g.Certificates[0]
	return cert.ID, nil
}

// useBackend returns the ID of the pool for a route's backend. If the reference is invalid, useBackend records the
// fault in the route and returns "".
func (t *translation) useBackend(r *route, ref gatewayv1.BackendObjectReference) string {
	service := Ref{"Service", string(valueOr(ref.Namespace, gatewayv1.Namespace(r.ref.Namespace))), string(ref.Name)}
	f := t.grants.check(r.ref, service)
	if kind := valueOr(ref.Kind, "Service"); kind != "Service" || valueOr(ref.Group, "") != "" {
		f = newFault(gatewayv1.RouteReasonInvalidKind, fmt.Sprintf("backend %s has the unsupported kind %s; use a Service", ref.Name, kind))
	}
	to, opts := servicePort{service: service, number: valueOr(ref.Port, 0)}, r.poolOptions
	if f == nil && !opts.udp && !r.passthrough {
		f = t.selectBackendTLS(r, &to, &opts)
	}
	r.group.restrictive = r.group.restrictive || f != nil
	id := ""
	if f == nil {
		id, f = t.usePort(r.ref, to, opts)
	}
	r.unresolved = cmp.Or(r.unresolved, f)
	return id
}

// shares returns a share for each distinct backend that has a weight. Invalid backends form one share without a pool.
func (t *translation) shares(r *route, backends []gatewayv1.BackendRef) []api.Share {
	var out []api.Share
	heaviest := 0
	for _, b := range backends {
		id, weight := t.useBackend(r, b.BackendObjectReference), int(valueOr(b.Weight, 1))
		if weight <= 0 {
			continue
		}
		i := slices.IndexFunc(out, func(s api.Share) bool { return s.Pool == id })
		if i < 0 {
			i, out = len(out), append(out, api.Share{Pool: id})
		}
		out[i].Weight += weight
		heaviest = max(heaviest, out[i].Weight)
	}
	if heaviest > state.MaxWeight {
		for i := range out {
			out[i].Weight = max(1, int(int64(out[i].Weight)*state.MaxWeight/int64(heaviest)))
		}
	}
	return out
}
