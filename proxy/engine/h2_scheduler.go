package engine

// h2Scheduler defers HTTP/2 work within an event loop: streams run after their connection's input is parsed, and output
// is written at the end of the loop iteration.
type h2Scheduler struct {
	clients   wakeList
	backends  wakeList
	dirty     []slotRef // connections to flush in this event loop iteration
	dirtyNext []slotRef // connections to flush in the next event loop iteration
}

// wakeList collects the streams that received frames in the current read. Their exchanges run once the read is parsed.
type wakeList []*h2Stream

func (w *wakeList) add(s *h2Stream) {
	if !s.woken {
		s.woken = true
		*w = append(*w, s)
	}
}

// remove deletes s from the list. It must be called before s is reused.
func (w wakeList) remove(s *h2Stream) {
	for i := 0; s.woken && i < len(w); i++ {
		if w[i] == s {
			w[i] = nil
		}
	}
}

// drain iterates over the streams and empties the list. The loop body may add and remove streams, but must not break.
func (w *wakeList) drain(yield func(*h2Stream) bool) {
	for i := 0; i < len(*w); i++ {
		if s := (*w)[i]; s != nil && s.woken {
			s.woken = false
			yield(s)
		}
	}
	*w = (*w)[:0]
}

// runClientStreams starts or resumes the client streams that received frames in the last read.
func (l *loop) runClientStreams() {
	for s := range l.h2.clients.drain {
		l.runClientStream(s.front)
	}
}

func (l *loop) runClientStream(st *clientStream) {
	defer l.contain(st.client, nil)
	if st.fresh {
		st.fresh = false
		st.start()
	} else {
		st.deliverInput()
	}
}

// runBackendStreams resumes the exchanges whose backend streams received frames or failed.
func (l *loop) runBackendStreams() {
	for s := range l.h2.backends.drain {
		l.runBackendStream(s.back.backend)
	}
}

func (l *loop) runBackendStream(bc *backendConn) {
	defer l.contain(bc.served(), nil)
	bc.readable = true
	bc.readLoop()
}

// flushDirty writes the buffered frames of each HTTP/2 connection at the end of an event loop iteration.
func (l *loop) flushDirty() {
	for i := 0; i < len(l.h2.dirty); i++ {
		if r := l.h2.dirty[i]; l.slots[r.idx].gen == r.gen {
			l.flushH2(l.slots[r.idx])
		}
	}
	l.h2.dirty, l.h2.dirtyNext = append(l.h2.dirty[:0], l.h2.dirtyNext...), l.h2.dirtyNext[:0]
}

func (l *loop) flushH2(s slot) {
	defer l.contain(s.client, s.backend)
	switch {
	case s.client != nil && s.client.h2 != nil:
		s.client.h2.flush()
	case s.backend != nil && s.backend.h2 != nil:
		s.backend.h2.flush()
	}
}

// drainH2 starts the graceful shutdown of the loop's HTTP/2 client connections.
func (l *loop) drainH2() {
	for c := range l.clients {
		if c.h2 != nil {
			c.h2.goAwayIfDraining()
		}
	}
}
