package state

import (
	"fmt"
	"hash/fnv"
	"net/netip"
	"strings"
	"time"
)

// Discover makes the leader find a pool's backends through DNS. The zero value disables discovery.
type Discover struct {
	Name   string `json:"name,omitzero"`   // DNS name whose A and AAAA records list the backends
	Port   int    `json:"port,omitzero"`   // port of every backend
	SRV    string `json:"srv,omitzero"`    // DNS name with SRV records (RFC 2782), instead of Name and Port
	Server string `json:"server,omitzero"` // host:port of the DNS server; defaults to the leader's system resolver
	HTTPS  bool   `json:"https,omitzero"`  // connect to the backends with TLS

	AllowEmpty bool `json:"allow_empty,omitzero" since:"5"` // remove all backends if the name has no records
}

// On reports whether discovery is enabled.
func (d Discover) On() bool { return d != Discover{} }

// Asked returns the DNS name to look up.
func (d Discover) Asked() string {
	if d.SRV != "" {
		return d.SRV
	}
	return d.Name
}

// DNSRecord holds the DNS data of a discovered backend. It is zero for a manually added backend.
type DNSRecord struct {
	Name string `json:"name,omitzero"` // the DNS name that was looked up
	// Weight and Backup are the values last seen in DNS. The backend's own values track DNS unless an operator
	// overrides them.
	Weight int  `json:"weight,omitzero"`
	Backup bool `json:"backup,omitzero"`
	// Missing is the time at which the backend disappeared from DNS. A missing backend gets no requests, but is kept to
	// preserve the operator's settings.
	Missing time.Time `json:"missing,omitzero"`
}

// Discovery is the status of a pool's DNS discovery. Its changes do not update modify_index and are not recorded in the
// history.
type Discovery struct {
	Epoch uint64    `json:"epoch"` // log index of the last status change
	Since time.Time `json:"since"`
	DiscoveryState
}

// DiscoveryState is the discovery status that the leader reports. The leader commits it only when it changes.
type DiscoveryState struct {
	Answered time.Time `json:"answered,omitzero"` // time of the last successful lookup when the status was committed; zero if none
	Failing  bool      `json:"failing,omitzero"`  // recent lookups failed, so the backends are left unchanged
	Text     string    `json:"text,omitzero"`     // the error or other details
}

// DiscoveryChange replaces a pool's discovery status, provided that its epoch still equals Was.
type DiscoveryChange struct {
	Pool string `json:"pool"`
	Was  uint64 `json:"was"` // the Discovery.Epoch that the pool must still have for the change to apply
	DiscoveryState
}

func (d *Discover) normalize() {
	for _, name := range []*string{&d.Name, &d.SRV} {
		*name = strings.TrimSuffix(strings.ToLower(strings.TrimSpace(*name)), ".")
	}
	if d.Server = strings.TrimSpace(d.Server); d.Server != "" && checkHost(strings.Trim(d.Server, "[]")) == nil {
		d.Server = joinPort(d.Server, "53")
	}
}

func (c *checks) discover(s *PoolSpec) {
	d := s.Discover
	if !d.On() {
		return
	}
	switch _, isAddress := netip.ParseAddr(d.Name); {
	case s.IsBBB():
		c.add("/discover", "cannot be used with health type %q: each BigBlueButton server has its own secret, so add the servers individually", CheckBBB)
	case d.Name != "" && d.SRV != "":
		c.add("/discover/srv", "cannot be combined with name: set name to \"\" and port to 0, or omit srv")
	case d.Name == "" && d.SRV == "":
		c.add("/discover/name", "is required: set it to the backends' DNS name, such as api.internal, or set srv, such as _http._tcp.api.internal, or set discover to null")
	case d.SRV != "" && checkHost(d.SRV) != nil:
		c.add("/discover/srv", "must be a DNS name with SRV records, such as _http._tcp.api.internal, got %q", d.SRV)
	case d.SRV != "" && d.Port != 0:
		c.add("/discover/port", "cannot be combined with srv, because SRV records include the port")
	case d.SRV != "":
	case isAddress == nil:
		c.add("/discover/name", "must be a DNS name, got the IP address %s; add it as a backend instead", d.Name)
	case strings.Contains(d.Name, ":") && checkHost(strings.SplitN(d.Name, ":", 2)[0]) == nil:
		c.add("/discover/name", "must be a DNS name without a port, got %q; put the port in discover.port", d.Name)
	case checkHost(d.Name) != nil:
		c.add("/discover/name", "must be a DNS name, such as api.internal, got %q", d.Name)
	case d.Port < 1 || d.Port > 65535:
		c.add("/discover/port", "must be the port of the backends, from 1 to 65535, got %d", d.Port)
	}
	if a, err := ParseAddress(d.Server); d.Server != "" && (err != nil || strings.Contains(d.Server, "/") || a.Port == 0) {
		c.add("/discover/server", "must be the address of a DNS server, such as 127.0.0.1:8600, got %q", d.Server)
	}
}

// FoundID returns the id of a discovered backend. For example, 10.0.0.5:8080 in pool api has the id api-10.0.0.5-8080.
func FoundID(pool, address string) string {
	const most = 63
	a, err := ParseAddress(address)
	if err != nil {
		return ""
	}
	at := fmt.Sprintf("-%s-%d", strings.ReplaceAll(a.Host, ":", "-"), a.Port)
	if len(pool)+len(at) > most {
		sum := fnv.New32a()
		sum.Write([]byte(pool))
		at = fmt.Sprintf("-%08x%s", sum.Sum32(), at)
		pool = pool[:max(0, most-len(at))]
	}
	return pool + at
}

// Finds reports whether b is managed by the pool's DNS discovery. A backend is no longer managed once an operator
// changes its pool or address.
func (s *PoolSpec) Finds(b *Backend) bool {
	return s.Discover.On() && b.Source.Name != "" && b.ID == FoundID(s.ID, b.Address)
}

// discovery returns the discovery status for an updated pool. The status is reset if the discovery settings have
// changed.
func (s *PoolSpec) discovery(a *applier, stamp Stamp, old Object) *Discovery {
	was, _ := old.(*Pool)
	switch {
	case !s.Discover.On():
		return nil
	case was != nil && was.Discover == s.Discover && was.Discovery != nil:
		return was.Discovery
	}
	return &Discovery{Epoch: stamp.ModifyIndex, Since: a.at}
}

// applyDiscoveryChanges applies the leader's updates to the discovery status of pools.
func (a *applier) applyDiscoveryChanges(changes []DiscoveryChange) {
	for _, ch := range changes {
		p, ok := a.t.get(KindPool, ch.Pool).(*Pool)
		if !ok || p.Discovery == nil || p.Discovery.Epoch != ch.Was {
			continue
		}
		next := *p
		next.Discovery = &Discovery{Epoch: a.index, Since: a.at, DiscoveryState: ch.DiscoveryState}
		a.state = true
		a.t.put(&next)
	}
}
