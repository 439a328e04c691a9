//go:build linux

package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/lbnode/lbnode/test/explore/plan"
)

// backends holds the servers behind the nodes.
type backends struct {
	lab       *lab
	mu        sync.Mutex
	byAddress map[string]*backend
}

// get returns the backend with an address, which may not have started.
func (all *backends) get(address string) *backend {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byAddress[address] == nil {
		all.byAddress[address] = &backend{lab: all.lab, address: address, behavior: plan.Down, open: map[*visit]string{}, sockets: map[io.Closer]bool{}}
	}
	return all.byAddress[address]
}

// start gives a backend a behavior for good. One that is not good is a trouble.
func (all *backends) start(address string, behavior plan.Behavior) {
	if !behavior.IsGood() {
		all.lab.troubles.begin(broken, address)
	}
	all.get(address).behave(behavior)
}

// A backend is a server for HTTP or, on port 7000, for TCP and UDP.
type backend struct {
	lab     *lab
	address string
	stray   atomic.Bool // the next request fails

	mu       sync.Mutex
	behavior plan.Behavior
	changed  time.Time // when it got that behavior
	sockets  map[io.Closer]bool
	open     map[*visit]string // the requests and connections of clients, with the address of their node
	mostOpen int               // from one node
	busyAt   time.Time         // when it last had busyRequests open
	requests int
	probe    sighting // the last health check
	back     func(after time.Duration)
}

// A sighting is a request as a backend has received it.
type sighting struct {
	backend  string
	at       time.Time
	behavior plan.Behavior
	method   string
	host     string
	path     string
	header   http.Header
	h2       bool
	source   netip.Addr // from a PROXY protocol header
	altered  bool       // the body was complete, but not what the client had sent
}

func (b *backend) isStream() bool { return strings.HasSuffix(b.address, ":7000") }

func (b *backend) currentBehavior() plan.Behavior {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.behavior
}

// behave changes the behavior, and so starts or stops the server.
func (b *backend) behave(behavior plan.Behavior) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if behavior == plan.Down {
		for socket := range b.sockets {
			socket.Close()
		}
		clear(b.sockets)
	} else if b.behavior == plan.Down {
		b.lab.must(b.listen())
	}
	b.behavior = behavior
	b.changed = time.Now()
}

// shutDown stops a backend that lbnode has called idle.
func (b *backend) shutDown() {
	back := b.lab.troubles.begin(gone, b.address)
	b.behave(plan.Down)
	b.mu.Lock()
	defer b.mu.Unlock()
	b.back = back
}

// ensure starts a backend that is new or was shut down.
func (b *backend) ensure() {
	b.mu.Lock()
	back := b.back
	isNew := b.changed.IsZero()
	b.back = nil
	b.mu.Unlock()
	if back != nil {
		back(afterFault)
	}
	if back != nil || isNew {
		b.behave("")
	}
}

func (b *backend) listen() error {
	address, secure := strings.CutPrefix(b.address, "https://")
	ln, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	b.sockets[ln] = true
	ln = &backendListener{Listener: ln, backend: b}
	if b.isStream() {
		return b.listenForStreams(ln)
	}
	server := &http.Server{Handler: b, ErrorLog: log.New(io.Discard, "", 0), Protocols: new(http.Protocols)}
	server.Protocols.SetHTTP1(true)
	server.Protocols.SetHTTP2(true)
	server.Protocols.SetUnencryptedHTTP2(true)
	server.ConnContext = func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) }
	if secure {
		ln = tls.NewListener(ln, &tls.Config{GetCertificate: b.lab.secrets.certificateFor, NextProtos: []string{"h2", "http/1.1"}, ClientAuth: tls.RequestClientCert})
	}
	go server.Serve(ln) //nolint:errcheck // it ends when the backend goes down
	return nil
}

// enter counts a client's request or connection until leave is called.
func (b *backend) enter(v *visit, remote string) (leave func()) {
	node, _, _ := strings.Cut(remote, ":")
	b.mu.Lock()
	defer b.mu.Unlock()
	b.requests++
	b.open[v] = node
	others := slices.DeleteFunc(slices.Collect(maps.Values(b.open)), func(other string) bool { return other != node })
	b.mostOpen = max(b.mostOpen, len(others))
	return func() {
		b.mu.Lock()
		defer b.mu.Unlock()
		if len(b.open) >= busyRequests {
			b.busyAt = time.Now()
		}
		delete(b.open, v)
	}
}

// busyRequests is the load from which consistent_hash may avoid a backend, less one request that may be on its way.
const busyRequests = 3

// busySince reports whether the backend has had that many requests open since shortly before a time.
func (b *backend) busySince(t time.Time) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	return len(b.open) >= busyRequests || b.busyAt.After(t.Add(-time.Second))
}

// inFlight describes the open requests and connections of clients.
func (b *backend) inFlight() (open []string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for v, node := range b.open {
		open = append(open, fmt.Sprintf("the %s of %s from %s", v.kind, v.client.name, node))
	}
	return open
}

// newestOpen returns the start of the newest request in flight, or the zero time.
func (b *backend) newestOpen() (start time.Time) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for v := range b.open {
		if v.start.After(start) {
			start = v.start
		}
	}
	return start
}

func (b *backend) requestCount() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.requests
}

// takePeak returns the most requests that one node had open at once since the last call.
func (b *backend) takePeak() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	peak := b.mostOpen
	b.mostOpen = 0
	return peak
}

func (b *backend) lastProbe() sighting {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.probe
}

// A backendListener closes its connections when the backend goes down.
type backendListener struct {
	net.Listener
	backend *backend
}

func (ln *backendListener) Accept() (net.Conn, error) {
	c, err := ln.Listener.Accept()
	if err != nil {
		return nil, err
	}
	b := ln.backend
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.behavior == plan.Down {
		c.Close()
	}
	b.sockets[c] = true
	return &backendConn{Conn: c, backend: b, reader: bufio.NewReader(c)}, nil
}

type connKey struct{}

// A backendConn removes a PROXY protocol header of version 2, if the connection starts with one.
type backendConn struct {
	net.Conn
	backend *backend
	reader  *bufio.Reader
	started bool
	source  netip.Addr
}

func (c *backendConn) Read(p []byte) (int, error) {
	if !c.started {
		c.started = true
		if err := c.readProxyHeader(); err != nil {
			return 0, err
		}
	}
	return c.reader.Read(p)
}

func (c *backendConn) readProxyHeader() error {
	first, err := c.reader.Peek(1)
	if err != nil || first[0] != '\r' {
		return err
	}
	head := make([]byte, 16)
	if _, err := io.ReadFull(c.reader, head); err != nil {
		return err
	}
	var addresses bytes.Buffer
	if _, err := io.CopyN(&addresses, c.reader, int64(binary.BigEndian.Uint16(head[14:]))); err != nil {
		return err
	}
	if addresses.Len() >= 4 {
		c.source = netip.AddrFrom4([4]byte(addresses.Bytes()))
	}
	return nil
}

func (c *backendConn) Close() error {
	c.backend.mu.Lock()
	delete(c.backend.sockets, c.Conn)
	c.backend.mu.Unlock()
	return c.Conn.Close()
}
