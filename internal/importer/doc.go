// Package importer turns the configuration of another proxy into ours: text in, a [Plan] out.
//
// [HAProxy] and [Nginx] read files and describe what they do as rules: conditions in their order, and what happens where they
// hold. The rules are worked out for each listener into a list of routes of which the first that matches counts ([compiler]),
// the lists of all listeners become one, as our routes know no listener ([merge]), and order becomes priority ([prioritize]).
//
// What cannot be said is never guessed: it is a [Remark] with its lines and what to do. Where leaving something out would let
// somebody in who was kept out, the route is closed instead.
//
// lbctl and the dashboard use it. Files come in by [Files]; nothing here asks a node or writes.
package importer
