package document

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// Checked is a complete, validated object from a request.
type Checked struct {
	Value json.RawMessage // the JSON to store in the log
	Spec  state.Spec      // the normalized object from the request, not merged with the stored object
	Lists Lists
}

// Decoded is a complete object from a request that has been decoded but not validated.
type Decoded struct {
	Spec state.Spec
	doc  map[string]json.RawMessage // nil if the input is not a JSON object
	errs strictjson.Errors
}

// DecodeWhole decodes a complete object.
func (res Resource) DecodeWhole(raw json.RawMessage) Decoded {
	spec := state.NewSpec(res.Kind)
	if res.Kind == state.KindCertificate {
		raw, _ = NormalizeIssuedBody(raw, state.VerbPut, nil)
	}
	doc, err := DecodeSpec(raw, spec, strictjson.Options{Ignored: res.ReadOnly})
	var errs strictjson.Errors
	if err != nil && !errors.As(err, &errs) {
		errs = strictjson.Errors{{Message: err.Error()}}
	}
	return Decoded{spec, doc, errs}
}

// Validate checks the object, which must have the given ID or none.
func (d Decoded) Validate(id string) (Checked, strictjson.Errors) {
	spec, doc, errs := d.Spec, d.doc, d.errs
	if doc == nil {
		return Checked{}, errs
	}
	idWrong := slices.ContainsFunc(errs, func(e strictjson.Error) bool { return e.Pointer == "/id" })
	if doc["id"] != nil && !idWrong && spec.ObjectID() != id {
		errs = append(errs, strictjson.Error{Pointer: "/id", Message: fmt.Sprintf("must be %q to match the operation, or be omitted", id)})
	}
	spec.SetID(id)
	doc["id"] = Quote(id)
	if errs := rejectPrivateKey(spec); errs != nil {
		return Checked{}, errs
	}
	l := ListsOf(spec)
	spec.Normalize()
	errs = AddInvalid(errs, l.RemapErrors(spec, spec.Validate()))
	return Checked{JoinMembers(doc), spec, l}, errs
}

// JoinMembers encodes doc as a JSON object. It is faster than json.Marshal because it assumes that the values are valid
// JSON and does not compact them. They are compacted later, when the command is encoded.
func JoinMembers(doc map[string]json.RawMessage) json.RawMessage {
	names, size := make([]string, 0, 16), len("{}")
	for name, value := range doc {
		names, size = append(names, name), size+len(name)+len(`"":,`)+len(value)
	}
	slices.Sort(names)
	out := append(make([]byte, 0, size), '{')
	for i, name := range names {
		if i > 0 {
			out = append(out, ',')
		}
		if strings.Trim(name, "abcdefghijklmnopqrstuvwxyz_") == "" {
			out = append(append(append(out, '"'), name...), '"')
		} else {
			out = append(out, Quote(name)...)
		}
		out = append(append(out, ':'), doc[name]...)
	}
	return append(out, '}')
}

// DecodePatch validates a merge patch as far as possible without the stored object.
func (res Resource) DecodePatch(raw json.RawMessage) (json.RawMessage, Lists, strictjson.Errors) {
	spec := state.NewSpec(res.Kind)
	doc, err := DecodeSpec(raw, spec, strictjson.Options{Null: true, ReadOnly: res.ReadOnly})
	var errs strictjson.Errors
	if err != nil && !errors.As(err, &errs) {
		errs = strictjson.Errors{{Message: err.Error()}}
	}
	if errs = append(errs, rejectPrivateKey(spec)...); len(errs) > 0 {
		return nil, nil, errs
	}
	value, err := json.Marshal(doc)
	if err != nil {
		errs = append(errs, strictjson.Error{Message: err.Error()})
	}
	return value, ListsOf(spec), errs
}

// DecodeSpec decodes a JSON object or merge patch into spec. Its results are the same as those of [strictjson.Decode].
func DecodeSpec(body []byte, spec state.Spec, opt strictjson.Options) (map[string]json.RawMessage, error) {
	opt.MaxEntries, opt.Ignored = state.MaxEntries, append(slices.Clip(opt.Ignored), MemberWarnings)
	return strictjson.Decode(asciiHosts(spec.Kind(), body), spec, opt)
}

// NormalizeIssuedBody reports whether body describes a certificate that an issuer provides, as opposed to an uploaded
// certificate. It also rewrites the shorthand field "issuer" to "issuers", except in a body that was copied from a
// response, where "issuer" holds the CA's distinguished name.
func NormalizeIssuedBody(body []byte, verb state.Verb, old *state.Certificate) ([]byte, bool) {
	var doc map[string]json.RawMessage
	if json.Unmarshal(body, &doc) != nil {
		return body, false // the decoder reports the syntax error later
	}
	pair := doc["certificate"] != nil || doc["private_key"] != nil
	var issuer string
	if doc["issuers"] == nil && !pair && json.Unmarshal(doc["issuer"], &issuer) == nil && state.CheckID(issuer) == "" {
		doc["issuers"] = MarshalOr([]string{issuer}, nil)
		delete(doc, "issuer")
		body = MarshalOr(doc, body)
	}
	var issuers []string
	if doc["issuers"] != nil {
		return body, json.Unmarshal(doc["issuers"], &issuers) != nil || len(issuers) > 0
	}
	if verb == state.VerbPatch {
		return body, old != nil && len(old.Issuers) > 0
	}
	return body, !pair && doc["names"] != nil
}

// rejectPrivateKey returns an error if s is a certificate with a private key. Configuration documents and transactions
// may request certificates from issuers, but may not upload them.
func rejectPrivateKey(s state.Spec) strictjson.Errors {
	if c, ok := s.(*state.CertificateSpec); ok && c.PrivateKey != "" {
		return strictjson.Errors{{Pointer: "/private_key", Message: "is not allowed in a configuration document: use PUT /certificates/" + c.ID + ", or set names and issuers"}}
	}
	return nil
}

// MemberWarnings is the JSON member of a response body that repeats the Warning headers. It is accepted and ignored in
// requests, so that a client can send a response back unchanged.
const MemberWarnings = "warnings"

// MayContain reports whether a name or a string in raw can contain text, however it is escaped. It only saves decoding.
func MayContain(raw []byte, text string) bool {
	return bytes.Contains(raw, []byte(text)) || bytes.ContainsRune(raw, '\\')
}

// Quote encodes s as a JSON string.
func Quote(s string) json.RawMessage {
	b, _ := json.Marshal(s) // a string always encodes
	return b
}

// AddInvalid appends validation errors to errs, except for fields that already have a decoding error. A field with the
// wrong type is then not also reported as missing.
func AddInvalid(errs strictjson.Errors, found []state.FieldError) strictjson.Errors {
	decoded := errs
	for _, f := range found {
		known := slices.ContainsFunc(decoded, func(e strictjson.Error) bool { return within(e.Pointer, f.Pointer) || within(f.Pointer, e.Pointer) })
		if !known {
			errs = append(errs, strictjson.Error(f))
		}
	}
	return errs
}

// within reports whether the JSON pointer a equals b or points inside it.
func within(a, b string) bool {
	return a == b || strings.HasPrefix(a, b+"/")
}
