package main

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/client"
	"github.com/lbnode/lbnode/internal/manifest"
)

var (
	// wrongType matches the errors about a value of the wrong type, unless the type already describes the form.
	wrongType = regexp.MustCompile(`^must be (an object|a list|a string|true, false or an object), got`)
	// unfilled matches a variable in a document that declares none.
	unfilled = regexp.MustCompile(`\$\{([A-Z_][A-Z0-9_]*)\}`)
)

// addSourceLocations applies [app.locateErrors] to the validation errors for a merged document.
func (a *app) addSourceLocations(err error, m *manifest.Manifest) error {
	if remote, ok := errors.AsType[*client.Error](err); ok {
		remote.Problem.Detail = headerRedactor(m.FilledHeaders()).Replace(remote.Problem.Detail)
		a.locateErrors(remote.Problem.Errors, m)
	}
	return err
}

// locateErrors adds the form to write, the file and the line to each error. Unless the output is JSON, it also replaces
// the pointers into sites, which refer to the long forms, with the keys that the file has.
func (a *app) locateErrors(errs []api.FieldError, m *manifest.Manifest) {
	forms, err := document.ReadForms()
	if err != nil {
		a.notef("warning: cannot show the expected forms: %v", err)
	}
	redactor := headerRedactor(m.FilledHeaders())
	for i, e := range errs {
		if e.Pointer == "" {
			continue
		}
		e.Pointer = asShortLogin(e.Pointer, m)
		written := m.Written(e.Pointer, "set", "backends", "pages")
		if !written.Scalar && len(written.Missing) > 0 && !slices.Contains(forms.Fields(written.Pointer), written.Missing[0]) {
			written.Missing = nil // a field of a derived object
		}
		e.Message = redactor.Replace(e.Message)
		if advice := forms.Translate(written.Pointer); advice != "" && strings.HasPrefix(e.Message, "unknown field") {
			e.Message = fmt.Sprintf("unknown field %q; %s", path.Base(written.Pointer), advice) // better than a similar spelling
		} else {
			e.Message += cmp.Or(adviceForMisplaced(written, m), adviceFor(e, written, forms))
		}
		if at := m.Locate(e.Pointer); at != "" {
			e.Message += " (" + at + ")"
		}
		needsKeys := strings.HasPrefix(e.Pointer, "/sites/") || strings.Contains(e.Pointer, "~")
		if needsKeys && a.output != formatJSON {
			e = api.FieldError{Message: withPlace(written, e.Message)}
		}
		errs[i] = e
	}
}

// asShortLogin returns the pointer into the field login for an error in auth.login, if a site or path has that short form.
func asShortLogin(pointer string, m *manifest.Manifest) string {
	owner, rest, ok := strings.Cut(pointer, "/auth/login")
	if !ok || !strings.HasPrefix(owner, "/sites/") || len(m.Written(owner+"/login").Missing) > 0 {
		return pointer
	}
	return owner + "/login" + rest
}

// adviceFor returns the text to append to an error, or "" if the error already shows what to write.
func adviceFor(e api.FieldError, w manifest.Written, forms *document.Forms) string {
	if m := unfilled.FindStringSubmatch(path.Base(w.Pointer) + " " + w.Text); m != nil && strings.Contains(e.Message, m[1]) {
		return fmt.Sprintf("; to fill in %s, start the document with variables: [%s]", m[0], m[1])
	}
	if strings.HasPrefix(e.Message, "unknown field") {
		return adviceForUnknown(e, w.Pointer, forms)
	}
	if strings.Contains(e.Message, "PEM") && w.Text != "" && !strings.Contains(w.Text, "-----") {
		return "; to read it from a file, write !file PATH"
	}
	form := forms.Of(w.Pointer)
	isSettingOfSite := strings.HasPrefix(e.Pointer, "/sites/") && !slices.Contains(forms.Fields(w.Pointer), "backends")
	lacksField := isSettingOfSite && len(w.Missing) > 0 && !w.Scalar && !strings.Contains(e.Message, ";")
	if form != "" && (wrongType.MatchString(e.Message) || lacksField) {
		return "; write " + form
	}
	return ""
}

// adviceForMisplaced returns the text to append to an error about a field of a site that has another meaning in other
// proxies, or "".
func adviceForMisplaced(w manifest.Written, m *manifest.Manifest) string {
	owner, key := path.Split(w.Pointer)
	switch {
	case !w.Scalar || !strings.HasPrefix(owner, "/sites/"):
	case key == "fallback" && len(m.Written(owner+"files").Missing) == 0:
		return "; for a single-page app, write files: {root: DIRECTORY, fallback: index.html}"
	case key == "tls" && path.Dir(path.Clean(owner)) == "/sites":
		return "; tls is for connections to backends, as in tls: {ca: !file ca.pem}; a site has HTTPS by default, and issuer: local selects the cluster's own CA"
	}
	return ""
}

// adviceForUnknown returns the text to append to the error about the unknown key at a JSON pointer.
func adviceForUnknown(e api.FieldError, pointer string, forms *document.Forms) string {
	const maxListed = 24
	fields := forms.Fields(path.Dir(pointer))
	suggested := forms.Suggest(path.Dir(pointer), path.Base(pointer))
	switch {
	case len(fields) == 0, strings.Contains(e.Message, "did you mean"):
		return ""
	case len(suggested) > 0:
		return "; did you mean " + strings.Join(suggested, " or ") + "?"
	case len(fields) <= maxListed:
		return "; the fields are " + strings.Join(fields, ", ")
	}
	return "; `lbctl example site` shows the common fields, and `lbctl schema` has all"
}

// withPlace starts a message with the keys that lead to the value, such as "sites: a.test: paths: /api: health".
func withPlace(w manifest.Written, message string) string {
	steps := w.Steps
	if !w.Scalar {
		steps = slices.Concat(steps, w.Missing)
	}
	place := strings.Join(steps, ": ")
	if isPredicate(message) {
		return place + " " + message
	}
	return place + ": " + message
}
