// Package acme gets the certificates of the replicated state that issuers give, and renews them, by ACME (RFC 8555). [Leader] does so
// on the node that leads. How far an order is it writes into the state before it asks the authority for the next step, so that whoever leads
// next goes on with it, and tokens that the authority wants to see are in the state too: every node answers with them.
//
// When something is due says plan.go, without a clock of its own. Package node starts the leader's work and says which nodes are ready. The
// package shows no certificate and answers no challenge: that is for tlsstore and the proxy.
package acme
