package state

import (
	"encoding/json"
	"fmt"
	"iter"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// KindSource is the kind of a [Source].
const KindSource Kind = "source"

// AnyHost is the entry of [SourceSpec.Hosts] that allows every host.
const AnyHost = "*"

const (
	defaultMaxObjects = 10_000
	maxSourceObjects  = 1_000_000
	maxSourceEntries  = 1000 // maximum length of each list in a source
)

// SourceSpec is the configuration of a source: the limits within which a program manages its own objects.
type SourceSpec struct {
	ID          string   `json:"id"`
	Description string   `json:"description"`
	Hosts       []string `json:"hosts"`     // exact names, *.suffix or [AnyHost]
	Addresses   []string `json:"addresses"` // IP addresses, CIDR blocks and first-last ranges
	Ports       []string `json:"ports"`     // ports and first-last ranges
	Uses        []string `json:"uses"`      // objects of other owners that the source may refer to, as kind/id
	MaxObjects  int      `json:"max_objects"`
	ExpireAfter Duration `json:"expire_after"` // silence after which a writer's groups are removed; 0 means never

	// BackendAddresses limits the hosts of backends and key sets, with entries as in Addresses and Hosts. An empty list
	// allows all global unicast IP addresses, which include private addresses.
	BackendAddresses []string `json:"backend_addresses,omitempty"`
}

// Source is a stored source.
type Source struct {
	SourceSpec
	Stamp
	// Freed lists the addresses that the source's virtual IPs no longer use, oldest first.
	Freed []string `json:"freed,omitempty"`
}

// Kind implements [Spec] and [Object].
func (*SourceSpec) Kind() Kind { return KindSource }

// ObjectID implements [Spec] and [Object].
func (s *SourceSpec) ObjectID() string { return s.ID }

// SetID implements [Spec].
func (s *SourceSpec) SetID(id string) { s.ID = id }

// Inherit implements [Spec].
func (*SourceSpec) Inherit(Object) {}

// Spec implements [Object].
func (s *Source) Spec() Spec { spec := s.SourceSpec; return &spec }

// Normalize implements [Spec].
func (s *SourceSpec) Normalize() {
	s.Description = strings.TrimSpace(s.Description)
	hostSet := func(list []string) []string {
		hosts := make([]string, len(list))
		for i, h := range list {
			hosts[i] = strings.TrimSuffix(strings.ToLower(strings.TrimSpace(h)), ".")
		}
		return sortedSet(hosts)
	}
	s.Hosts, s.Addresses, s.Ports, s.Uses = hostSet(s.Hosts), sortedSet(s.Addresses), sortedSet(s.Ports), sortedSet(s.Uses)
	if s.BackendAddresses = hostSet(s.BackendAddresses); len(s.BackendAddresses) == 0 {
		s.BackendAddresses = nil
	}
	slices.SortStableFunc(s.Ports, compareFirstPorts)
	slices.SortStableFunc(s.Addresses, compareFirstAddresses)
	slices.SortStableFunc(s.BackendAddresses, compareFirstAddresses)
	setDefault(&s.MaxObjects, defaultMaxObjects)
}

// compareFirstPorts orders the entries of [SourceSpec.Ports] numerically.
func compareFirstPorts(a, b string) int {
	firstA, _, _ := portRange(a)
	firstB, _, _ := portRange(b)
	return firstA - firstB
}

// compareFirstAddresses orders address ranges numerically. Host names come first and compare as equal.
func compareFirstAddresses(a, b string) int {
	firstA, _, _ := addressRange(a)
	firstB, _, _ := addressRange(b)
	return firstA.Compare(firstB)
}

// Validate implements [Spec].
func (s *SourceSpec) Validate() []FieldError {
	var c checks
	c.id("/id", s.ID)
	c.description("/description", s.Description)
	list := func(at string, entries []string, want string, valid func(string) bool) {
		if len(entries) > maxSourceEntries {
			c.add(at, "must have at most %d entries, got %d", maxSourceEntries, len(entries))
			return
		}
		for i, entry := range entries {
			if !valid(entry) {
				c.add(fmt.Sprintf("%s/%d", at, i), "must be %s, got %q", want, entry)
			}
		}
	}
	list("/hosts", s.Hosts, "a host name, a wildcard such as *.example.com, or * for all hosts", func(h string) bool {
		return h == AnyHost || validHostPattern(h, true)
	})
	list("/addresses", s.Addresses, "an IP address, a CIDR block or a range such as 10.0.0.200-10.0.0.250", func(entry string) bool {
		_, _, ok := addressRange(entry)
		return ok
	})
	list("/backend_addresses", s.BackendAddresses, "an IP address, a CIDR block, a range, a host name or a wildcard such as *.example.com", validBackendEntry)
	list("/ports", s.Ports, "a port or a range such as 5000-5999", func(entry string) bool {
		_, _, ok := portRange(entry)
		return ok
	})
	list("/uses", s.Uses, "a kind and an id, such as issuer/letsencrypt", func(entry string) bool {
		kind, id, _ := strings.Cut(entry, "/")
		return (Kind(kind) == KindIssuer || Kind(kind) != KindBackend && Ownable(Kind(kind))) && CheckID(id) == ""
	})
	c.between("/max_objects", s.MaxObjects, 1, maxSourceObjects)
	if s.ExpireAfter != 0 {
		c.duration("/expire_after", s.ExpireAfter, Duration(2*MaxLeaseTTL), Duration(365*24*time.Hour))
	}
	return c.errs
}

// Lists implements [Listed].
func (s *SourceSpec) Lists() map[string][]string {
	return map[string][]string{
		"/hosts": slices.Clone(s.Hosts), "/addresses": slices.Clone(s.Addresses), "/ports": slices.Clone(s.Ports), "/uses": slices.Clone(s.Uses),
		"/backend_addresses": slices.Clone(s.BackendAddresses),
	}
}

func (s *SourceSpec) stored(_ *applier, stamp Stamp, old Object) Object {
	out := &Source{SourceSpec: *s, Stamp: stamp}
	if was, ok := old.(*Source); ok {
		out.Freed = was.Freed
	}
	return out
}

// check rejects limits that would exclude objects that the source already owns, except for listeners whose hosts can be
// narrowed.
func (s *SourceSpec) check(a *applier, _ Object) *Refusal {
	var refs []string
	narrowed := a.narrowedListeners(s)
	for _, o := range a.ownedBy(s.ID) {
		if l := narrowed[o.ObjectID()]; l != nil && o.Kind() == KindListener && !a.clashes(l, narrowed) {
			o = &Listener{ListenerSpec: *l, Stamp: o.Stamps()}
		}
		if b, ok := o.(*Backend); (!ok || b.AdminState != AdminDecommissioned) && len(a.limitErrors(s, o)) > 0 {
			refs = append(refs, refOf(o).String())
		}
	}
	if len(refs) == 0 {
		return nil
	}
	return &Refusal{Code: CodeInUse, Refs: refs, Message: fmt.Sprintf(
		"the new limits of source %q exclude %s; remove those objects on the platform first, or delete the source with its objects", s.ID, summarizeRefs(refs))}
}

// SourceDeletion is the value of an operation that deletes a source. A source that has groups requires one of the fields.
type SourceDeletion struct {
	Keep  bool `json:"keep,omitempty"`  // hand the objects over to the operator
	Prune bool `json:"prune,omitempty"` // remove the objects
}

func (s *Source) delete(a *applier, op Op) (*OpResult, *Refusal) {
	var how SourceDeletion
	if len(op.Value) > 0 && json.Unmarshal(op.Value, &how) != nil {
		return nil, &Refusal{Code: CodeInvalid, Message: "the options of the delete cannot be read"}
	}
	groups := slices.Collect(a.t.v.Groups(s.ID))
	if len(groups) > 0 && how.Keep == how.Prune {
		return nil, &Refusal{Code: CodeInUse, Message: fmt.Sprintf(
			"source %q still has groups; run `lbctl delete source %s` with --keep-objects to take over its objects, or with --prune to remove them", s.ID, s.ID)}
	}
	for _, g := range groups {
		a.removeGroup(g)
	}
	for _, w := range slices.Collect(a.t.v.Writers(s.ID)) {
		a.t.v.writers.Delete(a.t.batch, w.key())
	}
	a.revokeTokens(func(source string) bool { return source == s.ID })
	if how.Prune {
		for _, o := range a.ownedBy(s.ID) { // also remove the backends that an operator has disabled
			if b, ok := a.t.get(o.Kind(), o.ObjectID()).(*Backend); ok && b.AdminState != AdminDecommissioned {
				a.retire(b)
			}
		}
		a.sweep()
	}
	for _, o := range a.ownedBy(s.ID) {
		if b, ok := o.(*Backend); how.Prune && (ok && b.AdminState == AdminDecommissioned || o.Kind() == KindPool && a.onlyDrains(o.ObjectID())) {
			continue // sweep removes the pool after its last backend has drained
		}
		a.setOwner(o, nil)
	}
	return nil, nil
}

// revokeTokens deletes the tokens of the sources for which deleted returns true. Otherwise, such a token would control
// the next source with the same id.
func (a *applier) revokeTokens(deleted func(source string) bool) {
	for _, o := range slices.Collect(a.t.all(KindToken)) {
		if t := o.(*Token); t.Source != "" && deleted(t.Source) {
			a.remove(KindToken, t.ID)
		}
	}
}

// onlyDrains reports whether a pool has backends, all of which are being removed.
func (a *applier) onlyDrains(pool string) bool {
	members := a.poolBackends(pool)
	return len(members) > 0 && !slices.ContainsFunc(members, func(b *Backend) bool { return b.AdminState != AdminDecommissioned })
}

// addressRange parses an entry of [SourceSpec.Addresses] into its first and last address.
func addressRange(entry string) (first, last netip.Addr, ok bool) {
	if from, to, isRange := strings.Cut(entry, "-"); isRange {
		a, errA := netip.ParseAddr(from)
		b, errB := netip.ParseAddr(to)
		first, last = a.Unmap(), b.Unmap()
		return first, last, errA == nil && errB == nil && a.Zone()+b.Zone() == "" && first.Is4() == last.Is4() && first.Compare(last) <= 0
	}
	p, err := ParseAddresses(entry)
	if err != nil {
		return first, last, false
	}
	bytes := p.Addr().AsSlice()
	for bit := p.Bits(); bit < 8*len(bytes); bit++ {
		bytes[bit/8] |= 0x80 >> (bit % 8)
	}
	last, _ = netip.AddrFromSlice(bytes)
	return p.Addr(), last, true
}

// portRange parses an entry of [SourceSpec.Ports] into its first and last port.
func portRange(entry string) (first, last int, ok bool) {
	from, to, isRange := strings.Cut(entry, "-")
	if !isRange {
		to = from
	}
	a, errA := strconv.ParseUint(from, 10, 16)
	b, errB := strconv.ParseUint(to, 10, 16)
	return int(a), int(b), errA == nil && errB == nil && a >= 1 && a <= b
}

// FreeAddress returns an address of the source's ranges that is not in use, or "" if there is none. The family is
// "ipv4", "ipv6" or "" for either. Addresses that the source has freed are reused last, oldest first, because clients
// may still have them cached. The function taken reports additional addresses to skip.
func (v *View) FreeAddress(s *Source, family string, taken func(address string) bool) string {
	used, freed := map[string]bool{}, map[string]bool{}
	for vip := range v.VIPs() {
		used[vip.Address] = true
	}
	for l := range v.Listeners() {
		used[l.Address] = true
	}
	for stream := range v.Streams() {
		used[stream.Address] = true
	}
	for _, address := range s.Freed {
		freed[address] = true
	}
	free := func(ip netip.Addr) bool { return !used[ip.String()] && !taken(ip.String()) }
	for _, is4 := range []bool{true, false} {
		if family == "ipv4" && !is4 || family == "ipv6" && is4 {
			continue
		}
		for ip := range s.hostAddresses(is4) {
			if !freed[ip.String()] && free(ip) {
				return ip.String()
			}
		}
		for _, address := range s.Freed {
			if ip, err := netip.ParseAddr(address); err == nil && ip.Is4() == is4 && s.allowsAddress(address) && free(ip) {
				return address
			}
		}
	}
	return ""
}

// hostAddresses yields the source's addresses of one family. It skips the first and last address of a CIDR block with
// more than two addresses, because they may be the network and broadcast addresses.
func (s *SourceSpec) hostAddresses(is4 bool) iter.Seq[netip.Addr] {
	return func(yield func(netip.Addr) bool) {
		for _, entry := range s.Addresses {
			first, last, _ := addressRange(entry)
			if strings.Contains(entry, "/") && first != last && first.Next() != last {
				first, last = first.Next(), last.Prev()
			}
			for ip := first; ip.IsValid() && ip.Is4() == is4 && ip.Compare(last) <= 0; ip = ip.Next() {
				if !yield(ip) {
					return
				}
			}
		}
	}
}

// Source returns a source by id.
func (v *View) Source(id string) (*Source, bool) { return get[*Source](v, KindSource, id) }

// Sources yields all sources in id order.
func (v *View) Sources() iter.Seq[*Source] { return all[*Source](v, KindSource) }
