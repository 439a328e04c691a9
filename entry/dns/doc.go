// Package dns answers for the cluster's own names: a zone that is delegated to the nodes has the addresses of those that clients
// should go to.
//
// A [Table] holds the answers for one state of the cluster. [Compile] makes it from a [Cluster], and the same one gives the same table on every
// node. A [Server] answers by the table that it was given last, also when the node is cut off: it asks nobody, and never says that it has a
// problem. Package node gives it a new table with each view.
//
// An [Updater] is another name server, which takes changes by signed updates: the addresses of a zone ([Update]), and records that an authority
// wants to see before it gives a certificate.
//
// The server is authoritative only. It resolves no other names, has no zone transfers and takes no updates.
package dns
