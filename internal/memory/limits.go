package memory

import (
	"io/fs"
	"math"
	"os"
	"path"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// Limits holds the memory limits of the process, in bytes.
type Limits struct {
	Max  int64 // above it, the kernel kills the process; 0 if unknown
	High int64 // above it, the kernel throttles the process, as with systemd's MemoryHigh=; 0 if there is none
}

// ReadLimits returns the limits of the process's cgroup. Without one, Max is the machine's memory.
func ReadLimits() Limits {
	limit, _ := memlimit.FromSystem()
	if own, err := memlimit.FromCgroup(); err == nil && (own < limit || limit == 0) {
		limit = own
	}
	return Limits{Max: int64(min(limit, math.MaxInt64)), High: highLimit(os.DirFS("/"))}
}

// highLimit returns the lowest memory.high of the process's cgroup and its ancestors, or 0.
func highLimit(root fs.FS) (lowest int64) {
	for dir := cgroupDir(root); strings.HasPrefix(dir, cgroupRoot); dir = path.Dir(dir) {
		text, _ := fs.ReadFile(root, path.Join(dir, "memory.high")) // the file is missing where the controller is off
		high, err := strconv.ParseInt(strings.TrimSpace(string(text)), 10, 64)
		if err == nil && (lowest == 0 || high < lowest) {
			lowest = high
		}
	}
	return lowest
}
