package state

import (
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strings"
)

// maxListenerEntries limits the length of each list in a listener.
const maxListenerEntries = 1000

// ListenerProtocol is the protocol that clients speak to a listener.
type ListenerProtocol string

// The listener protocols.
const (
	ListenHTTP  ListenerProtocol = "http"
	ListenHTTPS ListenerProtocol = "https"
)

// ListenerSpec is the configuration of a listener: a port on which every node accepts HTTP or HTTPS. Listeners with
// different hosts or addresses can share a port.
type ListenerSpec struct {
	ID       string           `json:"id"`
	Address  string           `json:"address"` // an IP address, or empty for all addresses of a node
	Port     int              `json:"port"`
	Protocol ListenerProtocol `json:"protocol"`
	Hosts    []string         `json:"hosts"` // exact or *.suffix; an empty list matches every host
	// Certificates lists the ids of the certificates that the listener may present. An empty list allows all.
	Certificates []string `json:"certificates"`
	// ProxyProtocol lists the addresses and CIDR blocks of the peers that send a PROXY protocol header to the port.
	ProxyProtocol []string `json:"proxy_protocol"`
	// HTTP3 also serves HTTP/3 on the UDP port with the same number.
	HTTP3 bool `json:"http3,omitzero"`
}

// Listener is a stored listener.
type Listener struct {
	ListenerSpec
	Stamp
}

// Kind implements [Spec] and [Object].
func (*ListenerSpec) Kind() Kind { return KindListener }

// ObjectID implements [Spec] and [Object].
func (s *ListenerSpec) ObjectID() string { return s.ID }

// SetID implements [Spec].
func (s *ListenerSpec) SetID(id string) { s.ID = id }

// Inherit implements [Spec].
func (*ListenerSpec) Inherit(Object) {}

// Spec implements [Object].
func (l *Listener) Spec() Spec { s := l.ListenerSpec; return &s }

// Normalize implements [Spec].
func (s *ListenerSpec) Normalize() {
	s.Address = strings.TrimSpace(s.Address)
	if ip, err := netip.ParseAddr(strings.Trim(s.Address, "[]")); err == nil && ip.Zone() == "" {
		if s.Address = ip.Unmap().String(); ip.Unmap().IsUnspecified() {
			s.Address = ""
		}
	}
	s.Protocol = ListenerProtocol(strings.ToLower(strings.TrimSpace(string(s.Protocol))))
	if s.Port == 443 || len(s.Certificates) > 0 || s.HTTP3 {
		setDefault(&s.Protocol, ListenHTTPS)
	}
	setDefault(&s.Protocol, ListenHTTP)
	hosts := make([]string, len(s.Hosts))
	for i, h := range s.Hosts {
		hosts[i] = strings.TrimSuffix(strings.ToLower(strings.TrimSpace(h)), ".")
	}
	s.Hosts, s.Certificates, s.ProxyProtocol = sortedSet(hosts), sortedSet(s.Certificates), sortedSet(canonicalAddresses(s.ProxyProtocol))
}

// Validate implements [Spec].
func (s *ListenerSpec) Validate() []FieldError {
	var c checks
	c.id("/id", s.ID)
	if ip, err := netip.ParseAddr(s.Address); s.Address != "" && (err != nil || ip.Zone() != "" || ip.IsMulticast()) {
		c.add("/address", "must be a unicast IP address without a port, or empty for all addresses, got %q", s.Address)
	}
	c.between("/port", s.Port, 1, 65535)
	oneOf(&c, "/protocol", s.Protocol, []ListenerProtocol{ListenHTTP, ListenHTTPS})
	lists := s.Lists()
	for _, at := range sortedKeys(lists) {
		if n := len(lists[at]); n > maxListenerEntries {
			c.add(at, "must have at most %d entries, got %d", maxListenerEntries, n)
			return c.errs
		}
	}
	for i, h := range s.Hosts {
		if !validHostPattern(h, true) {
			c.add(fmt.Sprintf("/hosts/%d", i), "must be a host name without a port, or a wildcard such as *.example.com, got %q", h)
		}
	}
	if s.Protocol == ListenHTTP && len(s.Certificates) > 0 {
		c.add("/certificates", "must be empty unless protocol is https")
	}
	if s.Protocol == ListenHTTP && s.HTTP3 {
		c.add("/http3", "must be false unless protocol is https")
	}
	for i, entry := range s.ProxyProtocol {
		if _, err := ParseAddresses(entry); err != nil {
			c.add(fmt.Sprintf("/proxy_protocol/%d", i), "%s", err)
		}
	}
	return c.errs
}

func (s *ListenerSpec) stored(_ *applier, stamp Stamp, _ Object) Object {
	return &Listener{ListenerSpec: *s, Stamp: stamp}
}

// Lists implements [Listed].
func (s *ListenerSpec) Lists() map[string][]string {
	return map[string][]string{"/hosts": slices.Clone(s.Hosts), "/certificates": slices.Clone(s.Certificates), "/proxy_protocol": slices.Clone(s.ProxyProtocol)}
}

func (s *ListenerSpec) checkRefs(a *applier) *Refusal {
	return a.checkExist(s, "/certificates", KindCertificate, s.Certificates)
}

// checkExist rejects s unless all ids, which s lists at the JSON Pointer at, name existing objects of kind k.
func (a *applier) checkExist(s Spec, at string, k Kind, ids []string) *Refusal {
	var c checks
	for i, id := range ids {
		if a.t.get(k, id) == nil {
			c.add(fmt.Sprintf("%s/%d", at, i), "there is no %s %q; add it first", k, id)
		}
	}
	return c.refusal(s)
}

// check rejects a listener that shares a port with another listener and has a different protocol or the same hosts.
func (s *ListenerSpec) check(a *applier, _ Object) *Refusal {
	for o := range a.t.all(KindListener) {
		other := o.(*Listener)
		if other.ID == s.ID || other.Port != s.Port {
			continue
		}
		if e, ok := s.conflictWith(&other.ListenerSpec); ok {
			return &Refusal{
				Code: CodeInUse, Message: fmt.Sprintf("listener %q already uses port %d", other.ID, s.Port),
				Refs: []string{"listener/" + other.ID}, Errors: []FieldError{e},
			}
		}
	}
	return nil
}

// conflictWith reports whether s conflicts with another listener on the same port, and returns the conflicting field.
func (s *ListenerSpec) conflictWith(other *ListenerSpec) (FieldError, bool) {
	same := s.Address == other.Address
	if (same || s.Address == "" || other.Address == "") && s.Protocol != other.Protocol {
		return FieldError{"/protocol", fmt.Sprintf("listener %q serves %s on this port; use the same protocol or another port", other.ID, other.Protocol)}, true
	}
	if !same {
		return FieldError{}, false
	}
	if len(s.Hosts)+len(other.Hosts) == 0 {
		return FieldError{"/hosts", fmt.Sprintf("listener %q serves all hosts on this port; set hosts or use another port", other.ID)}, true
	}
	for i, h := range s.Hosts {
		if _, found := slices.BinarySearch(other.Hosts, h); found {
			return FieldError{fmt.Sprintf("/hosts/%d", i), fmt.Sprintf("listener %q serves %s on this port; remove the host from one of the listeners", other.ID, h)}, true
		}
	}
	return FieldError{}, false
}

// delete rejects the deletion of a listener that routes are bound to, even if forced. Unbinding the routes would expose
// them on every port.
func (l *Listener) delete(a *applier, _ Op) (*OpResult, *Refusal) {
	var refs []string
	for o := range a.t.all(KindRoute) {
		if r := o.(*Route); slices.Contains(r.Listeners, l.ID) {
			refs = append(refs, "route/"+r.ID)
		}
	}
	if len(refs) == 0 {
		return nil, nil
	}
	return nil, &Refusal{Code: CodeInUse, Refs: refs, Message: fmt.Sprintf("listener %q is used by %s; change them first", l.ID, summarizeRefs(refs))}
}

// checkNotOnListeners rejects the deletion of a certificate that a listener lists.
func (a *applier) checkNotOnListeners(certificate string) *Refusal {
	var refs []string
	for o := range a.t.all(KindListener) {
		if l := o.(*Listener); slices.Contains(l.Certificates, certificate) {
			refs = append(refs, "listener/"+l.ID)
		}
	}
	if len(refs) == 0 {
		return nil
	}
	return &Refusal{Code: CodeInUse, Refs: refs, Message: fmt.Sprintf("certificate %q is used by %s; change them first", certificate, summarizeRefs(refs))}
}

// Listener returns a listener by id.
func (v *View) Listener(id string) (*Listener, bool) { return get[*Listener](v, KindListener, id) }

// Listeners yields all listeners in id order.
func (v *View) Listeners() iter.Seq[*Listener] { return all[*Listener](v, KindListener) }
