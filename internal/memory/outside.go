package memory

import (
	"io/fs"
	"path"
	"strconv"
	"strings"
)

// This file reads the memory outside the Go runtime that counts against the same limit. All functions take the root
// file system, and return 0 where Linux does not provide the figure.

// OfProcess returns the anonymous resident memory of another process, in bytes.
func OfProcess(root fs.FS, pid int) int64 {
	return field(root, path.Join("proc", strconv.Itoa(pid), "status"), "RssAnon:") << 10
}

// SocketBuffers returns the bytes in the socket buffers of the process's cgroup. Only cgroup v2 charges them to the
// memory limit.
func SocketBuffers(root fs.FS) int64 {
	dir := cgroupDir(root)
	if dir == "" {
		return 0
	}
	return field(root, path.Join(dir, "memory.stat"), "sock")
}

const cgroupRoot = "sys/fs/cgroup"

// cgroupDir returns the directory of the process's cgroup in version 2 of the hierarchy, or "".
func cgroupDir(root fs.FS) string {
	groups, err := fs.ReadFile(root, "proc/self/cgroup")
	if err != nil {
		return ""
	}
	for line := range strings.Lines(string(groups)) {
		if group, ok := strings.CutPrefix(strings.TrimSpace(line), "0::"); ok {
			return path.Join(cgroupRoot, group)
		}
	}
	return ""
}

// field returns the number that follows name at the start of a line of a file, or 0.
func field(root fs.FS, file, name string) int64 {
	text, err := fs.ReadFile(root, file)
	if err != nil {
		return 0
	}
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		if len(words) >= 2 && words[0] == name {
			n, _ := strconv.ParseInt(words[1], 10, 64) // the kernel writes a number
			return n
		}
	}
	return 0
}
