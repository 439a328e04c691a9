package main

import (
	"fmt"
	"slices"
)

// workload describes one row of the comparison: the requests and the proxy configuration that they need.
type workload struct {
	ID, Name  string
	Path      string // request path; the load generator replaces "00000" with a number
	Conns     int
	Body      int // POST body size in bytes; 0 means GET
	Expect    int // expected response body size in bytes
	TLS       bool
	Streams   int  // HTTP/2 streams per connection; 0 means HTTP/1.1
	H2Backend bool // also use cleartext HTTP/2 between the proxy and the backend
	Rate      int  // open-loop requests per second; 0 means closed loop

	Routes  int // number of extra routes; 0 means only the three basic ones
	Servers int // pool size; 0 means three

	Feature feature // selects additional proxy configuration
	Keys    int     // number of distinct paths; 0 means one
	Mode    string  // the load generator's -m option; empty means keep-alive requests
	Per     int     // number of operations that one figure covers; 0 means one

	// client, if not nil, generates the load inside this process instead of running the load generator.
	client client
}

// Response and request body sizes. csrc/origin.c uses the same values.
const (
	small     = 128
	medium    = 16 << 10
	large     = 1 << 20
	posted    = 4 << 10
	smallPath = "/s/path?q=1"
	h2Path    = "/b/path?q=1" // routed to the HTTP/2 backend
	steady    = 20000         // requests per second that every proxy can sustain
)

// The smallest configuration sizes, used as baselines.
const (
	fewRoutes  = 10
	fewServers = 3
)

// idleTLSConns is the number of idle TLS connections to open. Each handshake takes time, so there are fewer of them
// than plaintext connections.
const idleTLSConns = 2000

// scaled reports whether the workload needs a dedicated proxy process with its own configuration, such as extra routes.
func (w workload) scaled() bool { return w.Routes > 0 || w.Servers > 0 }

// workloads returns the workloads to measure, in the order in which the report lists them.
func (c Config) workloads() []workload {
	get := func(conns int) workload {
		return workload{ID: fmt.Sprintf("get-%d", conns), Name: fmt.Sprintf("GET 128 B, %s", connections(conns)), Path: smallPath, Conns: conns, Expect: small}
	}
	all := []workload{
		get(1), get(64), get(1000),
		{ID: unbatchedID, Name: "GET 128 B, 64 connections, unbatched client", Conns: 64, client: unbatched},
		{ID: "get16k", Name: "GET 16 KiB, 64 connections", Path: "/m", Conns: 64, Expect: medium},
		{ID: "get1m", Name: "GET 1 MiB, 16 connections", Path: "/l", Conns: 16, Expect: large},
		{ID: "post4k", Name: "POST 4 KiB, 64 connections", Path: smallPath, Conns: 64, Body: posted, Expect: small},
		{ID: "tls", Name: "TLS GET 128 B, 64 connections", Path: smallPath, Conns: 64, Expect: small, TLS: true},
		{ID: "h2-6x10", Name: "HTTP/2 TLS GET 128 B, 6 × 10 streams", Path: smallPath, Conns: 6, Streams: 10, Expect: small, TLS: true},
		{ID: "h2-64x1", Name: "HTTP/2 TLS GET 128 B, 64 × 1 stream", Path: smallPath, Conns: 64, Streams: 1, Expect: small, TLS: true},
		{ID: "h2-16k", Name: "HTTP/2 TLS GET 16 KiB, 6 × 10 streams", Path: "/m", Conns: 6, Streams: 10, Expect: medium, TLS: true},
		{ID: "h2-behind", Name: "HTTP/2 TLS, 6 × 10 streams, h2c backend", Path: h2Path, Conns: 6, Streams: 10, Expect: small, TLS: true, H2Backend: true},
		{ID: "rate4k", Name: "4,000/s", Path: smallPath, Conns: 64, Expect: small, Rate: 4000},
		{ID: "rate20k", Name: "20,000/s", Path: smallPath, Conns: 64, Expect: small, Rate: steady},
	}
	all = slices.Concat(all, productionWorkloads(), h3Workloads(), streamWorkloads())
	if c.Part == filesPart {
		all = filesWorkloads()
	}
	routes, servers := []int{fewRoutes, 50000}, []int{fewServers, 10000}
	if c.Short {
		routes, servers = []int{fewRoutes, 1000}, []int{fewServers, 1000}
	}
	for _, n := range routes {
		all = append(all, workload{ID: fmt.Sprintf("routes-%d", n), Name: thousands(n) + " routes", Path: "/s00000/path?q=1", Conns: 64, Expect: small, Routes: n, Rate: steady})
	}
	for _, n := range servers {
		all = append(all, workload{ID: fmt.Sprintf("servers-%d", n), Name: thousands(n) + " backends", Path: smallPath, Conns: 64, Expect: small, Servers: n})
	}
	var chosen []workload
	for _, w := range all {
		if c.Only == nil || c.Only.MatchString(w.ID) {
			chosen = append(chosen, w)
		}
	}
	return chosen
}

// idleConns returns the number of idle connections for the memory test, before applying the open file limit.
func (c Config) idleConns() int {
	if c.Short {
		return 2000
	}
	return 10000
}

func connections(n int) string {
	if n == 1 {
		return "1 connection"
	}
	return thousands(n) + " connections"
}
