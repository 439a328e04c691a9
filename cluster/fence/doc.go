// Package fence stops a node whose configuration may be stale from sending new requests to backends.
//
// If fence_after is set, each node periodically asks the leader for a lease. The leader confirms its leadership with a
// majority and responds with a log index. Once the node's proxy has applied that index, the node may start requests
// until fence_after has passed since it asked. The proxy checks the lease when it starts each request, so a paused
// process cannot overrun it. A node starts without a lease, but keeps it through a reload.
//
// The leader can therefore tell when an unreachable node has stopped using an old configuration. It waits for
// fence_after plus a margin for clock drift, counted from the latest of three times: its last response to the node, the
// start of its term (an earlier leader may have granted a lease), and when it learned that the node had acknowledged
// the current fence_after.
//
// Package node runs the fence and reports leadership terms to it. Package drain asks it about unresponsive members.
package fence
