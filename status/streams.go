package status

// streams reports the streams whose ports a node cannot open.
func (f Facts) streams() (out []Finding) {
	for _, s := range f.Streams {
		out = append(out, portFindings("stream", s.ID, s.NodeStates)...)
	}
	return out
}

// Used reports whether a route or a stream sends traffic to the pool.
func (p Pool) Used() bool { return len(p.Routes)+len(p.Streams) > 0 }

// entrances returns the routes and streams that use the pool.
func (p Pool) entrances() []Object {
	out := make([]Object, 0, len(p.Routes)+len(p.Streams))
	for _, id := range p.Routes {
		out = append(out, Object{"route", id})
	}
	for _, id := range p.Streams {
		out = append(out, Object{"stream", id})
	}
	return out
}

// usage describes the routes and streams that use the pool, such as "2 routes use it".
func (p Pool) usage() string {
	switch {
	case len(p.Streams) == 0:
		return count(len(p.Routes), "route uses", "routes use") + " it"
	case len(p.Routes) == 0:
		return count(len(p.Streams), "stream uses", "streams use") + " it"
	}
	return count(len(p.Routes), "route") + " and " + count(len(p.Streams), "stream") + " use it"
}
