package http2

// Splicer follows frames that pass in pieces of any size, and lets some of them be replaced. The zero value stands before a frame.
type Splicer struct {
	held []byte // the beginning of a frame, of which more is needed
	rest int    // of the current frame's payload
}

// Editor says which frames are replaced, and by what.
type Editor interface {
	// Wants sees the header of each frame, and that of one that it wants again until the frame is whole. Such a frame is kept in memory.
	Wants(h FrameHeader) bool
	// Edit appends to dst what stands for a frame that was wanted. It must not change the frame.
	Edit(dst, frame []byte) []byte
}

// Splice returns what stands for the next bytes. Most of the time that is these very bytes; they are never changed.
func (s *Splicer) Splice(p []byte, e Editor) []byte {
	if len(s.held) > 0 {
		p, s.held = append(s.held, p...), nil
	}
	var edited []byte // stands for p[:done]
	at, done := s.rest, 0
	for at+HeaderSize <= len(p) {
		h := ParseFrameHeader(p[at:])
		end := at + HeaderSize + h.Length
		if e.Wants(h) {
			if end > len(p) {
				break
			}
			edited, done = e.Edit(append(edited, p[done:at]...), p[at:end]), end
		}
		at = end
	}
	if s.rest = max(at-len(p), 0); at < len(p) {
		p, s.held = p[:at], append([]byte(nil), p[at:]...)
	}
	if done == 0 {
		return p
	}
	return append(edited, p[done:]...)
}

// Scanner finds the headers of frames that pass in pieces of any size. The zero value stands before a frame.
type Scanner struct {
	head [HeaderSize]byte
	have int // of head
	rest int // of the current frame's payload
}

// Scan calls see for each header that the next bytes complete.
func (s *Scanner) Scan(p []byte, see func(FrameHeader)) {
	for len(p) > s.rest {
		n := copy(s.head[s.have:], p[s.rest:])
		p, s.rest = p[s.rest+n:], 0
		if s.have += n; s.have == HeaderSize {
			h := ParseFrameHeader(s.head[:])
			s.have, s.rest = 0, h.Length
			see(h)
		}
	}
	s.rest -= len(p)
}
