// Package move decides what a cluster takes over from another balancer.
//
// [Forecast] says what becomes of the meetings that run, by the rules of package instance. [Recordings] makes the changes
// that bring a tenant's recordings into the index, as visible as they were.
//
// Callers: bbb/service and httpapi. Everything here is pure: it asks nobody and changes nothing.
package move
