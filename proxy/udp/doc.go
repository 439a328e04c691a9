// Package udp forwards the datagrams of UDP streams to backends.
//
// Each port has one goroutine that reads datagrams and queues them by flow, which is the pair of a client's address and
// the local address that the client sent to. Each flow has a goroutine that runs one session at a time. A session
// counts as one connection of its stream and as one in-flight request of its backend, so limits and drains apply as
// they do to TCP. A session uses its own connected socket, which identifies the backend's responses and reports ICMP
// errors.
//
// If a stream expects no responses, its sessions pick a backend for each datagram and share one socket per backend.
package udp
