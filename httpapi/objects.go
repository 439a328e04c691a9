package httpapi

import (
	"fmt"
	"net/http"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/state"
)

func (res resource) list(c *call) (answer, error) {
	v := c.s.cfg.Store.View()
	seq, err := res.objects(v, c.params)
	if err != nil {
		return answer{}, err
	}
	objects, header, err := page(c, seq, state.Object.ObjectID)
	if err != nil {
		return answer{}, err
	}
	conv := c.s.converter(v)
	out := listOf(objects, func(o state.Object) any { return res.object(conv, o) })
	return answer{body: out, view: v, header: header}, nil
}

func (res resource) get(c *call) (answer, error) {
	v := c.s.cfg.Store.View()
	id, old, err := res.resolve(c, v)
	if err != nil {
		return answer{}, err
	}
	if old == nil {
		return answer{}, res.missing(id)
	}
	return c.object(v, old), nil
}

func (res resource) missing(id string) error {
	return &failure{status: http.StatusNotFound, code: api.CodeNotFound, detail: fmt.Sprintf("there is no %s %q", res.kind, id)}
}

// object answers with one object and its ETag.
func (c *call) object(v *state.View, o state.Object) answer {
	return answer{body: resourceOf(o.Kind()).object(c.s.converter(v), o), view: v, header: http.Header{"Etag": {api.ETag(o.Stamps().ModifyIndex)}}}
}

// resolve finds the object that the path names, by id or, for a backend, by address. An id that this node
// does not know is returned with a nil object: the leader may know it. An address that nobody has is an error.
func (res resource) resolve(c *call, v *state.View) (string, state.Object, error) {
	if res.only != "" {
		return res.only, v.Get(res.kind, res.only), nil
	}
	ref, err := c.pathID()
	if err != nil {
		return "", nil, err
	}
	if old := v.Get(res.kind, ref); old != nil {
		return ref, old, nil
	}
	_, notAddress := state.ParseAddress(asciiAddress(ref))
	if res.kind == state.KindBackend && notAddress == nil {
		b, err := byAddress(v, ref)
		if err != nil {
			return "", nil, err
		}
		if b == nil {
			return "", nil, res.missing(ref)
		}
		return b.ID, b, nil
	}
	if state.CheckID(ref) != "" && c.r.Method != http.MethodPut { // PUT says what is wrong with the id
		return "", nil, res.missing(ref)
	}
	return ref, nil, nil
}

// target is resolve for a write. Only a PUT is likely to be about what nobody has yet.
func (res resource) target(c *call) (id string, old state.Object, err error) {
	c.look(func(v *state.View) bool {
		id, old, err = res.resolve(c, v)
		return err == nil && (old != nil || c.r.Method == http.MethodPut && c.r.Header.Get("If-Match") == "")
	})
	return id, old, err
}

// byAddress finds the one backend at an address, or nil.
func byAddress(v *state.View, address string) (*state.Backend, error) {
	found := v.FindBackends(asciiAddress(address))
	if len(found) == 0 {
		return nil, nil
	}
	if len(found) == 1 {
		return found[0], nil
	}
	f := &failure{status: http.StatusConflict, code: api.CodeAmbiguous}
	for _, b := range found {
		f.refs = append(f.refs, string(state.KindBackend)+"/"+b.ID)
	}
	f.detail = fmt.Sprintf("%d backends have the address %q; use the id of one of them: %s", len(found), address, nameSome(found))
	return nil, f
}

func nameSome(found []*state.Backend) string {
	const most = 5
	s := ""
	for i, b := range found {
		if i == most {
			return fmt.Sprintf("%s and %d more", s, len(found)-most)
		}
		if i > 0 {
			s += ", "
		}
		s += b.ID
	}
	return s
}
