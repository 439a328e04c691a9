// Package engine serves HTTP/1.1 and HTTP/2 on event loops, one per core, each with its own backend connections and its own
// copy of the counters.
//
// [Engine] implements proxy.Engine. Package proxy decides what happens to a request, and packages http1 and http2 parse and write
// messages; this package has the sockets, buffers and timers. There are two socket back ends: epoll with io_uring on Linux, and
// package net (through package netpoll) on every system. The HTTP code is the same for both. DESIGN.md describes the state machines.
//
// A loop is a goroutine that must not block. With epoll, GOMAXPROCS should be at least the number of loops plus one, or
// timers elsewhere in the process fire late while loops are saturated; the package does not set it.
package engine
