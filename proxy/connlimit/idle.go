package connlimit

// Idlest picks an idle connection to close when a new connection exceeds the limit. The zero value is ready to use. It
// is not safe for concurrent use.
type Idlest[C comparable] struct {
	nextSearch int64 // earliest time for the next search for an idle connection
}

const (
	// sample is the number of idle connections that are compared. The idlest of 64 random connections is among the
	// idlest 2% about two times in three. An exact LRU order would add work to every request.
	sample = 64
	// backoffPerConn is the pause after a failed search, in nanoseconds per connection examined. It limits the CPU time
	// spent searching when all connections are busy.
	backoffPerConn = 1000
)

// Find returns the connection that has been idle longest within a sample, or false if none is idle. now is the time in
// nanoseconds. since returns when a connection became idle, on any consistent clock, or false if it is busy.
func (f *Idlest[C]) Find(conns map[C]struct{}, now int64, since func(C) (int64, bool)) (idlest C, ok bool) {
	if now < f.nextSearch {
		return idlest, false
	}
	first, seen := int64(0), 0
	for c := range conns { // map iteration starts at a random position
		at, idle := since(c)
		if !idle {
			continue
		}
		if seen == 0 || at < first {
			idlest, first = c, at
		}
		if seen++; seen == sample {
			break
		}
	}
	if seen == 0 {
		f.nextSearch = now + int64(len(conns))*backoffPerConn
	}
	return idlest, seen > 0
}
