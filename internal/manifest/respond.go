package manifest

import (
	"path"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"
)

// status matches the status codes that a fixed response can have.
var status = regexp.MustCompile(`^[2-5][0-9][0-9]$`)

// contentTypes maps the extensions of text files to their types. Package mime would make the result depend on the machine.
var contentTypes = map[string]string{
	".css":  "text/css; charset=utf-8",
	".htm":  "text/html; charset=utf-8",
	".html": "text/html; charset=utf-8",
	".js":   "text/javascript; charset=utf-8",
	".json": "application/json",
	".svg":  "image/svg+xml",
	".xml":  "application/xml",
}

// response returns the fixed response that n stands for, or nil if it needs no change. A variable may hold the status,
// and the name of a file determines the default Content-Type.
func (l literal) response(n *yaml.Node) *yaml.Node {
	from, isFilled := l.filled[n]
	text := strings.TrimSpace(n.Value)
	switch {
	case !isFilled:
		return l.withContentType(n)
	case from.tag != tagFile && status.MatchString(text):
		return plainNode(n.Line, text)
	}
	long := mappingNode(n.Line)
	setMember(long, "status", plainNode(n.Line, "200"))
	setMember(long, "body", n)
	return l.withContentType(long)
}

// withContentType returns a response with the type of its body's file. It returns nil if the response states a type, or
// if the type is unknown.
func (l literal) withContentType(response *yaml.Node) *yaml.Node {
	file := l.filled[findMember(response, "body")].file
	contentType, isKnown := contentTypes[strings.ToLower(path.Ext(file))]
	if !isKnown {
		return nil
	}
	headers := findMember(response, "headers")
	if headers == nil {
		headers = mappingNode(response.Line)
	}
	if headers.Kind != yaml.MappingNode || findMember(headers, "Content-Type") != nil {
		return nil
	}
	headers = withMember(headers, "Content-Type", textNode(response.Line, contentType))
	return withMember(response, "headers", headers)
}
