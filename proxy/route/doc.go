// Package route matches requests to routes and groups of backends.
//
// A [Compiler] turns a view into an immutable [Table]. [Table.Match] is lock-free. It returns a [Target], which holds the route's
// settings, and a [Group], which holds the eligible backends and their picker. Recompiling reuses everything that did not change, so
// round robin keeps its position and hash tables are not rebuilt. The package does no I/O; package proxy calls it for each request.
//
// # Route precedence
//
// If several routes match, these criteria decide in order:
//
//  1. higher priority
//  2. host: exact, then *.suffix by length, then any; for a route with several hosts, the pattern that matches counts
//  3. path: exact, then regex by length of the expression, then prefix by length
//  4. a route with clients before one without, then a route with a scheme before one without
//  5. a route with methods before one without
//  6. more header and query conditions
//  7. an operator's route before a built-in route (see [state.View.BuiltInRoutes])
//  8. id, in byte order
//
// # Path matching
//
// A request is forwarded with its path unchanged, and matched on a decoded copy without dot segments. Segment parameters
// (/shop;jsessionid=1) are ignored, unless a route contains them. A path that contains NUL or an invalid escape, or that leads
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
// A request belongs to the frontend with the most specific matching host. Its group contains only the backends that have all the
// frontend's required tags. Groups are built on first use and cached. If all backends of a group are unhealthy, the pool's on_empty
// setting applies; see [Group.Pick].
package route
