// Package acme obtains and renews certificates from ACME CAs (RFC 8555) and from local CAs.
//
// [Leader] runs on the cluster leader and orders every certificate in the replicated state that has issuers. It commits
// an order's progress to the state before each step, so a new leader can resume the order. The challenge tokens are in
// the state too, so any node can respond to the CA.
//
// The scheduling rules are pure functions in plan.go. Package node starts the Leader. Serving certificates and
// responding to challenges is left to package tlsstore and the proxy.
package acme
