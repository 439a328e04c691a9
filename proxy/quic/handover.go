package quic

import (
	"encoding/hex"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/net/ipv4"
)

// This file passes the ports to the process that replaces this one. Only the new process reads a UDP socket. It relays
// the packets of an old process's connections to that process's inbox, a Unix socket that is named after the tag in
// their connection IDs. The old process still sends its packets through the UDP socket.

const (
	inboxSuffix = ".h3"
	// relayWait is how long a packet may wait for room in an inbox before it is dropped.
	relayWait = time.Millisecond
	// maxRelayed is the size limit of a relayed packet, including its address and control messages.
	maxRelayed = 2048
)

// socket is the UDP socket of a port. quic-go reads it through ReadBatch.
type socket struct {
	*net.UDPConn
	batch *ipv4.PacketConn
	ids   connIDs
	older map[portTag]*net.UnixConn    // the inboxes of old processes
	inbox atomic.Pointer[net.UnixConn] // set when another process has taken over the reading
	buf   [maxRelayed]byte             // used only by ReadBatch
}

// ReadBatch reads the packets for this process. A packet that it has relayed is left empty, so that quic-go skips it.
func (s *socket) ReadBatch(ms []ipv4.Message, flags int) (int, error) {
	if inbox := s.inbox.Load(); inbox != nil {
		return 1, s.readInbox(inbox, &ms[0])
	}
	n, err := s.batch.ReadBatch(ms, flags)
	if err != nil || len(s.older) == 0 {
		return n, err
	}
	for i := range ms[:n] {
		if s.relay(&ms[i]) {
			ms[i].N = 0
		}
	}
	return n, nil
}

// relay sends m to the old process that it belongs to, and reports whether that process is still running. The message
// consists of the sender's address and the control messages, each after its length, and the packet.
func (s *socket) relay(m *ipv4.Message) bool {
	packet := m.Buffers[0][:m.N]
	tag, ours := s.ids.tagOf(packet)
	inbox := s.older[tag]
	from, isUDP := m.Addr.(*net.UDPAddr)
	if !ours || inbox == nil || !isUDP {
		return false
	}
	b := from.AddrPort().AppendTo(s.buf[:1])
	b[0] = byte(len(b) - 1)
	b = append(append(append(b, byte(m.NN)), m.OOB[:m.NN]...), packet...)
	err := inbox.SetWriteDeadline(time.Now().Add(relayWait))
	if err == nil {
		_, err = inbox.Write(b)
	}
	return err == nil || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, syscall.ENOBUFS) // QUIC recovers from the loss
}

// readInbox reads a relayed packet into m. It leaves m empty if the message is malformed.
func (s *socket) readInbox(inbox *net.UnixConn, m *ipv4.Message) error {
	n, err := inbox.Read(s.buf[:])
	if err != nil {
		return err
	}
	addr, rest := cutField(s.buf[:n])
	oob, packet := cutField(rest)
	m.N, m.NN = 0, 0
	if from, err := netip.ParseAddrPort(string(addr)); err == nil {
		m.Addr, m.NN, m.N = net.UDPAddrFromAddrPort(from), copy(m.OOB, oob), copy(m.Buffers[0], packet)
	}
	return nil
}

// cutField splits b after a field that starts with its length.
func cutField(b []byte) (field, rest []byte) {
	if len(b) == 0 || len(b) <= int(b[0]) {
		return nil, nil
	}
	end := 1 + int(b[0])
	return b[1:end], b[end:]
}

// Close closes the socket and its inbox.
func (s *socket) Close() error {
	err := s.UDPConn.Close()
	if inbox := s.inbox.Load(); inbox != nil {
		err = errors.Join(err, inbox.Close()) // the next process to start removes the file
	}
	return err
}

// dialInboxes connects to the inboxes of the old processes, and removes those of the processes that have ended.
func dialInboxes(dir string) (map[portTag]*net.UnixConn, error) {
	if dir == "" {
		return nil, nil
	}
	entries, err := os.ReadDir(dir)
	errs, inboxes := []error{err}, map[portTag]*net.UnixConn{}
	for _, entry := range entries {
		name, isInbox := strings.CutSuffix(entry.Name(), inboxSuffix)
		tag, err := hex.DecodeString(name)
		if !isInbox || err != nil || len(tag) != len(portTag{}) {
			continue
		}
		path := filepath.Join(dir, entry.Name())
		switch conn, err := net.DialUnix("unixgram", nil, &net.UnixAddr{Name: path}); {
		case err == nil:
			inboxes[portTag(tag)] = conn
		case errors.Is(err, syscall.ECONNREFUSED):
			errs = append(errs, os.Remove(path))
		default:
			errs = append(errs, err)
		}
	}
	return inboxes, errors.Join(errs...)
}

// Sockets returns duplicates of the UDP sockets for a new process, which must not read them until Yield has returned.
func (s *Server) Sockets() (files []*os.File, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.ports {
		f, err := p.socket.File()
		if err != nil {
			for _, f := range files {
				f.Close()
			}
			return nil, fmt.Errorf("duplicate the HTTP/3 socket of %s: %w", p.addr, err)
		}
		files, p.passed = append(files, f), true
	}
	return files, nil
}

// Yield stops reading the sockets that Sockets has returned. Their connections continue with the packets that the new
// process relays. If the inbox of a port cannot be created, its connections end.
func (s *Server) Yield() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	var errs []error
	for _, p := range s.ports {
		if !p.passed {
			continue
		}
		path := filepath.Join(s.cfg.InboxDir, hex.EncodeToString(p.socket.ids.tag[:])+inboxSuffix)
		inbox, err := net.ListenUnixgram("unixgram", &net.UnixAddr{Name: path})
		if err != nil {
			errs = append(errs, err)
			s.closeNow(p)
			continue
		}
		p.socket.inbox.Store(inbox)
		errs = append(errs, p.socket.SetReadDeadline(time.Now())) // quic-go reads again after a timeout
	}
	return errors.Join(errs...)
}
