// Package docker turns the labels of Docker and Podman containers into the routes, pools and backends of a source.
//
// Each container is one group. [Agent] follows the engine and writes the groups, and [Drainer] takes a container out of
// service before it stops.
package docker
