package importer

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// maxFile bounds one configuration, in bytes: what is longer is none.
const maxFile = 4 << 20

// ErrTooLong says that a file is no configuration.
var ErrTooLong = errors.New("is over 4 MiB: that is no configuration of a proxy")

// template marks what has to be filled in before it is a configuration.
var template = regexp.MustCompile(`\{\{|\{%|<%`)

// unfilled says that a line is one of a template.
func unfilled(at Place) error {
	return fmt.Errorf("%s is a template (%.40s): import the file that is made of it", at, at.Words)
}

// builder collects what a plan has.
type builder struct {
	remarks
	files Files
	plan  Plan

	pools, backends, certificates ids
	places                        map[string]Place // of backends and pools, for errors about them
}

func newBuilder(files Files) *builder {
	return &builder{files: files, pools: ids{"health": true}, backends: ids{"health": true}, certificates: ids{"health": true}, places: map[string]Place{}}
}

// finish makes the plan of what the listeners do.
func (b *builder) finish(sites []site) *Plan {
	pool := ""
	if len(b.plan.Pools) > 0 {
		pool = b.plan.Pools[0].ID
	}
	list := b.merge(sites)
	b.plan.Routes = b.remarks.routes(list, pool)
	b.unused()
	b.check()
	b.plan.Remarks = b.sorted()
	return &b.plan
}

// unused leaves out the pools that no route sends requests to, with their backends.
func (b *builder) unused() {
	used := map[string]bool{}
	for _, r := range b.plan.Routes {
		used[r.BackendPool] = true
		if r.Mirror != nil {
			used[r.Mirror.Pool] = true
		}
		for _, s := range r.Split {
			used[s.Pool] = true
		}
	}
	for range b.plan.Pools { // fallbacks of fallbacks
		for _, p := range b.plan.Pools {
			used[p.Fallback] = used[p.Fallback] || used[p.ID]
		}
	}
	b.plan.Pools = slices.DeleteFunc(b.plan.Pools, func(p api.PoolInput) bool {
		if !used[p.ID] {
			b.add(Needless, b.places["pool/"+p.ID], "nothing sends requests there")
		}
		return !used[p.ID]
	})
	b.plan.Backends = slices.DeleteFunc(b.plan.Backends, func(o api.BackendInput) bool { return !used[o.Pool] })
}

// check leaves out what no node would take, and says why: one wrong object would have the whole plan refused.
func (b *builder) check() {
	for i, p := range b.plan.Pools { // which routes name
		if !b.valid(state.KindPool, p.ID, p) {
			b.plan.Pools[i] = api.PoolInput{ID: p.ID, Initial: "up", Health: &api.HealthCheckInput{Type: "tcp"}}
		}
	}
	b.plan.Backends = slices.DeleteFunc(b.plan.Backends, func(o api.BackendInput) bool { return !b.valid(state.KindBackend, o.ID, o) })
	for i, r := range b.plan.Routes {
		if b.valid(state.KindRoute, r.ID, r) {
			continue
		}
		// Without what it does to requests it still takes them, and keeps out whom it kept out.
		b.plan.Routes[i] = api.RouteInput{ID: r.ID, Priority: r.Priority, Match: r.Match, BackendPool: r.BackendPool, Redirect: r.Redirect, Access: r.Access, Auth: r.Auth}
	}
	b.plan.Routes = slices.DeleteFunc(b.plan.Routes, func(r api.RouteInput) bool { return !b.valid(state.KindRoute, r.ID, r) })
}

func (b *builder) valid(kind state.Kind, id string, o any) bool {
	raw, err := json.Marshal(o)
	if err != nil {
		return false
	}
	_, errs := state.DecodeSpec(kind, raw, nil)
	for _, e := range errs {
		b.add(LeftOut, b.places[string(kind)+"/"+id], "%s %s cannot be like this: %s %s", kind, id, strings.ReplaceAll(strings.TrimPrefix(e.Pointer, "/"), "/", "."), e.Message)
	}
	return len(errs) == 0
}

// certificate takes over a pair of files. key is "" if it is in the same file.
func (b *builder) certificate(at Place, chain, key string) {
	for _, c := range b.plan.Certificates {
		if c.Chain == chain && c.Key == key {
			return
		}
	}
	name := strings.TrimSuffix(path.Base(chain), path.Ext(chain))
	if slices.Contains([]string{"fullchain", "cert", "chain", "bundle", "server", "tls"}, name) && path.Dir(chain) != "." { // as certbot calls them all
		name = cmp.Or(strings.Trim(path.Base(path.Dir(chain)), "/"), name)
	}
	if len(b.plan.Certificates) == 0 { // what clients get who name no host that another one is for
		name = "default"
	}
	b.plan.Certificates = append(b.plan.Certificates, Certificate{b.certificates.of(name), chain, key, at})
}

// listens has the operator bind a port.
func (b *builder) listens(at Place, address string, tls bool) {
	flag := "--proxy-addr"
	if tls {
		flag = "--proxy-tls-addr"
	}
	b.add(OnNodes, at, "start each node with %s %s", flag, address)
}

// milliseconds reads a time of HAProxy or nginx: a number with a unit, or of the default unit.
func milliseconds(s string, unit time.Duration) (time.Duration, bool) {
	var sum time.Duration
	for s != "" {
		n := strings.IndexFunc(s, func(r rune) bool { return r < '0' || r > '9' })
		if n == 0 {
			return 0, false
		}
		if n < 0 {
			n = len(s)
		}
		v, err := strconv.ParseInt(s[:n], 10, 32)
		if err != nil {
			return 0, false
		}
		s = s[n:]
		u := unit
		for _, known := range []struct {
			name string
			d    time.Duration
		}{{"us", time.Microsecond}, {"ms", time.Millisecond}, {"s", time.Second}, {"m", time.Minute}, {"h", time.Hour}, {"d", 24 * time.Hour}, {"w", 7 * 24 * time.Hour}} {
			if rest, ok := strings.CutPrefix(s, known.name); ok {
				u, s = known.d, rest
				break
			}
		}
		if s != "" && (s[0] < '0' || s[0] > '9') || time.Duration(v) > (1<<62)/u {
			return 0, false
		}
		sum += time.Duration(v) * u
	}
	return sum, true
}

// seconds is a duration as the API takes it, within what a timeout may be.
func seconds(d time.Duration) string { return min(d, 24*time.Hour).String() }

var hostForm = regexp.MustCompile(`^[A-Za-z0-9_]([A-Za-z0-9_.-]*[A-Za-z0-9_.])?$`)

// isHost says that a text is a name or an address, and has no variables.
func isHost(s string) bool {
	_, err := netip.ParseAddr(strings.Trim(s, "[]"))
	return err == nil || hostForm.MatchString(s)
}

// addresses takes a list of addresses and networks if all of it is that.
func addresses(list []string) bool {
	return len(list) > 0 && !slices.ContainsFunc(list, func(s string) bool { _, err := state.ParseAddresses(s); return err != nil })
}

// hostPort joins what has been split, with the port only if there is one.
func hostPort(host string, port int) string {
	return net.JoinHostPort(strings.Trim(host, "[]"), strconv.Itoa(port))
}
