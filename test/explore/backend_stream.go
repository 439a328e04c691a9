//go:build linux

package main

import (
	"bufio"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
)

// A stream's client first sends the ID of its visit as a line, and each UDP datagram starts with that line. The backend
// echoes everything. A health check sends "ping".

func (b *backend) listenForStreams(ln net.Listener) error {
	packets, err := net.ListenPacket("udp", b.address)
	if err != nil {
		return err
	}
	b.sockets[packets] = true
	go b.serveUDP(packets)
	go func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return // the backend has gone down
			}
			go b.serveTCP(c.(*backendConn))
		}
	}()
	return nil
}

func (b *backend) serveTCP(raw *backendConn) {
	const tlsHandshake = 22
	defer raw.Close()
	var c net.Conn = raw
	if first, err := raw.reader.Peek(1); err == nil && first[0] == tlsHandshake {
		c = tls.Server(raw, &tls.Config{GetCertificate: b.lab.secrets.certificateFor, NextProtos: []string{"echo"}})
	}
	r := bufio.NewReader(c)
	line, err := r.ReadString('\n')
	if err != nil {
		return
	}
	if v := b.lab.visit(strings.TrimSpace(line)); v != nil {
		defer b.enter(v, c.RemoteAddr().String())()
	}
	fmt.Fprint(c, b.respondTo(line))
	_, _ = io.Copy(c, r) // the client judges how the connection ends
}

func (b *backend) serveUDP(c net.PacketConn) {
	buf := make([]byte, 2048)
	for {
		n, from, err := c.ReadFrom(buf)
		if err != nil {
			return // the backend has gone down
		}
		_, _ = c.WriteTo([]byte(b.respondTo(string(buf[:n]))), from) // the client notices a loss
	}
}

func (b *backend) respondTo(text string) string {
	id, _, _ := strings.Cut(text, "\n")
	if id == "ping" {
		return "pong\n"
	}
	if v := b.lab.visit(id); v != nil {
		v.saw(sighting{backend: b.address, at: time.Now()})
	}
	return text
}
