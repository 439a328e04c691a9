//go:build linux

package main

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"time"
)

const cgroupRoot = "/sys/fs/cgroup"

// A cgroup limits one resource of a node, with either version of cgroups.
type cgroup struct {
	dir string
	v1  bool
}

// newCgroup creates a group for the controller "cpu" or "memory". With version 2, both are the same group.
func newCgroup(controller, name string) (cgroup, error) {
	g := cgroup{dir: filepath.Join(cgroupRoot, name)}
	if _, err := os.Stat(filepath.Join(cgroupRoot, "cgroup.controllers")); err != nil {
		g = cgroup{dir: filepath.Join(cgroupRoot, controller, name), v1: true}
	}
	return g, os.MkdirAll(g.dir, 0o755)
}

func (g cgroup) write(file, value string) error {
	return os.WriteFile(filepath.Join(g.dir, file), []byte(value), 0o644)
}

func (g cgroup) add(pid int) error { return g.write("cgroup.procs", strconv.Itoa(pid)) }

func (g cgroup) limitMemory(bytes int) error {
	if g.v1 {
		return g.write("memory.limit_in_bytes", strconv.Itoa(bytes))
	}
	return g.write("memory.max", strconv.Itoa(bytes))
}

// limitCPU sets the CPU time per 100 ms. Zero removes the limit.
func (g cgroup) limitCPU(quota time.Duration) error {
	file := "cpu.max"
	value := "max"
	if g.v1 {
		file = "cpu.cfs_quota_us"
		value = "-1"
	}
	if quota > 0 {
		value = strconv.FormatInt(quota.Microseconds(), 10)
	}
	return g.write(file, value)
}

// removeCgroups removes the groups whose names start with a prefix, once their processes have ended.
func removeCgroups(prefix string) error {
	var errs []error
	for _, controller := range []string{"", "cpu", "memory"} {
		dirs, err := filepath.Glob(filepath.Join(cgroupRoot, controller, prefix+"-*"))
		errs = append(errs, err)
		for _, dir := range dirs {
			poll(context.Background(), 5*time.Second, func() bool {
				err = os.Remove(dir)
				return err == nil
			})
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}
