package listen

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"sync"
)

// Sockets holds listening sockets inherited from another process: either systemd socket activation or the node being
// replaced. A nil *Sockets is empty. Each socket can be taken only once.
type Sockets struct {
	kept bool // the process that passed the sockets, such as systemd, keeps them open too

	mu   sync.Mutex
	free []*net.TCPListener
	udp  []*net.UDPConn
}

// FromFiles creates listeners from files and closes the files.
func FromFiles(files []*os.File) (*Sockets, error) {
	s := &Sockets{}
	var errs []error
	for _, f := range files {
		if s.addUDP(f) {
			f.Close()
			continue
		}
		ln, err := net.FileListener(f)
		f.Close() // FileListener has duplicated the descriptor
		tcp, ok := ln.(*net.TCPListener)
		if err == nil && !ok {
			err = fmt.Errorf("%s is not a TCP or UDP socket", ln.Addr())
			ln.Close()
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", f.Name(), err))
			continue
		}
		s.free = append(s.free, tcp)
	}
	if err := errors.Join(errs...); err != nil {
		s.Close()
		return nil, fmt.Errorf("inherited sockets: %w", err)
	}
	return s, nil
}

// FromDescriptors creates listeners from count consecutive descriptors. The kept argument reports whether the process
// that passed them keeps its own copies open.
func FromDescriptors(first, count int, kept bool) (*Sockets, error) {
	files := make([]*os.File, count)
	for i := range files {
		files[i] = os.NewFile(uintptr(first+i), fmt.Sprintf("descriptor %d", first+i))
	}
	s, err := FromFiles(files)
	if err == nil {
		s.kept = kept
	}
	return s, err
}

// FromSystemd returns the sockets passed by systemd socket activation, or nil if there are none. See sd_listen_fds(3).
func FromSystemd() (*Sockets, error) {
	pid, count := os.Getenv("LISTEN_PID"), os.Getenv("LISTEN_FDS")
	for _, name := range []string{"LISTEN_PID", "LISTEN_FDS", "LISTEN_FDNAMES"} {
		_ = os.Unsetenv(name) // child processes must not inherit these; fails only for invalid names
	}
	if pid != strconv.Itoa(os.Getpid()) {
		return nil, nil
	}
	n, err := strconv.Atoi(count)
	if err != nil || n < 1 {
		return nil, nil
	}
	return FromDescriptors(3, n, true)
}

// Kept reports whether the process that passed the sockets still has them open.
func (s *Sockets) Kept() bool { return s != nil && s.kept }

// Take removes and returns the sockets that are bound to addr, given as host:port.
func (s *Sockets) Take(addr string) ([]*Listener, error) {
	if s == nil {
		return nil, nil
	}
	want, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return nil, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []*Listener
	rest := s.free[:0]
	for _, ln := range s.free {
		if !boundTo(want, ln.Addr()) {
			rest = append(rest, ln)
			continue
		}
		l := &Listener{TCPListener: ln}
		l.shared.Store(s.kept)
		out = append(out, l)
	}
	s.free = rest
	return out, nil
}

// boundTo reports whether a socket's bound address matches want.
func boundTo(want *net.TCPAddr, bound net.Addr) bool {
	b, ok := bound.(*net.TCPAddr)
	if !ok || b.Port != want.Port {
		return false
	}
	any := func(ip net.IP) bool { return len(ip) == 0 || ip.IsUnspecified() }
	return any(want.IP) && any(b.IP) || want.IP.Equal(b.IP)
}

// Close closes the sockets that were not taken and returns their addresses.
func (s *Sockets) Close() (unused []netip.AddrPort) {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, ln := range s.free {
		if at, err := netip.ParseAddrPort(ln.Addr().String()); err == nil {
			unused = append(unused, at)
		}
		ln.Close()
	}
	for _, conn := range s.udp {
		unused = append(unused, conn.LocalAddr().(*net.UDPAddr).AddrPort())
		conn.Close()
	}
	s.free, s.udp = nil, nil
	return unused
}

// Files returns duplicates of the listeners' descriptors.
func Files(of []*Listener) (files []*os.File, err error) {
	for _, ln := range of {
		f, err := ln.File()
		if err != nil {
			for _, f := range files {
				f.Close()
			}
			return nil, fmt.Errorf("duplicate the socket of %s: %w", ln.Addr(), err)
		}
		files = append(files, f)
	}
	return files, nil
}

// CheckFree returns an error if addr is neither inherited nor free to bind.
func (c Config) CheckFree(addr string) error {
	want, err := net.ResolveTCPAddr("tcp", addr)
	if err != nil {
		return err
	}
	if s := c.Given; s != nil {
		s.mu.Lock()
		defer s.mu.Unlock()
		if slices.ContainsFunc(s.free, func(ln *net.TCPListener) bool { return boundTo(want, ln.Addr()) }) {
			return nil
		}
	}
	ln, err := c.Bind(addr, nil)
	if err != nil {
		return err
	}
	return ln.Close()
}
