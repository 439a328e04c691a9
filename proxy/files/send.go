package files

import "io"

const (
	// maxSent limits one sendfile call, so that a slow disk completes it within [Timeout].
	maxSent = 2 << 20
	// smallRead is the size of a read that precedes or follows a sendfile call.
	smallRead = 8 << 10
	// MinSent is the size of the smallest remainder of a body for which [Response.SendNextTo] saves time.
	MinSent = 64 << 10
)

// socket is a descriptor that a Response owns.
type socket struct{ fd int }

// SendNextTo lets the next Read send a part of the body straight to a non-blocking socket, which saves copying it. That
// Read then returns the bytes that follow the part, so the caller still notices a full socket and the end of the body.
//
// The caller must have written all earlier bytes to the socket, and must not write again until that Read returns. It may
// close fd at any time. SendNextTo does not block, and reports whether it has accepted the socket.
func (r *Response) SendNextTo(fd int) bool {
	own, err := dupSocket(fd)
	if err != nil { // copying needs no descriptor
		return false
	}
	r.socket.Swap(&socket{own}).close()
	return true
}

// TakeSent returns the number of bytes that were sent straight to the socket since the last call.
func (r *Response) TakeSent() int64 { return r.sent.Swap(0) }

func (s *socket) close() {
	if s != nil {
		closeSocket(s.fd)
	}
}

// sendTo sends as much of the body as the socket accepts, except for its last bytes.
func (r *Response) sendTo(s *socket) error {
	offset, err := r.section.Seek(0, io.SeekCurrent)
	if err != nil {
		return err
	}
	n := sendFile(s.fd, r.file.File, offset, min(r.left-smallRead, maxSent))
	r.left -= n
	r.sent.Add(n)
	_, err = r.section.Seek(n, io.SeekCurrent)
	return err
}
