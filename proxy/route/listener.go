package route

import "slices"

// Stray is the reason why a request may not be routed on the socket where it arrived.
type Stray uint8

// The values of Stray.
const (
	NotStray    Stray = iota
	NoListener        // none of the socket's listeners serves the request's host and address
	Misdirected       // the TLS server name and the host belong to different listeners, or the host belongs to a stream
)

func (c *rule) matchesListener(r *Request) bool {
	return c.listeners == nil || slices.Contains(c.listeners, r.Listener)
}
