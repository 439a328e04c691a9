package translate

import (
	"cmp"
	"maps"
	"reflect"
	"slices"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/lbnode/lbnode/internal/certparse"
)

// Object is a pointer to a Kubernetes object, such as a *corev1.Service.
type Object interface {
	metav1.Object
	runtime.Object
}

// Ref identifies a Kubernetes object.
type Ref struct{ Kind, Namespace, Name string }

// RefOf returns the reference to o.
func RefOf(o Object) Ref {
	return Ref{reflect.TypeOf(o).Elem().Name(), o.GetNamespace(), o.GetName()}
}

func (r Ref) String() string {
	if r.Namespace == "" {
		return r.Kind + " " + r.Name
	}
	return r.Kind + " " + r.Namespace + "/" + r.Name
}

// Objects is the input of a translation. The zero value is empty and ready to use.
type Objects struct {
	byKind map[string]map[Ref]Object
	// keyPairs holds the result of parsing each Secret's certificate and key, which is too slow to repeat in every translation.
	keyPairs map[Ref]keyPair
}

type keyPair struct {
	names []string // the DNS names in the certificate
	err   error
}

// Put adds or replaces an object. The caller must not modify the object afterward.
func (s *Objects) Put(o Object) {
	ref := RefOf(o)
	if s.byKind == nil {
		s.byKind, s.keyPairs = map[string]map[Ref]Object{}, map[Ref]keyPair{}
	}
	if s.byKind[ref.Kind] == nil {
		s.byKind[ref.Kind] = map[Ref]Object{}
	}
	s.byKind[ref.Kind][ref] = o
	if secret, ok := o.(*corev1.Secret); ok {
		parsed, err := certparse.KeyPair(secret.Data[corev1.TLSCertKey], secret.Data[corev1.TLSPrivateKeyKey])
		pair := keyPair{err: err}
		if err == nil && parsed.Leaf != nil {
			pair.names = parsed.Leaf.DNSNames
		}
		s.keyPairs[ref] = pair
	}
}

// Remove removes an object, if it exists.
func (s *Objects) Remove(ref Ref) {
	delete(s.byKind[ref.Kind], ref)
	delete(s.keyPairs, ref)
}

// Get returns an object, or nil.
func (s *Objects) Get(ref Ref) Object { return s.byKind[ref.Kind][ref] }

// Count returns the number of objects of a kind.
func (s *Objects) Count(kind string) int { return len(s.byKind[kind]) }

// TrimSecret removes the data that translations never read from a Secret.
func TrimSecret(s *corev1.Secret) {
	s.Annotations = nil // kubectl stores a copy of the data in an annotation
	maps.DeleteFunc(s.Data, func(key string, _ []byte) bool {
		return key != corev1.TLSCertKey && key != corev1.TLSPrivateKeyKey && key != htpasswdKey
	})
}

// TrimConfigMap removes the data that translations never read from a ConfigMap.
func TrimConfigMap(m *corev1.ConfigMap) {
	m.Annotations, m.BinaryData = nil, nil
	maps.DeleteFunc(m.Data, func(key, _ string) bool { return key != caKey })
}

func kindOf[T Object]() string { return reflect.TypeFor[T]().Elem().Name() }

func get[T Object](s *Objects, namespace, name string) (T, bool) {
	o, ok := s.Get(Ref{kindOf[T](), namespace, name}).(T)
	return o, ok
}

// All returns the objects of type T, oldest first.
func All[T Object](s *Objects) []T {
	var out []T
	for _, o := range s.byKind[kindOf[T]()] {
		out = append(out, o.(T))
	}
	slices.SortFunc(out, func(a, b T) int {
		return cmp.Or(a.GetCreationTimestamp().Compare(b.GetCreationTimestamp().Time),
			cmp.Compare(a.GetNamespace(), b.GetNamespace()), cmp.Compare(a.GetName(), b.GetName()))
	})
	return out
}

// valueOr returns *p, or fallback if p is nil.
func valueOr[T any](p *T, fallback T) T {
	if p == nil {
		return fallback
	}
	return *p
}
