package state

import "strconv"

// maxBodyLimit is the highest [BodyLimit]. JSON numbers of this size are still exact in JavaScript.
const maxBodyLimit = 1 << 50

// BodyLimit is the maximum size of a request body in bytes. Zero means no limit.
type BodyLimit int64

// String formats the limit in the largest unit that divides it, such as "10MB" or "512KiB".
func (n BodyLimit) String() string {
	for _, unit := range []struct {
		name string
		size BodyLimit
	}{{"GiB", 1 << 30}, {"GB", 1e9}, {"MiB", 1 << 20}, {"MB", 1e6}, {"KiB", 1 << 10}, {"kB", 1e3}} {
		if n > 0 && n%unit.size == 0 {
			return strconv.FormatInt(int64(n/unit.size), 10) + unit.name
		}
	}
	return strconv.FormatInt(int64(n), 10) + " bytes"
}

func (*BodyLimit) normalize() {}

func (n *BodyLimit) check(c *checks, at string, _ *RouteSpec) {
	if *n < 0 || *n > maxBodyLimit {
		c.add(at, "must be between 0 (no limit) and %d bytes, got %d", int64(maxBodyLimit), int64(*n))
	}
}

func (n *BodyLimit) text(*RouteSpec) string {
	if *n == 0 {
		return ""
	}
	return n.String() + ", then status 413"
}
