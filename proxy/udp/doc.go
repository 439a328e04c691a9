// Package udp forwards the datagrams of UDP streams to backends.
//
// A flow is the pair of a client's address and the local address that the client sent to. Each flow runs one session at
// a time. A session counts as one connection of its stream and as one in-flight request of its backend, so limits and
// drains apply as they do to TCP. A session uses its own connected socket, which identifies the backend's responses and
// reports ICMP errors. If a stream expects no responses, its sessions pick a backend for each datagram and share one
// socket per backend.
//
// Sessions have no goroutines. The goroutine that reads a datagram locks the flow and forwards the datagram, so it must
// not block. A session starts a goroutine only to wait in a pool's queue or to resolve a host name, and the flow queues
// the client's datagrams in the meantime.
//
// During an upgrade, the old process passes its two-way sessions and their sockets to the new process. Only one of the
// two processes reads a socket at any time, and datagrams wait in the kernel in between; see [Server.HandOver].
//
// Only the poller and socket types depend on the operating system. On Linux, a few epoll loops read all sockets.
// Elsewhere, each socket has a goroutine.
package udp
