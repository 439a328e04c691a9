// Package fault injects bugs, to test that a bug fails alone. The bugs exist only in a binary that is built with
//
//	go build -tags faults -o bin/faults/ ./cmd/lbnode
//
// In any other build, [Enabled] is false and [At] compiles to nothing. Only packages fsm and node call it, so the
// tagged build recompiles little else.
//
// A bug is triggered by a name in the configuration, so it reaches every node as a real bug would. A node that runs a
// release build stands for a version with the fix.
//
//	lbctl add pool fault-apply        Apply panics, so the change is rejected before it is proposed
//	lbctl add pool fault-commit       Apply panics only once the entry is committed
//	lbctl add pool fault-crash        applying the committed entry ends the process, beyond recovery
//	lbctl add pool fault-controller   a controller on the leader panics whenever it runs, until the pool is deleted
//
// The other bugs need a route, as in `lbctl add route --id bug --pool web --host fault-compile.test`:
//
//	fault-compile.test   compiling the route panics
//	fault-request.test   each request for that host panics on its event loop
//	fault-worker.test    each request for that host panics in the task that it passes to a worker
//	fault-hang.test      each request for that host blocks its event loop forever; open connections until all hang
//	fault-spin.test      like fault-hang.test, but the event loop uses the CPU
//	fault-exit.test      each request for that host ends the process, beyond recovery
package fault

// Point is a place at which a bug can be injected. Its value is the name that triggers the bug.
type Point string

// The injection points; see the package comment.
const (
	Apply      Point = "fault-apply"
	Commit     Point = "fault-commit"
	Crash      Point = "fault-crash"
	Controller Point = "fault-controller"
	Compile    Point = "fault-compile"
	Request    Point = "fault-request"
	Worker     Point = "fault-worker"
	Hang       Point = "fault-hang"
	Spin       Point = "fault-spin"
	Exit       Point = "fault-exit"
)
