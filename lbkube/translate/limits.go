package translate

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Limits are the hosts and ports that the operator has granted to the source. A translation omits the parts of an
// object that exceed the limits, because the cluster would otherwise reject the object's whole group.
type Limits struct {
	Hosts []string // exact names, *.suffix, or * for all hosts
	Ports []string // ports, and ranges such as 5000-5999
}

// NoLimits returns limits that allow all hosts and ports.
func NoLimits() Limits { return Limits{Hosts: []string{"*"}, Ports: []string{"1-65535"}} }

// checkHost returns an error unless the source may serve a host pattern. An empty pattern is always allowed.
func (c *Config) checkHost(host string) error {
	if host == "" || slices.ContainsFunc(c.Limits.Hosts, func(allowed string) bool { return covers(allowed, strings.ToLower(host)) }) {
		return nil
	}
	return fmt.Errorf("%s is not among the hosts of the lbnode source %q; use another host, or add it to the source", host, c.Source)
}

// checkPort returns an error unless the source may open a port.
func (c *Config) checkPort(port int32) error {
	for _, entry := range c.Limits.Ports {
		from, to, _ := strings.Cut(entry, "-")
		first, _ := strconv.Atoi(from) // the cluster has validated the entry
		last, _ := strconv.Atoi(cmp.Or(to, from))
		if first <= int(port) && int(port) <= last {
			return nil
		}
	}
	return fmt.Errorf("port %d is not among the ports of the lbnode source %q; use another port, or add it to the source", port, c.Source)
}

// restrictedHosts returns the source's hosts, or nil if the source may serve all hosts.
func (c *Config) restrictedHosts() []string {
	if slices.Contains(c.Limits.Hosts, "*") {
		return nil
	}
	return c.Limits.Hosts
}
