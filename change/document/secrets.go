package document

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// An export omits secrets, but shows which secrets its objects have. POST /apply keeps the secrets that the cluster
// already stores, takes others from the document's "secrets" map, and reports the rest as missing.

// secretMarkers holds the read-only fields with which an exported object records its optional secrets.
type secretMarkers struct {
	SecretSet  bool `json:"secret_set"`
	BBBSecrets int  `json:"bbb_secrets"`
}

// maxSecretList limits the number of secrets that an exported object's bbb_secrets field can declare.
const maxSecretList = 8

// secretSlot is one secret that an object in a document can have.
type secretSlot struct {
	name     string // the key in the "secrets" map, without the object's kind and ID
	pointer  string // the secret's JSON pointer in the object
	present  bool   // the document or the stored object already has the secret
	expected bool   // the exported object had the secret
	required bool   // the object is invalid without the secret
	url      string // for URL credentials, the URL that contains the placeholder
}

// secretSlots returns the secrets that an object can have. spec must already include the secrets that it inherits
// from old.
func secretSlots(spec state.Spec, old state.Object, marked secretMarkers) (slots []secretSlot) {
	for _, f := range state.SecretsOf(spec) {
		switch f.Pointer {
		case "/auth":
			slots = append(slots, accountSlots(spec)...)
		case "/bbb/secrets":
			for i := range max(min(marked.BBBSecrets, maxSecretList), 0) {
				at := f.Pointer + "/" + strconv.Itoa(i)
				slots = append(slots, secretSlot{name: at, pointer: at, present: len(f.Texts) > 0, expected: true})
			}
		default:
			if len(f.Texts) == 1 {
				slots = append(slots, secretSlot{
					name: f.Pointer, pointer: f.Pointer, present: *f.Texts[0] != "",
					expected: marked.SecretSet && isMarkedSecret(spec, f.Pointer), required: requiresSecret(spec, f.Pointer),
				})
			}
		}
	}
	for _, f := range state.URLsWithUserinfo(spec) {
		if f.Userinfo() == HiddenUserinfo {
			slots = append(slots, secretSlot{name: f.Pointer, pointer: f.Pointer, present: StoredUserinfo(old, f) != "", required: true, url: *f.Text})
		}
	}
	return slots
}

// isMarkedSecret reports whether an export's secret_set field describes the secret at the given JSON pointer.
func isMarkedSecret(spec state.Spec, pointer string) bool {
	if s, ok := spec.(*state.IssuerSpec); ok && s.IsLocal() { // a local CA's secret is the private key of its root certificate
		return pointer == "/account_key"
	}
	return pointer == "/secret" || pointer == "/health/authorization" || pointer == "/dns/secret"
}

// requiresSecret reports whether the other fields of spec make the secret at pointer mandatory.
func requiresSecret(spec state.Spec, pointer string) bool {
	switch s := spec.(type) {
	case *state.IssuerSpec:
		return pointer == "/eab/hmac_key" && s.EAB.KeyID != "" || pointer == "/dns/secret" && (s.DNS.Server != "" || s.DNS.Provider != "")
	case *state.NotifierSpec:
		return true
	case *state.ProviderSpec:
		return pointer == "/client_secret"
	case *state.ZoneSpec:
		return s.Update.Server != ""
	}
	return false
}

// accountSlots returns a secretSlot for each password hash and API key hash of a route or frontend. Each slot is named
// after the account rather than its index, so that a file of secrets stays valid when accounts are added.
func accountSlots(spec state.Spec) (slots []secretSlot) {
	var auth state.Auth
	switch s := spec.(type) {
	case *state.RouteSpec:
		auth = s.Auth
	case *state.FrontendSpec:
		auth = s.Auth
	}
	add := func(format string, i int, account, hash string) {
		slots = append(slots, secretSlot{name: fmt.Sprintf(format, account), pointer: fmt.Sprintf(format, strconv.Itoa(i)), present: hash != "", required: true})
	}
	if auth.Basic != nil {
		for i, u := range auth.Basic.Users {
			add("/auth/basic/users/%s/password_hash", i, u.Name, u.PasswordHash)
		}
	}
	if auth.Keys != nil {
		for i, k := range auth.Keys.Keys {
			add("/auth/keys/keys/%s/hash", i, k.Name, k.Hash)
		}
	}
	return slots
}

// secretSupply hands out the entries of a document's "secrets" map and records the secrets that are missing.
type secretSupply struct {
	given   map[string]string
	used    map[string]bool
	missing []missingSecret
	fatal   bool // a required secret is missing
}

type missingSecret struct{ name, pointer string }

// take returns the supplied secret with the given name, or "".
func (s *secretSupply) take(name string) string {
	if s.used == nil {
		s.used = map[string]bool{}
	}
	if _, ok := s.given[name]; ok {
		s.used[name] = true
	}
	return s.given[name]
}

// withSecrets returns the JSON of an object with the supplied secrets filled in. at is the object's JSON pointer in the
// document. It reports whether the object has all the secrets that it requires.
func (d *Planner) withSecrets(k state.Kind, raw json.RawMessage, at string) (_ json.RawMessage, complete bool) {
	// Large documents consist mostly of backends and routes that have no secrets. Skip those objects, to avoid decoding
	// them twice.
	plain := k == state.KindBackend && !MayContain(raw, "bbb_secrets") || k == state.KindRoute && !MayContain(raw, "auth")
	if plain || k == state.KindCertificate {
		return raw, true
	}
	spec := state.NewSpec(k)
	var marked secretMarkers
	if _, secretive := spec.(state.Secretive); !secretive || json.Unmarshal(raw, spec) != nil || json.Unmarshal(raw, &marked) != nil {
		return raw, true // validation reports malformed input
	}
	old := d.v.Get(k, spec.ObjectID())
	if old != nil {
		spec.Inherit(old)
	}
	complete = true
	for _, slot := range secretSlots(spec, old, marked) {
		name := string(k) + "/" + spec.ObjectID() + slot.name
		switch text := d.secrets.take(name); {
		case text != "":
			if slot.url != "" {
				before, _, after := state.CutUserinfo(slot.url)
				text = before + text + after
			}
			raw = setNested(raw, strings.Split(slot.pointer[1:], "/"), text)
		case !slot.present && (slot.required || slot.expected):
			d.secrets.missing = append(d.secrets.missing, missingSecret{name, at + slot.pointer})
			complete = complete && !slot.required
		}
	}
	d.secrets.fatal = d.secrets.fatal || !complete
	return raw, complete
}

// setNested sets the string at path in a JSON value, and creates missing parents. A numeric path element indexes an
// array, and appends to the array if it is past the end.
func setNested(value json.RawMessage, path []string, text string) json.RawMessage {
	if len(path) == 0 {
		return Quote(text)
	}
	if i, err := strconv.Atoi(path[0]); err == nil {
		var list []json.RawMessage
		if value != nil && json.Unmarshal(value, &list) != nil {
			return value
		}
		if i >= len(list) {
			i, list = len(list), append(list, nil)
		}
		list[i] = setNested(list[i], path[1:], text)
		return MarshalOr(list, value)
	}
	doc := map[string]json.RawMessage{}
	if value != nil && (json.Unmarshal(value, &doc) != nil || doc == nil) {
		return value
	}
	doc[path[0]] = setNested(doc[path[0]], path[1:], text)
	return MarshalOr(doc, value)
}

// addUploadedCertificates adds an operation for each listed certificate whose PEM files are among the supplied secrets.
// Without those secrets, a certificate that the cluster already has is left unchanged.
func (d *Planner) addUploadedCertificates(list []api.UploadedCertificate) error {
	for i, u := range list {
		at, name := fmt.Sprintf("/uploaded_certificates/%d", i), string(state.KindCertificate)+"/"+u.ID
		if msg := state.CheckID(u.ID); msg != "" {
			d.errs = append(d.errs, strictjson.Error{Pointer: at + "/id", Message: msg})
			continue
		}
		if d.wanted[name] {
			d.errs = append(d.errs, strictjson.Error{Pointer: at + "/id", Message: fmt.Sprintf("%q is listed twice", u.ID)})
			continue
		}
		old := d.v.Get(state.KindCertificate, u.ID)
		spec := &state.CertificateSpec{ID: u.ID, Hosts: u.Hosts, HostsOnly: u.HostsOnly, Listeners: u.Listeners, Fallback: u.Fallback, Certificate: d.secrets.take(name + "/certificate"), PrivateKey: d.secrets.take(name + "/private_key")}
		if spec.Certificate == "" && spec.PrivateKey == "" && old != nil {
			continue
		}
		d.wanted[name] = true
		before := len(d.secrets.missing)
		if spec.Certificate == "" {
			d.secrets.missing = append(d.secrets.missing, missingSecret{name + "/certificate", at})
		}
		if spec.PrivateKey == "" {
			d.secrets.missing = append(d.secrets.missing, missingSecret{name + "/private_key", at})
		}
		if len(d.secrets.missing) > before {
			d.absentCertificates = append(d.absentCertificates, u.ID)
			continue
		}
		doc := map[string]json.RawMessage{"id": Quote(u.ID), "hosts": MarshalOr(append([]string{}, u.Hosts...), nil), "certificate": Quote(spec.Certificate)}
		if u.HostsOnly {
			doc["hosts_only"] = MarshalOr(true, nil)
		}
		if len(u.Listeners) > 0 || u.Fallback {
			doc["listeners"], doc["fallback"] = MarshalOr(append([]string{}, u.Listeners...), nil), MarshalOr(u.Fallback, nil)
		}
		if err := d.c.SealKey(u.ID, spec, doc, old); err != nil {
			return strictjson.Errors{{Pointer: at, Message: fmt.Sprintf("cannot use the secrets of certificate %q: %s", u.ID, err)}}
		}
		o := Checked{Value: JoinMembers(doc)}
		d.Refs = append(d.Refs, change.Ref{Kind: state.KindCertificate, ID: u.ID})
		d.addChange(ConfigResource(state.KindCertificate), u.ID, o, at)
	}
	return nil
}

// MissingSecretsError lists the missing secrets of a document that cannot be applied without them.
type MissingSecretsError []api.FieldError

// Error implements error.
func (MissingSecretsError) Error() string { return "nothing was changed, because secrets are missing" }

// checkSecrets returns an error that lists all missing secrets if the document cannot be applied without them.
// Otherwise it warns about missing and unused secrets, and returns the names of the missing secrets.
func (d *Planner) checkSecrets() ([]string, error) {
	s := &d.secrets
	for _, p := range d.specs {
		s.fatal = s.fatal || slices.Contains(d.absentCertificates, p.TLS.ClientCertificate)
	}
	var names []string
	var errs []api.FieldError
	for _, m := range s.missing {
		names = append(names, m.name)
		errs = append(errs, api.FieldError{Pointer: m.pointer, Message: fmt.Sprintf("needs the secret %q; add it under the top-level key \"secrets\"", m.name)})
	}
	if s.fatal {
		return nil, MissingSecretsError(errs)
	}
	if len(names) > 0 {
		d.c.Warnings.AddFirst(fmt.Sprintf("secrets are missing, so the objects that use them will not work as they did before the export: %s; add the secrets under the top-level key \"secrets\" and apply again", abridged(names)))
	}
	if unused := slices.DeleteFunc(slices.Sorted(maps.Keys(s.given)), func(name string) bool { return s.used[name] }); len(unused) > 0 {
		d.c.Warnings.AddFirst("these secrets match no object in the document and are ignored: " + abridged(unused))
	}
	return names, nil
}

// abridged joins the first few names, to keep a Warning header short.
func abridged(names []string) string {
	const most, width = 5, 200
	var out []string
	for _, name := range names[:min(len(names), most)] {
		out = append(out, fmt.Sprintf("%.*s", width, name))
	}
	text := strings.Join(out, ", ")
	if len(names) > most {
		text += fmt.Sprintf(" and %d more", len(names)-most)
	}
	return text
}

// HiddenUserinfo replaces both the user name and the password of a URL in responses. The user name is hidden too,
// because it is often an access token.
const HiddenUserinfo = "xxxxx"

// StoredUserinfo returns the credentials that old has in the same URL field as given, provided that the rest of the URL
// is the same. Otherwise, or if old is nil, it returns "".
func StoredUserinfo(old state.Object, given state.URLField) string {
	if old == nil {
		return ""
	}
	for _, f := range state.URLsWithUserinfo(state.EffectiveSpec(old)) {
		if f.Pointer == given.Pointer && state.WithoutCredentials(*f.Text) == state.WithoutCredentials(*given.Text) {
			return f.Userinfo()
		}
	}
	return ""
}
