package manifest

import (
	"errors"
	"fmt"

	"go.yaml.in/yaml/v3"
)

// Limits on the complexity of a YAML document. They are far above what a valid configuration needs.
const (
	maxAliased = 16 << 20 // total bytes that aliases may expand to; the API accepts no larger document
	maxKeys    = 1000     // maximum keys per YAML mapping, because decoding time is quadratic in the key count
	maxDepth   = 64
	// minNodeSize is the minimum number of bytes that a YAML node counts toward the size limit, because short values
	// use memory too.
	minNodeSize = 8
)

// errLimit distinguishes limit violations from syntax errors.
var errLimit = errors.New("the document is too complex")

// limiter rejects documents that would take too much time or memory to decode.
type limiter struct {
	aliased int                   // bytes that aliases have added so far
	anchors map[*yaml.Node]extent // size and depth of each YAML anchor seen so far, including in earlier documents
}

// extent is the size and nesting depth of a YAML node after its aliases are expanded.
type extent struct{ size, depth int }

// measure returns the expanded size and depth of a YAML node, or an error if they exceed the limits. It visits each
// node only once, because aliases reuse the stored measurement of their anchor.
func (l *limiter) measure(n *yaml.Node) (extent, error) {
	switch n.Kind {
	case yaml.AliasNode:
		e, ok := l.anchors[n.Alias]
		if !ok {
			return e, fmt.Errorf("line %d: anchor %q contains itself", n.Line, n.Value)
		}
		if l.aliased += e.size; l.aliased > maxAliased {
			return e, fmt.Errorf("line %d: %w: aliases add more than %d MiB; split the document and apply each part separately", n.Line, errLimit, maxAliased>>20)
		}
		return e, nil
	case yaml.MappingNode:
		if err := checkKeys(n); err != nil {
			return extent{}, err
		}
	case yaml.DocumentNode, yaml.SequenceNode, yaml.ScalarNode:
	}
	e := extent{size: max(len(n.Value), minNodeSize)}
	for _, child := range n.Content {
		inner, err := l.measure(child)
		if err != nil {
			return e, err
		}
		e = extent{e.size + inner.size, max(e.depth, inner.depth+1)}
	}
	if e.depth > maxDepth {
		return e, fmt.Errorf("line %d: %w: it is nested more than %d levels deep", n.Line, errLimit, maxDepth)
	}
	if n.Anchor != "" {
		l.anchors[n] = e
	}
	return e, nil
}

// checkKeys rejects a YAML mapping that has too many keys or a duplicate key. It stops at the first duplicate, whereas
// the YAML decoder would report every pair.
func checkKeys(mapping *yaml.Node) error {
	if n := len(mapping.Content) / 2; n > maxKeys {
		return fmt.Errorf("line %d: %w: a mapping must have at most %d keys, got %d", mapping.Line, errLimit, maxKeys, n)
	}
	type key struct {
		kind yaml.Kind
		text string
	}
	lines := map[key]int{}
	for i := 0; i < len(mapping.Content); i += 2 {
		n := mapping.Content[i]
		if first, ok := lines[key{n.Kind, n.Value}]; ok {
			return fmt.Errorf("line %d: mapping key %.100q already defined at line %d", n.Line, n.Value, first)
		}
		lines[key{n.Kind, n.Value}] = n.Line
	}
	return nil
}
