package http1

import "bytes"

// Switchable reports whether a connection may be upgraded to a protocol. The value must name exactly one protocol,
// which must not be HTTP or TLS: requests inside such a tunnel would bypass routes and limits.
func Switchable[T text](protocol T) bool {
	name, version, more := bytes.Cut(bytesOf(protocol), []byte("/"))
	if !isTokenBytes(name) || more && !isTokenBytes(version) {
		return false
	}
	for _, closed := range [...]string{"http", "h2", "h2c", "h3", "tls"} {
		if equalFold(name, closed) {
			return false
		}
	}
	return true
}

// SwitchesTo returns the protocol that this request may upgrade to, or nil if its Upgrade header must be ignored (RFC
// 9110 §7.8). A WebSocket needs a valid handshake. A request for another [Switchable] protocol may have a body of known
// length, as requests from docker exec do.
func (r *Request) SwitchesTo() []byte {
	to := r.UpgradeTo()
	if len(to) == 0 || r.Body != NoBody && r.Body != ByLength || r.flags&manyUpgrades != 0 || !Switchable(to) || equalFold(to, "websocket") && !r.WebSocket() {
		return nil
	}
	return to
}
