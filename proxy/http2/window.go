package http2

import "time"

// Window sizes the receive window of a stream or connection, which limits the data that is buffered but not consumed.
// It grows while the window limits throughput, and never grows for a receiver that consumes nothing.
type Window struct {
	Size     int
	consumed int
	since    int64 // start of the measurement, in nanoseconds on the caller's clock
}

// NewWindow returns a Window of the given size, whose throughput is measured from now.
func NewWindow(size int, now int64) Window { return Window{Size: size, since: now} }

// Consume records that the receiver has consumed n bytes.
func (w *Window) Consume(n int) { w.consumed += n }

// UpdateDue reports whether to send a WINDOW_UPDATE, given the number of bytes consumed since the last one. A large
// window is updated after each eighth of its size, because waiting for half often stalls a sender with a long
// round-trip time.
func (w *Window) UpdateDue(owed int) bool {
	return owed >= min(w.Size/2, max(w.Size/8, InitialWindow))
}

// Path describes the network path and body transfer for which a flow-control window is sized.
type Path struct {
	RTT       time.Duration // round-trip time, or 0 if unknown
	Remaining int           // body bytes that are still expected, if known
}

// Grow enlarges the window to suit the measured throughput on p, up to limit. It returns the increase.
func (w *Window) Grow(now int64, p Path, limit int) int {
	if p.RTT <= 0 {
		return 0
	}
	in, old, trip := max(time.Duration(now-w.since), 1), w.Size, p.RTT
	perTrip := int(min(float64(w.consumed)*float64(trip)/float64(in), float64(max(old, w.consumed))))
	if in < trip { // a short burst may be the whole body, so do not extrapolate its rate beyond the body size
		perTrip = min(perTrip, w.consumed+p.Remaining)
	}
	w.Size = nextSize(old, perTrip, limit)
	if w.Size > old || in >= trip {
		w.consumed, w.since = 0, now
	}
	return w.Size - old
}

// nextSize returns the window size for a receiver that consumes perTrip bytes per round trip. A window of 2*perTrip is
// enough for a steady sender. A smaller window grows to 8*perTrip, because a sender in TCP slow start doubles its rate
// each round trip, and the update takes another round trip to arrive.
func nextSize(size, perTrip, limit int) int {
	if 2*perTrip <= size {
		return size
	}
	return max(size, min(2*2*2*perTrip, limit))
}
