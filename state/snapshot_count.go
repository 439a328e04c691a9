package state

import (
	"bufio"
	"bytes"
	"errors"
	"io"
)

// CountSnapshot returns the number of objects of each kind in a snapshot. Unlike [ReadSnapshot], it needs next to no
// memory, and does not verify the snapshot.
func CountSnapshot(r io.Reader) (map[Kind]int, error) {
	counts := map[Kind]int{}
	lines := bufio.NewReader(r)
	for continued := false; ; {
		part, unfinished, err := lines.ReadLine()
		if errors.Is(err, io.EOF) {
			return counts, nil
		} else if err != nil {
			return nil, err
		}
		if rest, ok := bytes.CutPrefix(part, []byte(`{"kind":"`)); ok && !continued {
			kind, _, _ := bytes.Cut(rest, []byte(`"`))
			counts[Kind(kind)]++
		}
		continued = unfinished
	}
}
