package site

import (
	"fmt"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/jsontree"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

type value = jsontree.Value

const (
	maxSiteHosts    = 64
	maxSiteBackends = 256
)

// Entry is a site as a file lists it, with each key assigned to the object that gets it. The entry of a file states the
// whole site. That of an [Edit] is a merge patch, and has one path. The objects validate their own fields.
type Entry struct {
	ID       string   // may be empty
	Hosts    []string // the main host comes first
	HTTPS    *bool    // nil if an edit does not say
	Issuer   string
	Frontend value
	Paths    []*Path // each path follows its parent

	pointer string // the entry's place in the request
}

// Path is the part of an entry that applies to / or to another prefix.
type Path struct {
	Prefix   string
	Backends value // an address, an object, or a list of either
	Route    value
	Pool     value

	pointer string
	parent  *Path // nil for /, and in an edit

	// Planning sets these.
	routeID   string           // the route's ID if it is not the derived one
	ownPool   bool             // the plan writes the path's pool
	kept      []string         // see keptSettings
	effective *state.RouteSpec // see copyOf
}

func (p *Path) isRoot() bool { return p.Prefix == "/" }

// namesTarget reports whether a key replaces the path's own pool.
func (p *Path) namesTarget() bool { return p.Route.Has(keys().targets...) }

// namesBackends reports whether the path lists backends or discovers them.
func (p *Path) namesBackends() bool { return p.Backends.Given() || p.Pool.Has("discover") }

// hasPool reports whether a path of a file has its own pool.
func (p *Path) hasPool() bool {
	servesRoot := p.isRoot() && !p.namesTarget()
	return servesRoot || p.namesBackends()
}

// backendList returns the path's backends.
func (p *Path) backendList() []value {
	if p.Backends.Given() && !p.Backends.IsList() {
		return []value{p.Backends}
	}
	return p.Backends.Items()
}

// inheritedField returns a field of the path's route, merged into that of the enclosing paths.
func (p *Path) inheritedField(name string) value {
	if p.parent == nil {
		return p.Route.Get(name)
	}
	return p.parent.inheritedField(name).Merge(p.Route.Get(name))
}

// isPublic reports whether an auth has nothing but none.
func isPublic(auth value) bool {
	none, _ := jsontree.As[bool](auth.Get("none"))
	return none && auth.Len() == 1
}

// inherited returns an upper limit on the bytes that the site's paths inherit.
func (e *Entry) inherited() (total int) {
	sizes := map[*Path]int{nil: len(strings.Join(e.Hosts, `","`))}
	for _, p := range e.Paths {
		sizes[p] = sizes[p.parent] + len(p.Route.JSON())
		if !p.isRoot() {
			total += sizes[p.parent]
		}
	}
	return total
}

// forwards reports whether the site sends the requests for / to backends.
func (e *Entry) forwards() bool {
	root := e.Paths[0]
	return !root.namesTarget() || root.Backends.Given() || root.Route.Has("split", "backend_pool")
}

// checkEntrance validates the hosts and the issuer without looking at the configuration, and normalizes the hosts.
func (e *Entry) checkEntrance() error {
	if n := len(e.Hosts); n == 0 || n > maxSiteHosts {
		return invalidAt("/hosts", "must have 1 to %d entries, got %d", maxSiteHosts, n)
	}
	var found problems
	var hosts []string
	for i, given := range e.Hosts {
		host := NormalizeHost(given)
		f := &state.FrontendSpec{ID: "x", Hosts: []string{host}}
		if f.Normalize(); host == "" || len(f.Validate()) > 0 {
			found.bad(fmt.Sprintf("/hosts/%d", i), "must be a host name without a scheme or port, such as shop.example.com, got %q", given)
		} else if !slices.Contains(hosts, host) {
			hosts = append(hosts, host)
		}
	}
	e.Hosts = hosts
	if e.Issuer != "" && e.HTTPS != nil && !*e.HTTPS {
		found.bad("/issuer", "must be omitted for a site without HTTPS")
	}
	return found.err()
}

// problems collects the errors in a request.
type problems struct{ errs strictjson.Errors }

func (p *problems) bad(pointer, format string, args ...any) {
	p.errs = append(p.errs, strictjson.Error{Pointer: pointer, Message: fmt.Sprintf(format, args...)})
}

func (p *problems) err() error {
	if len(p.errs) == 0 {
		return nil
	}
	return p.errs
}

func invalidAt(pointer, format string, args ...any) error {
	return strictjson.Errors{{Pointer: pointer, Message: fmt.Sprintf(format, args...)}}
}
