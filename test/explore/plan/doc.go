// Package plan makes the plans of the random test in test/explore, and says what clients must get while one runs.
//
// A [Plan] is a list of steps, and a [Step] names an [Op] and one of its variants. Each step belongs to a lane. The steps
// of a lane run in order, and the lanes run side by side. A site lane owns the hosts, backends, directories and streams
// of one [Site], so whatever disturbs its clients during another lane's step is a fault.
//
// A [Site] is what the operator has asked for, as the manual describes it. It shares no code with lbnode. An [Edit] changes
// it, and can be sent in each [Way] that lbnode offers. [Site.Expect] returns the outcomes that a request may have.
//
// A step that does not apply to the site at that time is skipped, so any part of a plan is a plan.
//
// To cover a new flag or field, add a line to [Settings], or a variant to one of the [Ops].
package plan
