//go:build !unix

package udp

import "net"

// readEach calls deliver for each datagram from conn until a read fails. deliver must not retain the datagram.
func readEach(conn *net.UDPConn, deliver func([]byte)) error {
	buf := make([]byte, maxDatagram)
	for {
		n, err := conn.Read(buf)
		if err != nil {
			return err
		}
		deliver(buf[:n])
	}
}
