package listen

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// PortRange is an inclusive range of ports.
type PortRange struct{ First, Last uint16 }

// PortRanges is a set of allowed ports. An empty set allows every port.
type PortRanges []PortRange

// noPorts is the text of a set that allows no port.
const noPorts = "none"

// ParsePortRanges parses a comma-separated list such as "80,443,8000-8999". The text "none" allows no port.
func ParsePortRanges(text string) (out PortRanges, err error) {
	if strings.TrimSpace(text) == noPorts {
		return PortRanges{{}}, nil // allow only port 0, which no listener or stream can use
	}
	for entry := range strings.SplitSeq(text, ",") {
		if entry = strings.TrimSpace(entry); entry == "" {
			continue
		}
		from, to, isRange := strings.Cut(entry, "-")
		if !isRange {
			to = from
		}
		first, firstErr := strconv.ParseUint(from, 10, 16)
		last, lastErr := strconv.ParseUint(to, 10, 16)
		if firstErr != nil || lastErr != nil || first == 0 || first > last {
			return nil, fmt.Errorf("%q is not a port or a range of ports; use a list such as 80,443,8000-8999", entry)
		}
		out = append(out, PortRange{uint16(first), uint16(last)})
	}
	return out, nil
}

// Allows reports whether the set allows a port.
func (rs PortRanges) Allows(port uint16) bool {
	return len(rs) == 0 || slices.ContainsFunc(rs, func(r PortRange) bool { return r.First <= port && port <= r.Last })
}

// String returns the set in the format of ParsePortRanges.
func (rs PortRanges) String() string {
	entries := make([]string, len(rs))
	for i, r := range rs {
		switch r.Last {
		case 0:
			entries[i] = noPorts
		case r.First:
			entries[i] = strconv.Itoa(int(r.First))
		default:
			entries[i] = fmt.Sprintf("%d-%d", r.First, r.Last)
		}
	}
	return strings.Join(entries, ",")
}
