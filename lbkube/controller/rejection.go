package controller

import (
	"sync"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/lbkube/translate"
)

// A closer stops the traffic for rejected groups that have access rules. The cluster keeps the last form of a group that
// it accepted, and that form may lack the rules. The closer therefore writes a fallback that serves nothing, and then
// sets the wanted form again, which the sink retries until the cluster accepts it.
type closer struct {
	mu     sync.Mutex
	groups map[string]*guardedGroup
}

type guardedGroup struct {
	wanted *translate.Group
	// accepted is the last form that the cluster is known to have accepted, and version is the version of that form.
	accepted *translate.Group
	version  string
	tried    int  // the number of fallbacks that the sink has been given
	closing  bool // whether the sink holds a fallback instead of the wanted form
	closed   bool // whether the fallbacks are done, and the sink retries the wanted form
}

// track records g as the wanted form of a group. It must be called before g is passed to the sink.
func (c *closer) track(sink groupSink, g *translate.Group) {
	st, _ := sink.Status(g.Name)
	c.mu.Lock()
	defer c.mu.Unlock()
	old := c.groups[g.Name]
	if delete(c.groups, g.Name); !g.MayClose() {
		return
	}
	next := &guardedGroup{wanted: g}
	switch {
	case old == nil:
	case st.Written && !old.closing:
		next.accepted, next.version = old.wanted, st.Group.Version
	default:
		next.accepted, next.version = old.accepted, old.version
	}
	if c.groups == nil {
		c.groups = map[string]*guardedGroup{}
	}
	c.groups[g.Name] = next
}

// nextFallback returns the form to write after a rejection, or nil if there is none. current is the cluster's group.
func (g *guardedGroup) nextFallback(current api.Group) *translate.Group {
	if len(current.Objects) == 0 && len(g.wanted.Routes) == 0 { // nothing is served, and no other route can get the requests
		return nil
	}
	if current.Version != g.version {
		g.accepted = nil
	}
	if forms := g.wanted.Fallbacks(g.accepted); g.tried < len(forms) {
		return forms[g.tried]
	}
	return nil
}

func (c *closer) forget(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.groups, name)
}

// isClosing reports whether the sink's status of a group describes a fallback.
func (c *closer) isClosing(name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.groups[name] != nil && c.groups[name].closing
}

// advance takes the next step for each group that the cluster has rejected, or whose fallback it has accepted.
func (c *closer) advance(sink groupSink) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for name, g := range c.groups {
		st, _ := sink.Status(name)
		if settled := st.Err != nil || g.closing && st.Written; g.closed || !settled {
			continue
		}
		var next *translate.Group
		if st.Err != nil {
			next = g.nextFallback(st.Group)
		}
		if next != nil {
			g.tried, g.closing = g.tried+1, true
			fallback := encode(next)
			fallback.Rank = g.wanted.Rank()
			sink.Set(name, fallback)
		} else if g.closing {
			g.closing, g.closed = false, true
			sink.Set(name, encode(g.wanted))
		}
	}
}
