// Package admission keeps the backends of a pool fast while they are overloaded, and decides which requests they get.
//
// A [Check] makes page loads without a cookie come back with one, while such requests wait long.
//
// A [Gate] counts the requests of one pool on one node. Normally it does nothing else. When a backlog builds up, the
// nodes exchange their counts as a [Report], and one of them makes the [Decision] on a limit for all. Requests above the
// limit wait in the order of their [Rank], which [Senders] derives from the client's address and its [Pass].
//
// The package reads no clock, starts no goroutine and sends no message, so tests can simulate a whole cluster. See DESIGN.md.
package admission
