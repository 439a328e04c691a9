package ports

import (
	"net/netip"
	"strings"

	"github.com/lbnode/lbnode/proxy/route"
	"github.com/lbnode/lbnode/state"
)

// Listeners finds the listener for a request among the listeners that share a socket. It is immutable once the
// [Keeper] has passed it to the engine.
type Listeners struct {
	// byAddr holds the listeners that have a specific address. It is empty if the socket itself has a specific address.
	byAddr map[netip.Addr]*hostTable
	others hostTable
	byHost bool // at least one listener has hosts
}

// hostTable maps hosts to the listeners of one address.
type hostTable struct {
	exact  map[string]*state.Listener
	suffix map[string]*state.Listener // keyed by ".suffix"
	any    *state.Listener
}

// add registers l as a listener on the socket. The socket argument is the address that the socket is bound to.
func (ls *Listeners) add(l *state.Listener, socket netip.AddrPort) {
	t := &ls.others
	if addr := Addr(l.Address, l.Port); !isWildcard(addr) && isWildcard(socket) {
		if ls.byAddr == nil {
			ls.byAddr = map[netip.Addr]*hostTable{}
		}
		if t = ls.byAddr[addr.Addr()]; t == nil {
			t = &hostTable{}
			ls.byAddr[addr.Addr()] = t
		}
	}
	if len(l.Hosts) == 0 {
		t.any = l
		return
	}
	ls.byHost = true
	if t.exact == nil {
		t.exact, t.suffix = map[string]*state.Listener{}, map[string]*state.Listener{}
	}
	for _, h := range l.Hosts {
		if suffix, wild := strings.CutPrefix(h, "*"); wild {
			t.suffix[suffix] = l
		} else {
			t.exact[strings.Trim(h, "[]")] = l
		}
	}
}

// ByAddr reports whether the result of Find depends on the connection's local address.
func (ls *Listeners) ByAddr() bool { return len(ls.byAddr) > 0 }

// Find returns the listener for a request that arrived at the address local, or nil. The host may have a port. The most
// specific host wins, and among equally specific hosts, the listener with a specific address wins.
func (ls *Listeners) Find(local netip.Addr, host string) *state.Listener {
	if ls.byHost {
		host = bareHost(host)
	}
	best, precision := ls.others.find(host)
	if t := ls.byAddr[local.Unmap()]; t != nil {
		if l, p := t.find(host); l != nil && p >= precision {
			return l
		}
	}
	return best
}

// find returns the listener for host, or nil. The precision is higher for a more specific match.
func (t *hostTable) find(host string) (l *state.Listener, precision int) {
	if t.exact == nil {
		return t.any, 0
	}
	if l := t.exact[host]; l != nil {
		return l, len(host) + 1
	}
	for i := range len(host) {
		if host[i] != '.' {
			continue
		}
		if l := t.suffix[host[i:]]; l != nil {
			return l, len(host) - i
		}
	}
	return t.any, 0
}

// bareHost returns host in lowercase, without a port, brackets or a trailing dot.
func bareHost(host string) string {
	if i := strings.LastIndexByte(host, ':'); i > strings.LastIndexByte(host, ']') {
		host = host[:i]
	}
	return strings.ToLower(strings.TrimSuffix(strings.Trim(host, "[]"), "."))
}

// Serves reports whether s accepts requests for host on at least one of its addresses.
func (s *Socket) Serves(host string) bool {
	ls := s.Listeners
	if s.Fixed || ls == nil || ls.Find(netip.Addr{}, host) != nil {
		return true
	}
	for addr := range ls.byAddr {
		if ls.Find(addr, host) != nil {
			return true
		}
	}
	return false
}

// Place returns the id of the listener that a request on s belongs to, or "" if it belongs to none. It also reports
// whether the request must be rejected. serverName is the TLS server name, or "" if the client sent none.
func (s *Socket) Place(local netip.Addr, serverName, host string) (id string, stray route.Stray) {
	if s.Listeners == nil {
		return "", route.NotStray
	}
	l := s.Listeners.Find(local, host)
	switch {
	case l == nil && !s.Fixed:
		return "", route.NoListener
	case serverName != "" && s.Listeners.byHost && s.Listeners.Find(local, serverName) != l:
		return "", route.Misdirected
	case l == nil:
		return "", route.NotStray
	}
	return l.ID, route.NotStray
}
