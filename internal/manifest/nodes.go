package manifest

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// The nodes that replace a value keep its line, so that errors can be located.

func textNode(line int, text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Style: yaml.DoubleQuotedStyle, Value: text, Line: line}
}

// plainNode returns a scalar whose type YAML derives from its text.
func plainNode(line int, text string) *yaml.Node {
	return &yaml.Node{Kind: yaml.ScalarNode, Value: text, Line: line}
}

func listNode(line int, entries ...*yaml.Node) *yaml.Node {
	return &yaml.Node{Kind: yaml.SequenceNode, Content: entries, Line: line}
}

func mappingNode(line int) *yaml.Node {
	return &yaml.Node{Kind: yaml.MappingNode, Line: line}
}

// setMember adds a member to a mapping, or replaces its value.
func setMember(mapping *yaml.Node, name string, value *yaml.Node) {
	for i := 0; i+1 < len(mapping.Content); i += 2 {
		if mapping.Content[i].Value == name {
			mapping.Content[i+1] = value
			return
		}
	}
	mapping.Content = append(mapping.Content, textNode(value.Line, name), value)
}

// findMember returns the value of a mapping's member, or nil. It ignores case, as for headers, and follows merge keys.
func findMember(mapping *yaml.Node, name string) *yaml.Node {
	var merged []*yaml.Node
	for i := 0; mapping.Kind == yaml.MappingNode && i+1 < len(mapping.Content); i += 2 {
		key := mapping.Content[i]
		value := resolve(mapping.Content[i+1])
		isMerge := key.ShortTag() == "!!merge"
		switch {
		case isMerge && value.Kind == yaml.SequenceNode:
			merged = value.Content
		case isMerge:
			merged = []*yaml.Node{value}
		case strings.EqualFold(key.Value, name):
			return value
		}
	}
	for _, other := range merged {
		if value := findMember(resolve(other), name); value != nil {
			return value
		}
	}
	return nil
}

// withMember returns a copy of a mapping with one member set. The original stays unchanged, because aliases may share it.
func withMember(mapping *yaml.Node, name string, value *yaml.Node) *yaml.Node {
	out := mappingNode(mapping.Line)
	out.Content = slices.Clone(mapping.Content)
	setMember(out, name, value)
	return out
}
