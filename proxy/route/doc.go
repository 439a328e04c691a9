// Package route decides where a request goes.
//
// A [Compiler] turns a view into a [Table], which is immutable and answers [Table.Match] without a lock: a
// [Target] (the route's settings) and a [Group] (the backends of its pool that the request's frontend may
// use, with their picker). Compiling again reuses what did not change, so that round robin goes on where it
// was and no hash is built again.
//
// # Which route wins
//
// Of all routes that match, the one that comes first in this order:
//
//  1. higher priority
//  2. host: exact, then *.suffix by length, then any
//  3. path: exact, then regex by length of the expression, then prefix by length
//  4. with a scheme before without
//  5. with a method list before without
//  6. more header and query conditions
//  7. an operator's before one that is built in (see [state.View.BuiltInRoutes])
//  8. id, in the order of its bytes
//
// # Which path is compared
//
// A request is forwarded with its path unchanged, and matched on a decoded copy without dot segments. Segment parameters
// (/shop;jsessionid=1) are ignored, unless a route contains them. A path that contains NUL or an invalid escape, or that climbs
// above the root, is always rejected.
//
// Backends disagree on dot segments, empty segments, parameters, backslashes and encoded slashes. For a path with any of these,
// every combination of the backends' normalization steps is matched. The request is rejected with [ErrAmbiguous] if one reading
//
//   - matches a route of higher precedence,
//   - matches a route with a guard that the chosen route lacks, or
//   - leaves the chosen route through dot segments.
//
// It is also rejected if the path as sent and the fully normalized path match different routes.
//
// # Tags and empty groups
//
// The frontend of a request is the one whose host fits best. Only backends with all its required tags are
// in the group. Groups are made when first used and kept. When failing health (not the operator) has left
// no backend of a group, the pool's on_empty decides: see [Group.Pick].
//
// Package proxy calls Match for each request; nothing here does I/O or knows of HTTP connections.
package route
