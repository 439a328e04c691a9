package controller

import (
	"sync"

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
	wanted    *translate.Group
	fallbacks []*translate.Group // the fallbacks that are left to try
	closing   bool               // whether the sink holds a fallback instead of the wanted form
}

// track records g as the wanted form of a group.
func (c *closer) track(g *translate.Group) {
	fallbacks := g.Fallbacks()
	c.mu.Lock()
	defer c.mu.Unlock()
	if delete(c.groups, g.Name); len(fallbacks) == 0 {
		return
	}
	if c.groups == nil {
		c.groups = map[string]*guardedGroup{}
	}
	c.groups[g.Name] = &guardedGroup{wanted: g, fallbacks: fallbacks}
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
		switch st, _ := sink.Status(name); {
		case st.Err != nil && len(st.Group.Objects) > 0 && len(g.fallbacks) > 0:
			sink.Set(name, encode(g.fallbacks[0]))
			g.fallbacks, g.closing = g.fallbacks[1:], true
		case g.closing && (st.Written || st.Err != nil):
			sink.Set(name, encode(g.wanted))
			delete(c.groups, name)
		}
	}
}
