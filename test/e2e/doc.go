// Package e2e tests clusters of real lbnode processes. The processes run on loopback ports or in network namespaces,
// each with its own data directory, and the tests kill, freeze, partition and restart them.
//
// The package contains only tests. TestMain builds the binaries once. There are two harnesses: cluster is a set of nodes
// on loopback, and lan is a cluster on hosts in network namespaces. In both, node is a child process, ctl runs lbctl,
// backend is an in-process server that can hang, fail or refuse connections, and load is a set of keep-alive clients that
// record every failed request. Tests wait for conditions with a deadline instead of sleeping.
//
// Four more start lbnode as an installation does: testbed as a service beside keepalived and HAProxy, guideLab by the
// commands of the manual, jail from a package or an image, and site on hosts with systemd.
//
// Child processes exit when their test ends or the test process is killed. A failing test prints the tail of every
// node's log, and -e2e.logs keeps the full logs.
package e2e
