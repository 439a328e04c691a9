// Package discover keeps the backends of pools in sync with DNS records. It runs on the leader. A node without a
// leader runs it on a private copy of the state.
//
// For each pool with a [state.Discover] setting, a [Leader] repeats the DNS lookup as often as the TTL requires and
// commits the differences. A new server is added immediately, and a server is removed only after it has been missing
// from several responses. If a lookup fails or returns nothing, the backends stay as they are. Backends and settings
// that operators added themselves are preserved.
//
// [Resolver] queries the name servers, presence decides when a server is gone, and plan computes the operations. Only
// the Leader changes the state.
package discover
