package main

import (
	"encoding/json"
	"slices"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/internal/manifest"
	"github.com/lbnode/lbnode/state"
)

// hiddenValue replaces a header value that comes from a variable or a file. The output of apply often ends up in CI logs.
const hiddenValue = "(hidden)"

// hideHeaders returns the response of POST /apply without the values of the given headers. It selects them by name,
// because their old values are unknown, and because paths inherit them.
func hideHeaders(body []byte, headers []manifest.Header) ([]byte, error) {
	if len(headers) == 0 {
		return body, nil
	}
	names := map[string]bool{}
	for _, h := range headers {
		names[strings.ToLower(h.Name)] = true
	}
	result, err := decodeObject(body)
	if err != nil {
		return nil, err
	}
	hideBelow(result, nil, names)
	return json.Marshal(result)
}

// hideBelow replaces the values of the named headers in the decoded JSON value to which keys lead.
func hideBelow(value any, keys []string, names map[string]bool) {
	switch value := value.(type) {
	case []any:
		for _, element := range value {
			hideBelow(element, keys, names)
		}
	case map[string]any:
		for name, member := range value {
			inner := append(slices.Clip(keys), name)
			if names[strings.ToLower(name)] && manifest.IsHeader(inner) {
				value[name] = hiddenValue
			} else {
				hideBelow(member, inner, names)
			}
		}
	}
}

// headerRedactor returns a replacer that removes the values of the given headers from validation errors.
func headerRedactor(headers []manifest.Header) *strings.Replacer {
	var pairs []string
	for _, h := range headers {
		pairs = append(pairs, "got "+strconv.Quote(h.Value), "got "+hiddenValue)
		if _, err := state.ParseTemplate(h.Value); err != nil { // the error repeats the text between the braces
			pairs = append(pairs, err.Error(), "has a { that starts no placeholder; write {{ for a literal brace")
		}
	}
	return strings.NewReplacer(pairs...)
}
