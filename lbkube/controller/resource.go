package controller

import (
	"context"
	"errors"
	"fmt"
	"io"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/runtime/serializer"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/rest"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/lbnode/lbnode/lbkube/translate"
)

// resource describes a kind of Kubernetes object that lbkube reads. All kinds are read in version v1.
type resource struct {
	group, plural string
	sample        translate.Object
	fieldSelector string
	client        *rest.RESTClient
}

func resources() []*resource {
	return []*resource{
		{plural: "namespaces", sample: &corev1.Namespace{}},
		{plural: "nodes", sample: &corev1.Node{}},
		{plural: "services", sample: &corev1.Service{}},
		{plural: "secrets", sample: &corev1.Secret{}, fieldSelector: "type!=helm.sh/release.v1"}, // Helm's releases are large
		{group: discoveryv1.GroupName, plural: "endpointslices", sample: &discoveryv1.EndpointSlice{}},
		{group: networkingv1.GroupName, plural: "ingressclasses", sample: &networkingv1.IngressClass{}},
		{group: networkingv1.GroupName, plural: "ingresses", sample: &networkingv1.Ingress{}},
		{group: gatewayv1.GroupName, plural: "gatewayclasses", sample: &gatewayv1.GatewayClass{}},
		{group: gatewayv1.GroupName, plural: "gateways", sample: &gatewayv1.Gateway{}},
		{group: gatewayv1.GroupName, plural: "httproutes", sample: &gatewayv1.HTTPRoute{}},
		{group: gatewayv1.GroupName, plural: "grpcroutes", sample: &gatewayv1.GRPCRoute{}},
		{group: gatewayv1.GroupName, plural: "tlsroutes", sample: &gatewayv1.TLSRoute{}},
		{group: gatewayv1.GroupName, plural: "tcproutes", sample: &gatewayv1.TCPRoute{}},
		{group: gatewayv1.GroupName, plural: "udproutes", sample: &gatewayv1.UDPRoute{}},
		{group: gatewayv1.GroupName, plural: "referencegrants", sample: &gatewayv1.ReferenceGrant{}},
		{group: gatewayv1.GroupName, plural: "backendtlspolicies", sample: &gatewayv1.BackendTLSPolicy{}},
	}
}

func newCodecs() (serializer.CodecFactory, error) {
	scheme := runtime.NewScheme()
	err := errors.Join(corev1.AddToScheme(scheme), discoveryv1.AddToScheme(scheme), networkingv1.AddToScheme(scheme), gatewayv1.Install(scheme))
	return serializer.NewCodecFactory(scheme), err
}

// connect returns the resources with their clients, keyed by kind.
func connect(base *rest.Config) (map[string]*resource, error) {
	codecs, err := newCodecs()
	if err != nil {
		return nil, err
	}
	httpClient, err := rest.HTTPClientFor(base)
	if err != nil {
		return nil, err
	}
	out := map[string]*resource{}
	for _, r := range resources() {
		cfg := rest.CopyConfig(base)
		cfg.GroupVersion, cfg.NegotiatedSerializer = &schema.GroupVersion{Group: r.group, Version: "v1"}, codecs.WithoutConversion()
		cfg.QPS = -1 // the number of status writers already limits the load
		if cfg.APIPath = "/apis"; r.group == "" {
			cfg.APIPath = "/api"
		}
		if r.client, err = rest.RESTClientForConfigAndClient(cfg, httpClient); err != nil {
			return nil, err
		}
		out[translate.RefOf(r.sample).Kind] = r
	}
	return out, nil
}

// trim removes the fields that lbkube never reads, to save memory. It keeps all other metadata of the objects whose
// status lbkube writes, because a status update can overwrite metadata.
func trim(o translate.Object) {
	o.SetManagedFields(nil)
	switch o := o.(type) {
	case *corev1.Secret:
		translate.TrimSecret(o)
	case *corev1.Node:
		o.Annotations, o.Spec, o.Status = nil, corev1.NodeSpec{}, corev1.NodeStatus{Addresses: o.Status.Addresses}
	}
}

// List reads all objects of the given kinds from the API server.
func List(ctx context.Context, cfg *rest.Config, into *translate.Objects, kinds ...string) error {
	byKind, err := connect(cfg)
	if err != nil {
		return err
	}
	for _, kind := range kinds {
		r := byKind[kind]
		list, err := r.client.Get().Resource(r.plural).Param("fieldSelector", r.fieldSelector).Do(ctx).Get()
		if err == nil {
			err = meta.EachListItem(list, func(o runtime.Object) error { return put(into, o) })
		}
		if err != nil {
			return fmt.Errorf("list %s: %w", r.plural, err)
		}
	}
	return nil
}

// Decode reads YAML or JSON manifests, including the lists that kubectl prints. It skips unknown kinds.
func Decode(r io.Reader, into *translate.Objects) error {
	codecs, err := newCodecs()
	if err != nil {
		return err
	}
	for documents := yaml.NewYAMLOrJSONDecoder(r, 4096); ; {
		var raw runtime.RawExtension
		if err := documents.Decode(&raw); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if err := decodeDocument(codecs.UniversalDeserializer(), raw.Raw, into); err != nil {
			return err
		}
	}
}

func decodeDocument(decoder runtime.Decoder, raw []byte, into *translate.Objects) error {
	if len(raw) == 0 {
		return nil
	}
	o, kind, err := decoder.Decode(raw, nil, nil)
	if runtime.IsNotRegisteredError(err) && kind.Kind != "Ingress" {
		return nil
	} else if runtime.IsNotRegisteredError(err) {
		return fmt.Errorf("an Ingress has the apiVersion %s; convert it to networking.k8s.io/v1", kind.GroupVersion())
	} else if err != nil {
		return err
	}
	switch o := o.(type) {
	case *corev1.List:
		for _, item := range o.Items {
			if err := decodeDocument(decoder, item.Raw, into); err != nil {
				return err
			}
		}
		return nil
	case *corev1.Secret: // the API server would merge stringData into data
		for key, value := range o.StringData {
			if o.Data == nil {
				o.Data = map[string][]byte{}
			}
			o.Data[key] = []byte(value)
		}
	}
	if meta.IsListType(o) {
		return meta.EachListItem(o, func(item runtime.Object) error { return put(into, item) })
	}
	return put(into, o)
}

func put(into *translate.Objects, item runtime.Object) error {
	o, ok := item.(translate.Object)
	if !ok {
		return fmt.Errorf("unexpected object of type %T", item)
	}
	trim(o)
	into.Put(o)
	return nil
}
