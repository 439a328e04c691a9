// Package dns is an authoritative name server for the cluster's own zones. A zone that is delegated to the nodes
// resolves to the nodes that can take traffic.
//
// [Compile] turns a [Cluster] into an immutable [Table] of records, which is the same on every node. A [Server]
// responds from the last table it was given. It never depends on other nodes, so it keeps working during a partition.
// [Service] runs the server and updates its table when the state changes. The table includes the dns-01 responses of
// running certificate orders.
//
// An [Updater] sends TSIG-signed dynamic updates to an external name server, either with a zone's addresses ([Update])
// or with ACME challenge records.
//
// The server does not support recursion, zone transfers or incoming updates.
package dns
