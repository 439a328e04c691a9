package status

import (
	"cmp"
	"fmt"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// Pool describes a pool's ability to serve new requests.
type Pool struct {
	ID        string
	Routes    []string // the IDs of the routes that use the pool
	Streams   []string // the IDs of the streams that use the pool
	Backends  int
	Usable    int       // the number of usable backends, including backups
	UsableIDs []string  // the IDs of the usable backends
	Backups   bool      // only backup backends are usable
	Fallback  string    // the fallback pool that currently gets the requests, if any
	Panics    bool      // no backend is healthy, so requests go to unhealthy backends
	Failing   []Failing // enabled backends that are unhealthy

	Maintenance bool // only routes use the pool, and all of them are in maintenance

	ExpectedUp int // the number of backends that should be usable, or 0 for all

	Overload      *Overload // nil unless the pool has a limit because it is overloaded
	Host          string    // a host that the pool serves, if any; set only if the pool seems overloaded
	Protection    state.OverloadProtection
	ChecksCookies bool // the cookie check is active on some node
	Demand        Demand

	Traffic        Traffic
	BackendTraffic map[string]Traffic // by backend ID, for usable backends that had requests

	Source       string // the source that owns the pool, if any
	StrayBackend string // the ID or address of a backend in the default pool that probably belongs in this empty pool

	Discovers           bool   // the pool uses DNS discovery
	DiscoveryError      string // why DNS discovery is failing; empty if it works
	DiscoveryErrorSince time.Time
	DiscoveryRemark     string // why a successful DNS lookup yielded only some of the backends, or ""
}

// Failing is a backend that is excluded from new requests because it is unhealthy.
type Failing struct {
	ID, Text string
	Since    time.Time
}

func (f Facts) pools() (out []Finding) {
	for _, p := range f.Pools {
		if p.DiscoveryError != "" {
			problem := fmt.Sprintf("DNS discovery for pool %s is failing, so its backends are not updated: %s", f.Names.Pool(p.ID), p.DiscoveryError)
			out = append(out, DiscoveryFailing.Finding("pool", p.ID, problem, "run `lbctl show pool "+f.Names.PoolArg(p.ID)+"` for details").WithSince(p.DiscoveryErrorSince))
		}
		if p.DiscoveryRemark != "" {
			problem := fmt.Sprintf("DNS discovery for pool %s: %s", f.Names.Pool(p.ID), p.DiscoveryRemark)
			out = append(out, DiscoveryIncomplete.Finding("pool", p.ID, problem, "check the DNS records that `lbctl show pool "+f.Names.PoolArg(p.ID)+"` lists"))
		}
		if p.Overload != nil {
			out = append(out, p.Overload.finding(p, f.Names))
		} else if p.ChecksCookies {
			out = append(out, p.cookieCheckFinding(f.Names))
		}
		if o, ok := f.availability(p); ok {
			if p.Usable == 0 && len(p.Failing) > 0 { // the health checks may be waiting behind a backlog
				o = p.withOverloadAdvice(o, f.Names)
			}
			if p.Maintenance { // stopping the backends is its purpose
				o.Level = api.LevelNote
			}
			out = append(out, o)
		}
	}
	return out
}

// availability returns the worst finding about the usable backends of a pool.
func (f Facts) availability(p Pool) (Finding, bool) {
	fix := "run `lbctl show backends --pool " + f.Names.PoolArg(p.ID) + " -o table`, then repair, enable or replace the backends that are out of service"
	found := func(code *Code, format string, args ...any) Finding {
		return code.Finding("pool", p.ID, fmt.Sprintf(format, args...), fix).WithSince(latestFailure(p.Failing))
	}
	scaledToZero := p.Source != "" && p.Usable == 0 && len(p.Failing) == 0 // the platform may have done that on purpose
	switch {
	case p.Usable == 0 && p.Fallback != "" && p.Used():
		return found(PoolFallenBack, "pool %s has no usable backend, so its requests go to fallback pool %s", f.Names.Pool(p.ID), f.Names.Pool(p.Fallback)), true
	case p.ExpectedUp > 0 && p.Usable > p.ExpectedUp:
		problem := fmt.Sprintf("pool %s has %s up, but expects %d", f.Names.Pool(p.ID), count(p.Usable, "backend"), p.ExpectedUp)
		return PoolTooManyUp.Finding("pool", p.ID, problem, "run `lbctl show backends --pool "+f.Names.PoolArg(p.ID)+"`, and check whether several servers claim the same role"), true
	case !p.Used() && len(p.Failing) == 0:
		return Finding{}, false
	case scaledToZero && p.Backends > 0:
		fix = fmt.Sprintf("run `lbctl show pool %s` to find disabled backends, or check the service on the platform of source %s", f.Names.PoolArg(p.ID), p.Source)
		return found(PoolUnusable, "pool %s has no usable backend; %s", f.Names.Pool(p.ID), p.usage()).WithLevel(api.LevelWarning), true
	case scaledToZero:
		fix = fmt.Sprintf("start the service on the platform of source %s, or remove the service there", p.Source)
		return found(PoolEmpty, "pool %s has no backends, but %s", f.Names.Pool(p.ID), p.usage()).WithLevel(api.LevelWarning), true
	case p.Backends == 0:
		fix = f.emptyPoolFix(p)
		return found(PoolEmpty, "pool %s has no backends, but %s", f.Names.Pool(p.ID), p.usage()), true
	case p.Usable == 0 && p.Panics && p.Used():
		return found(PoolFailing, "all backends in pool %s are down, but lbnode still tries them (on_empty is panic)%s", f.Names.Pool(p.ID), f.firstFailure(p.Failing)), true
	case p.Usable == 0 && p.Used():
		return found(PoolUnusable, "pool %s has no usable backend%s; %s", f.Names.Pool(p.ID), f.firstFailure(p.Failing), p.usage()), true
	case p.Usable < p.ExpectedUp:
		return found(PoolTooFewUp, "pool %s has %s up, but expects %d%s", f.Names.Pool(p.ID), count(p.Usable, "backend"), p.ExpectedUp, f.firstFailure(p.Failing)), true
	case len(p.Failing) > 0 && p.ExpectedUp == 0:
		verb := "are down"
		if len(p.Failing) == 1 {
			verb = "is down"
		}
		return found(BackendsFailing, "%d of %s in pool %s %s%s", len(p.Failing), count(p.Backends, "backend"), f.Names.Pool(p.ID), verb, f.firstFailure(p.Failing)), true
	case p.Backups:
		return found(PoolOnBackups, "pool %s has only backup backends left", f.Names.Pool(p.ID)), true
	}
	return Finding{}, false
}

func (f Facts) emptyPoolFix(p Pool) string {
	add := "run `lbctl add backend ADDRESS --pool " + f.Names.PoolArg(p.ID) + "`"
	switch {
	case p.Discovers:
		return "run `lbctl show pool " + f.Names.PoolArg(p.ID) + "` for details"
	case p.StrayBackend != "":
		return fmt.Sprintf("backend %s is in pool default; move it with `lbctl set backend %s --pool %s`, or %s", f.label(p.StrayBackend), p.StrayBackend, f.Names.PoolArg(p.ID), add)
	}
	return add
}

// firstFailure returns a message suffix with the first failing backend and its error.
func (f Facts) firstFailure(all []Failing) string {
	if len(all) == 0 {
		return ""
	}
	text := ": " + f.label(all[0].ID)
	if all[0].Text != "" {
		text += ", " + all[0].Text
	}
	return text
}

// label returns the name to show for a backend.
func (f Facts) label(id string) string { return cmp.Or(f.Labels[id], id) }

// latestFailure returns when the most recent of the failures began, or the zero time if that is unknown.
func latestFailure(all []Failing) (at time.Time) {
	for _, b := range all {
		if b.Since.After(at) {
			at = b.Since
		}
	}
	return at
}
