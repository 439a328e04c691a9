package httpapi

import (
	"net/http"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/api"
)

// withFieldNames rewrites the rejection of a group so that its message uses the writer's names for the invalid fields.
// Field errors that have no name keep their pointers.
func withFieldNames(rejection error, names map[string]string) error {
	p := completeProblem(problemOf(rejection, true), http.Header{})
	var named []string
	var unnamed []api.FieldError
	for _, e := range p.Errors {
		name, ok := fieldName(e.Pointer, names)
		if !ok {
			unnamed = append(unnamed, e)
			continue
		}
		if p.Code == api.CodeOwned && !strings.Contains(p.Detail, e.Message) { // only the detail names the other owner
			e.Message += " (" + p.Detail + ")"
		}
		named = append(named, name+": "+e.Message)
	}
	if len(named) == 0 {
		return rejection
	}
	return &failure{status: p.Status, code: p.Code, detail: strings.Join(named, "; "), errs: unnamed, refs: p.Refs}
}

// fieldName returns the name of the longest prefix of pointer that names has, followed by the rest of the pointer in
// the form .access.allow[1].
func fieldName(pointer string, names map[string]string) (string, bool) {
	for rest := ""; ; {
		if name, ok := names[pointer]; ok {
			return name + rest, true
		}
		i := strings.LastIndexByte(pointer, '/')
		if i < 0 {
			return "", false
		}
		if _, err := strconv.Atoi(pointer[i+1:]); err == nil {
			rest = "[" + pointer[i+1:] + "]" + rest
		} else {
			rest = "." + pointer[i+1:] + rest
		}
		pointer = pointer[:i]
	}
}
