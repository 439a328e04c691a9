package translate

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// Group is a set of lbnode objects that is written as a whole.
type Group struct {
	Name         string
	Pools        []api.PoolInput
	Backends     []api.BackendInput
	Certificates []api.CertificateInput
	VIPs         []api.VIPInput
	Listeners    []api.ListenerInput
	Routes       []api.RouteInput
	Streams      []api.StreamInput
	// Error describes the parts of the Kubernetes object that could not be translated.
	Error string

	// restrictive reports whether the group may deny requests that its previous form allowed.
	restrictive bool
	// For the group of an Ingress host, ingresses lists the host's Ingresses, and guards holds the routes of the
	// Ingresses with access rules, keyed by ID.
	ingresses []Ref
	guards    map[string]api.RouteInput
	// hostLength is the length of an Ingress host's name, without a leading asterisk.
	hostLength int
}

// Encode returns the group's objects in the form that the admin API accepts.
func (g *Group) Encode() (*api.GroupObjects, error) {
	var o api.GroupObjects
	return &o, errors.Join(encode(&o.Pools, g.Pools), encode(&o.Backends, g.Backends), encode(&o.Certificates, g.Certificates),
		encode(&o.VIPs, g.VIPs), encode(&o.Listeners, g.Listeners), encode(&o.Routes, g.Routes), encode(&o.Streams, g.Streams))
}

func encode[T any](to *[]json.RawMessage, objects []T) error {
	for _, o := range objects {
		raw, err := json.Marshal(o)
		if err != nil {
			return err
		}
		*to = append(*to, raw)
	}
	return nil
}

// validate applies the cluster's own checks to an input. kind must be the input's kind.
func validate[T api.RouteInput | api.PoolInput | api.BackendInput](in T, kind state.Kind) error {
	spec := state.NewSpec(kind)
	raw, err := json.Marshal(in)
	if err != nil {
		return err
	}
	if err := json.Unmarshal(raw, spec); err != nil {
		return err
	}
	spec.Normalize()
	if errs := spec.Validate(); len(errs) > 0 {
		return fmt.Errorf("%s %s", strings.ReplaceAll(strings.TrimPrefix(errs[0].Pointer, "/"), "/", "."), errs[0].Message)
	}
	return nil
}

func validateRoute(in api.RouteInput) error {
	return cmp.Or(validate(in, state.KindRoute), checkExpressions(in))
}

// Limits on the length of names in the cluster.
const (
	maxID        = 63
	maxGroupName = 253
	hashLength   = 12
)

func hash(parts ...string) string {
	sum := sha256.Sum256([]byte(strings.Join(parts, "\x00")))
	return hex.EncodeToString(sum[:hashLength/2])
}

// groupName joins parts to form a group's name. A name that is too long ends in a hash.
func groupName(parts ...string) string {
	name := strings.Join(parts, ":")
	if len(name) > maxGroupName {
		return name[:maxGroupName-hashLength] + hash(name)
	}
	return name
}

func (r Ref) group() string { return groupName(strings.ToLower(r.Kind), r.Namespace, r.Name) }

// id returns an object ID that consists of a readable label and a hash. The hash covers the source, so that several
// Kubernetes clusters can share one lbnode cluster, and the keys, which must identify the object.
func (c *Config) id(label string, keys ...string) string {
	label = strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' || r == '.' {
			return r
		}
		return '-'
	}, strings.ToLower(label))
	return label[:min(len(label), maxID-hashLength-1)] + "-" + hash(append(keys, c.Source)...)
}

// objectID returns the ID of an lbnode object that belongs to a Kubernetes object.
func (c *Config) objectID(owner Ref, details ...string) string {
	return c.id(strings.Join(append([]string{owner.Namespace, owner.Name}, details...), "-"), append([]string{owner.String()}, details...)...)
}

// routeID returns the ID for a route of owner. If two routes are equally specific, lbnode prefers the lower ID. The ID
// therefore sorts as Kubernetes requires: more header matches first, then the older object, then by name and position.
func (c *Config) routeID(owner Object, match api.MatchInput, position int, keys ...string) string {
	const maxHeaders, maxName = 16, 32
	name := owner.GetNamespace() + "." + owner.GetName()
	label := fmt.Sprintf("k%c%08x-%s-%03d", 'a'+maxHeaders-min(len(match.Headers), maxHeaders),
		max(owner.GetCreationTimestamp().Unix(), 0), name[:min(len(name), maxName)], position)
	return c.id(label, append(keys, RefOf(owner).String(), label, fmt.Sprint(match.Path, match.Method, match.Headers, match.Query))...)
}
