// Package timeline keeps the last hour of a node's traffic in memory, for the dashboard and for the error rates of GET /health.
//
// A [Recorder] reads the counters of package stats every [Step] and keeps what they grew by, for the node and for each pool,
// route and backend. The data path knows nothing of it. A step without traffic takes no memory, and neither does an object that
// never had any. All numbers of a [Sample] can be added, over time and over nodes, so percentiles of a cluster come from merged
// histograms.
//
// Nodes ask each other with a [Query] and answer with a [Report]. Nothing is stored: a node that starts has no past.
package timeline
