// Package importer translates the configuration of HAProxy or nginx into a [Plan].
//
// [HAProxy] and [Nginx] parse files into ordered rules. The compiler evaluates the rules of each listener into a list of entries
// in which the first match wins. The lists are merged, because routes apply to all listeners, and their order becomes priorities.
//
// The importer fails closed. It has lists of the directives, fetches, flags and variables that it can translate or that cannot
// affect access. Any other line puts a lock on the routes in its scope. Locks are kept apart from the translated access lists and
// are applied last, so no rule can remove one.
//
// All work is charged to one budget, which limits both CPU time and memory.
//
// Files are read through [Files]. The package writes nothing and contacts no node.
package importer
