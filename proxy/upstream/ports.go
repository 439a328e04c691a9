package upstream

import (
	"errors"
	"time"

	"github.com/lbnode/lbnode/internal/fdlimit"
)

// portShortage records that a connection to a backend found no free source port.
type portShortage struct {
	at      time.Time
	address string
}

// Explain adds the cause and the fix to err, if the attempt could not connect for lack of source ports.
func (a Attempt) Explain(err error) error { return fdlimit.NameNoPort(err, a.Endpoint.IP) }

// reportShortage reports an attempt that ended with NoSocket.
func (a Attempt) reportShortage(err error) {
	if a.Endpoint != nil && errors.Is(a.Explain(err), fdlimit.ErrNoPort) {
		a.Upstream.set.ReportNoPort(a.Upstream.id, a.Endpoint.HostPort)
		return
	}
	a.Upstream.set.logNoSocket(err)
}

// ReportNoPort records and logs that a connection to a backend found no free source port, at most once per second. It does
// not block.
func (s *Set) ReportNoPort(backendID, address string) {
	if !s.oncePerSecond(&s.lastNoPortLog) {
		return
	}
	s.portShortage.Store(&portShortage{at: time.Now(), address: address})
	s.logError("cannot connect to a backend: out of source ports", "backend", backendID, "address", address, "error", fdlimit.ErrNoPort)
}

// LastPortShortage returns the time and the address of the latest report of ReportNoPort, or the zero time.
func (s *Set) LastPortShortage() (at time.Time, address string) {
	if last := s.portShortage.Load(); last != nil {
		return last.at, last.address
	}
	return time.Time{}, ""
}
