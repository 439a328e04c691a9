package httpapi

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

// chooseID finds an id for an object that came without one, so that sending it again makes no second object:
// that of the object which already says the same, else the address of a vip, else one derived from the Idempotency-Key, else a new one.
func (c *call) chooseID(spec state.Spec) string {
	v := c.s.cfg.Store.View()
	derived := ""
	if key := c.r.Header.Get(api.HeaderIdempotencyKey); key != "" {
		sum := sha256.Sum256([]byte("lbnode " + string(spec.Kind()) + " " + key))
		derived = formatUUID([16]byte(sum[:16]), 8)                       // RFC 9562 §5.8
		for _, id := range []string{derived, readableID(spec, derived)} { // the first release made the former
			if v.Get(spec.Kind(), id) != nil {
				return id
			}
		}
	}
	if id := sameObject(v, spec); id != "" && c.who.owns(v.Get(spec.Kind(), id)) { // the comparison includes secrets
		return id
	}
	if s, ok := spec.(*state.VIPSpec); ok {
		if id := vipID(s); state.CheckID(id) == "" && v.Get(state.KindVIP, id) == nil {
			return id
		}
	}
	if derived != "" {
		return readableID(spec, derived)
	}
	return readableID(spec, c.s.cfg.NewID())
}

// readableID names a route for what it matches, as in users-get-71f88133a4, since its id is all that tables and metrics show of it.
// The digits of the UUID keep apart routes that are created at once on different nodes. Other objects get the UUID.
func readableID(spec state.Spec, uuid string) string {
	const maxName, digits = 40, 10
	r, ok := spec.(*state.RouteSpec)
	if !ok || len(uuid) < digits {
		return uuid
	}
	words := strings.FieldsFunc(strings.ToLower(r.Match.Scheme+" "+r.Match.Host+" "+r.Match.Path+" "+r.Match.Method), func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < '0' || c > '9')
	})
	name := cmp.Or(strings.Join(words, "-"), "root")
	return strings.TrimSuffix(name[:min(len(name), maxName)], "-") + "-" + uuid[len(uuid)-digits:]
}

// sameObject returns the id of the first object that says the same as spec: a backend of the pool with that
// address, or anything else that is equal but for the id.
func sameObject(v *state.View, spec state.Spec) string {
	if b, ok := spec.(*state.BackendSpec); ok {
		want, err := state.ParseAddress(b.Address)
		if err != nil {
			return ""
		}
		for _, other := range v.FindBackends(b.Address) {
			if a, err := state.ParseAddress(other.Address); err == nil && a == want && other.Pool == b.Pool {
				return other.ID
			}
		}
		return ""
	}
	candidates := v.All(spec.Kind())
	if r, ok := spec.(*state.RouteSpec); ok {
		candidates = func(yield func(state.Object) bool) {
			v.RoutesAt(r.Match)(func(o *state.Route) bool { return yield(o) })
		}
	}
	for o := range candidates {
		other := o.Spec()
		other.SetID(spec.ObjectID())
		if reflect.DeepEqual(other, spec) {
			return o.ObjectID()
		}
	}
	return ""
}

// lists are an object's lists as the client wrote them. Normalizing sorts them; errors must name the
// client's positions.
type lists map[string][]string

func listsOf(spec state.Spec) lists {
	if s, ok := spec.(state.Listed); ok {
		return s.Lists()
	}
	return nil
}

// repoint changes the pointers of errors about elements of lists, given the normalized spec, and says more where the
// message of the state, which is part of the log's results, does not name the fix.
func (l lists) repoint(spec state.Spec, errs []state.FieldError) []state.FieldError {
	if len(l) == 0 || len(errs) == 0 {
		return errs
	}
	spec.Normalize()
	sorted := listsOf(spec)
	out := slices.Clone(errs)
	for i, e := range out {
		if b, ok := spec.(*state.BackendSpec); ok && e.Pointer == "/address" && strings.Count(b.Address, ":") > 2 && !strings.Contains(b.Address, "[") {
			out[i].Message = fmt.Sprintf("must have an IPv6 address in brackets, such as [::1]:8080, got %q", b.Address)
		}
		at := strings.LastIndexByte(e.Pointer, '/')
		if at < 0 {
			continue
		}
		list := e.Pointer[:at]
		n, err := strconv.Atoi(e.Pointer[at+1:])
		if err != nil || n < 0 || n >= len(sorted[list]) {
			continue
		}
		was := slices.IndexFunc(l[list], func(s string) bool {
			return s == sorted[list][n] || strings.ToLower(strings.TrimSpace(s)) == sorted[list][n]
		})
		if was >= 0 {
			out[i].Pointer = fmt.Sprintf("%s/%d", list, was)
		}
	}
	return out
}
