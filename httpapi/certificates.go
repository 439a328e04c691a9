package httpapi

import (
	"context"
	"crypto/x509"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/entry/tlsstore"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

func certificates() resource {
	return resource{
		kind: state.KindCertificate, path: "/certificates", read: viewer(), write: operator(),
		readOnly: stamps("issuer", "serial", "not_before", "not_after", "expired", "until", "automatic", "issued_by", "status", "progress", "next_renewal", "last_error"),
		object: func(c *converter, o state.Object) any {
			return certificateAnswer(o.(*state.Certificate), c.s.cfg.Now())
		},
		fromSpec: func(s state.Spec) any {
			return certificateAnswer(&state.Certificate{CertificateSpec: *s.(*state.CertificateSpec)}, time.Time{})
		},
		endpoints: certificateEndpoints,
	}
}

// certificateEndpoints are the usual ones. Keys come in as PEM and go into the log sealed.
func certificateEndpoints(res resource) []endpoint {
	all := res.collection()
	for i := range all {
		switch e := &all[i]; e.method {
		case http.MethodPost:
			e.handle = writeCertificate(state.VerbCreate)
		case http.MethodPut:
			e.handle = writeCertificate(state.VerbPut)
		case http.MethodPatch:
			e.handle = writeCertificate(state.VerbPatch)
		}
	}
	return append(all, endpoint{method: http.MethodPost, path: res.path + "/{id}/renew", handle: renewCertificate})
}

// renewCertificate does POST /certificates/{id}/renew: the leader asks the issuers now, as far as their limits let it.
func renewCertificate(c *call) (answer, error) {
	res := resourceOf(state.KindCertificate)
	id, old, err := res.target(c)
	if err != nil {
		return answer{}, err
	}
	if err := c.noBody(); err != nil {
		return answer{}, err
	}
	cert, ok := old.(*state.Certificate)
	switch {
	case !ok:
		return answer{}, res.missing(id)
	case cert.Issuance == nil:
		return answer{}, &failure{status: http.StatusConflict, code: api.CodeUnable, detail: fmt.Sprintf("certificate %q has no issuers: bring a new one, or give it names and issuers", id)}
	case cert.Issuance.Order != nil: // which is as new as it gets
		return c.object(c.s.cfg.Store.View(), cert), nil
	}
	ch := state.IssuanceChange{ID: id, Was: cert.Issuance.Epoch, IssuanceState: cert.Issuance.IssuanceState}
	ch.Due = c.now().UTC()
	ctx, cancel := context.WithTimeout(c.r.Context(), c.s.cfg.WriteTimeout)
	defer cancel()
	r, err := c.s.cfg.Store.Do(ctx, state.Command{Type: state.TypeStates, Actor: c.actor(), At: c.now(), Certificates: []state.IssuanceChange{ch}})
	if err != nil {
		return answer{}, err
	}
	v := c.s.cfg.Store.View()
	now, ok := v.Certificate(id)
	if !ok {
		return answer{}, res.missing(id)
	}
	if now.Issuance == nil || now.Issuance.Epoch < r.Index {
		return answer{}, &failure{status: http.StatusConflict, code: api.CodeUnable, detail: fmt.Sprintf("certificate %q has been changed at the same time; look again", id)}
	}
	c.record(ctx, "asked for a new certificate "+id)
	return c.object(v, now), nil
}

// writeCertificate does POST, PUT and PATCH. Whether the key belongs to the certificate is found out here: the log
// never has a pair that does not fit.
func writeCertificate(verb state.Verb) func(*call) (answer, error) {
	return func(c *call) (answer, error) {
		res := resourceOf(state.KindCertificate)
		id, old, err := "", state.Object(nil), error(nil)
		if verb != state.VerbCreate {
			if id, old, err = res.target(c); err != nil {
				return answer{}, err
			}
		}
		pre, err := c.precondition(old)
		if err != nil {
			return answer{}, err
		}
		body, err := c.readBody()
		if err != nil {
			return answer{}, err
		}
		stored, _ := old.(*state.Certificate)
		body, ordered := orderedBody(body, verb, stored)
		unused := res.readOnly
		if !ordered { // then the names are those in the certificate
			unused = append(unused, "names")
		}
		spec := &state.CertificateSpec{}
		opt := strictjson.Options{Ignored: unused}
		if verb == state.VerbPatch {
			opt = strictjson.Options{Null: true, ReadOnly: unused}
		}
		doc, err := decodeSpec(body, spec, opt)
		if err != nil {
			return answer{}, err
		}
		switch {
		case id == "" && spec.ID == "":
			return answer{}, invalid("the body is not valid", api.FieldError{Pointer: "/id", Message: "must be there"})
		case id != "" && spec.ID != "" && spec.ID != id:
			return answer{}, invalid("the body is not valid", api.FieldError{Pointer: "/id", Message: fmt.Sprintf("must be %q as in the path, or left out", id)})
		case id == "":
			id = spec.ID
		case verb == state.VerbPatch && old == nil:
			return answer{}, res.missing(id)
		}
		if old == nil { // or this node lacks it, and its key would be sealed once more
			old = c.latest().Get(res.kind, id)
		}
		op := state.Op{Verb: verb, ID: id, IfMatch: pre.index}
		if pre.create {
			op.Verb = state.VerbCreate
		}
		if ordered && spec.PrivateKey == "" {
			err = checkOrder(id, verb, spec, doc)
		} else {
			err = c.sealKey(id, spec, doc, old)
		}
		if err != nil {
			return answer{}, err
		}
		return res.commit(c, op, doc)
	}
}

// orderedBody says whether a body is about a certificate that issuers give. Then the field issuer may name one: in answers it is the name
// that the authority has in the certificate, and what was read can be written back.
func orderedBody(body []byte, verb state.Verb, old *state.Certificate) ([]byte, bool) {
	var doc map[string]json.RawMessage
	if json.Unmarshal(body, &doc) != nil {
		return body, false // what is wrong others say
	}
	pair := doc["certificate"] != nil || doc["private_key"] != nil
	var issuer string
	if doc["issuers"] == nil && !pair && json.Unmarshal(doc["issuer"], &issuer) == nil && state.CheckID(issuer) == "" {
		doc["issuers"] = encoded([]string{issuer}, nil)
		delete(doc, "issuer")
		body = encoded(doc, body)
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

// foreignKey refuses a certificate with a key of its own where only those may be that issuers give.
func foreignKey(s state.Spec) strictjson.Errors {
	if c, ok := s.(*state.CertificateSpec); ok && c.PrivateKey != "" {
		return strictjson.Errors{{Pointer: "/private_key", Message: "must not be in a configuration: use PUT /certificates/" + c.ID + ", or names and issuers"}}
	}
	return nil
}

// checkOrder checks what issuers are asked for. The certificate in the document is one that they gave, as it was read.
func checkOrder(id string, verb state.Verb, in *state.CertificateSpec, doc map[string]json.RawMessage) error {
	delete(doc, "certificate")
	delete(doc, "private_key")
	if verb == state.VerbPatch { // the rest of it is in the state, and checked there
		return nil
	}
	check := state.CertificateSpec{ID: id, Hosts: slices.Clone(in.Hosts), Names: slices.Clone(in.Names), Issuers: slices.Clone(in.Issuers)}
	l := listsOf(&check)
	check.Normalize()
	var wrong []state.FieldError
	for _, e := range l.repoint(&check, check.Validate()) {
		if e.Pointer != "/certificate" && e.Pointer != "/private_key" { // which nobody has to bring
			wrong = append(wrong, e)
		}
	}
	if errs := addInvalid(nil, wrong); len(errs) > 0 {
		return errs
	}
	return nil
}

// sealKey checks the pair that a change would leave and seals the key in the document. A key that is the stored one
// keeps its seal, so that the same request again is the same change.
func (c *call) sealKey(id string, in *state.CertificateSpec, doc map[string]json.RawMessage, old state.Object) error {
	bad := func(pointer, message string) error {
		return invalid("the body is not valid", api.FieldError{Pointer: pointer, Message: message})
	}
	keyring, _ := c.s.cfg.Backups.Box()
	stored, _ := old.(*state.Certificate)
	if len(in.Issuers) > 0 && stored != nil && stored.Issuance != nil && stored.PrivateKey != "" {
		return bad("/private_key", "must be left out: the issuers have given a certificate; set issuers and names to [] to bring your own")
	}
	if in.Certificate != "" || in.PrivateKey != "" {
		var err error
		if in.Certificate, in.PrivateKey, err = tlsstore.Tidy(in.Certificate, in.PrivateKey); err != nil {
			return bad("/private_key", err.Error())
		}
		if doc["certificate"] != nil {
			doc["certificate"] = quote(in.Certificate)
		}
	}
	chain, key, sealed := in.Certificate, []byte(in.PrivateKey), ""
	if stored != nil {
		if chain == "" && doc["certificate"] == nil {
			chain = stored.CertificateSpec.Certificate
		}
		was, err := keyring.Open(tlsstore.Purpose(id), stored.PrivateKey)
		switch {
		case err == nil && (len(key) == 0 || string(was) == string(key)):
			key, sealed = was, stored.PrivateKey
		case err != nil && len(key) == 0:
			return bad("/private_key", "must be given: the stored one cannot be opened with the cluster's keys")
		}
	}
	if _, err := tlsstore.Leaf([]byte(chain)); err != nil {
		return bad("/certificate", err.Error())
	}
	if len(key) == 0 {
		return bad("/private_key", "must be there")
	}
	if _, err := tlsstore.Parse([]byte(chain), key); err != nil {
		return bad("/private_key", err.Error())
	}
	if sealed == "" {
		var err error
		if sealed, err = keyring.Seal(tlsstore.Purpose(id), key); err != nil {
			return fmt.Errorf("seal the key of certificate %q: %w", id, err)
		}
	}
	doc["private_key"] = quote(sealed)
	check := state.CertificateSpec{
		ID: id, Certificate: chain, PrivateKey: sealed, Hosts: slices.Clone(in.Hosts), Names: slices.Clone(in.Names), Issuers: slices.Clone(in.Issuers),
	}
	l := listsOf(&check)
	check.Normalize()
	if errs := addInvalid(nil, l.repoint(&check, check.Validate())); len(errs) > 0 {
		return errs
	}
	return nil
}

func certificateAnswer(c *state.Certificate, now time.Time) api.Certificate {
	out := api.Certificate{
		ID: c.ID, Certificate: tlsstore.Public(c.CertificateSpec.Certificate), Hosts: list(c.Hosts), Names: list(c.Hosts), Issuers: list(c.Issuers), Automatic: c.Automatic,
		CreateIndex: c.CreateIndex, ModifyIndex: c.ModifyIndex,
	}
	leaf, err := tlsstore.Leaf([]byte(c.CertificateSpec.Certificate))
	if err == nil { // else there is none yet, or only another version could read it
		out.Names, out.Issuer, out.Serial = list(tlsstore.Names(leaf, c.Hosts)), leaf.Issuer.String(), fmt.Sprintf("%x", leaf.SerialNumber)
		out.NotBefore, out.NotAfter, out.Expired = moment(leaf.NotBefore), moment(leaf.NotAfter), leaf.NotAfter.Before(now)
	}
	if len(c.Issuers) > 0 {
		out.Names = list(c.Names)
	}
	out.Status = certificateStatus(c, leaf, now)
	if i := c.Issuance; i != nil {
		out.IssuedBy, out.NextRenewal, out.LastError = i.Issuer, moment(i.Due), hideUserinfo(i.Error) // 0.2.0 stored whole URLs
		switch {
		case i.Order != nil:
			out.Progress = i.Order.Issuer + ": " + i.Order.Step
		case i.Due.Before(now) && (!i.Due.IsZero() || out.Status == api.CertificatePending):
			out.Progress = "waiting for the leader"
		}
	}
	return out
}

// certificateStatus sums up how it is with a certificate; leaf is nil if there is none.
func certificateStatus(c *state.Certificate, leaf *x509.Certificate, now time.Time) string {
	switch expired := leaf != nil && leaf.NotAfter.Before(now); {
	case c.Issuance != nil && c.Issuance.Tries > 0:
		return api.CertificateFailing
	case len(c.Issuers) > 0 && (leaf == nil || expired || !tlsstore.Covers(leaf, c.Names)):
		return api.CertificatePending
	case expired:
		return api.CertificateExpired
	}
	return api.CertificateValid
}
