package state

import "regexp"

var uuidPattern = regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`)

// IsGeneratedID reports whether id is a UUID, which the API assigns to a backend that is added without an ID.
func IsGeneratedID(id string) bool { return uuidPattern.MatchString(id) }

// BackendLabel returns the name of a backend for use in messages. A generated ID does not tell the reader which server
// is meant, so the address follows it in parentheses. [Apply] must not use the label, because its wording may change.
func BackendLabel(id, address string) string {
	if address == "" || !IsGeneratedID(id) {
		return id
	}
	return id + " (" + address + ")"
}
