//go:build unix

package handover

import (
	"encoding/json"
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"time"
)

// sendSockets sends a message together with duplicates of the given descriptors.
func (l *link) sendSockets(m message, sockets []int) error {
	line, err := json.Marshal(m)
	if err != nil {
		return err
	}
	line = append(line, '\n')
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.conn.SetWriteDeadline(time.Now().Add(sessionTimeout)); err != nil {
		return err
	}
	n, _, err := l.conn.(*net.UnixConn).WriteMsgUnix(line, syscall.UnixRights(sockets...), nil)
	if err == nil && n < len(line) {
		if _, err = l.conn.Write(line[n:]); err != nil {
			l.conn.Close() // the other process could not parse any message that follows an incomplete line
		}
	}
	return errors.Join(err, l.conn.SetWriteDeadline(time.Time{}))
}

// connect gives the processes at the far ends of two links a connection to each other.
func connect(next *link, introduction message, old *link) error {
	pair, err := socketPair()
	if err != nil {
		return err
	}
	defer closeSockets(pair[:])
	if err := next.sendSockets(introduction, pair[:1]); err != nil {
		return err
	}
	_ = old.sendSockets(message{Relink: true}, pair[1:]) // if the old process has exited, the next one sees the connection close
	return nil
}

// takeLink returns the connection that arrived with the current message. It returns nil if this process had no free
// descriptor for it; the other end then sees the connection close.
func (l *link) takeLink() *link {
	if len(l.sockets) == 0 {
		return nil
	}
	f := os.NewFile(uintptr(l.sockets[0]), "link")
	defer f.Close() // FileConn duplicates the descriptor
	l.sockets = l.sockets[1:]
	conn, err := net.FileConn(f)
	if err != nil {
		return nil
	}
	return newLink(conn)
}

// Read reads from the connection, and appends the descriptors that arrive with the data to l.sockets.
func (l *link) Read(b []byte) (int, error) {
	oob := make([]byte, syscall.CmsgSpace(MaxBatch*4))
	n, oobn, _, _, err := l.conn.(*net.UnixConn).ReadMsgUnix(b, oob)
	if err != nil {
		return 0, err
	}
	if n == 0 {
		return 0, io.EOF
	}
	controls, err := syscall.ParseSocketControlMessage(oob[:oobn])
	if err != nil {
		return n, os.NewSyscallError("recvmsg", err)
	}
	for _, c := range controls {
		sockets, err := syscall.ParseUnixRights(&c)
		if err != nil {
			return n, os.NewSyscallError("recvmsg", err)
		}
		l.sockets = append(l.sockets, sockets...)
	}
	return n, nil
}

func closeSockets(sockets []int) {
	for _, fd := range sockets {
		_ = syscall.Close(fd) // the descriptor is freed even if close reports an error
	}
}
