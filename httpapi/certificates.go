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
	"github.com/lbnode/lbnode/change/document"
	"github.com/lbnode/lbnode/entry/acme/problem"
	"github.com/lbnode/lbnode/entry/tlsstore"
	"github.com/lbnode/lbnode/internal/certname"
	"github.com/lbnode/lbnode/internal/hostname"
	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

func certificates() resource {
	return resource{
		Resource: document.ResourceOf(state.KindCertificate), read: viewer(), write: operator(),
		object: func(c *converter, o state.Object) any {
			out := certificateResponse(c.v, o.(*state.Certificate), c.s.cfg.Now())
			for _, id := range out.Issuers {
				if i, ok := c.v.Issuer(id); ok && i.DNS.Zone != "" && out.DNSRecords == nil { // a name can have only one CNAME
					out.DNSRecords = c.dnsTable().Setup(i.DNS.Zone, hostname.WithoutCovered(out.Names))
				}
			}
			return out
		},
		fromSpec: func(s state.Spec) any {
			return certificateResponse(state.NewView(), &state.Certificate{CertificateSpec: *s.(*state.CertificateSpec)}, time.Time{})
		},
		endpoints: certificateEndpoints,
	}
}

// certificateEndpoints returns the standard collection endpoints plus renew. Private keys arrive as PEM and are
// encrypted before they enter the log.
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
	return append(all, endpoint{method: http.MethodPost, path: res.Path + "/{id}/renew", handle: renewCertificate})
}

// renewCertificate handles POST /certificates/{id}/renew. The leader then orders a new certificate as soon as the
// issuers' rate limits allow.
func renewCertificate(c *call) (response, error) {
	res := resourceOf(state.KindCertificate)
	id, old, err := res.target(c)
	if err != nil {
		return response{}, err
	}
	if err := c.noBody(); err != nil {
		return response{}, err
	}
	cert, ok := old.(*state.Certificate)
	switch {
	case !ok:
		return response{}, res.notFound(id)
	case cert.Issuance == nil:
		return response{}, &failure{status: http.StatusConflict, code: api.CodeUnable, detail: fmt.Sprintf("certificate %q has no issuers; upload a new certificate, or set names and issuers", c.names().Certificate(id))}
	case cert.Issuance.Order != nil: // a renewal is already in progress
		return c.object(c.s.cfg.Store.View(), cert), nil
	}
	ch := state.IssuanceChange{ID: id, Was: cert.Issuance.Epoch, IssuanceState: cert.Issuance.IssuanceState}
	ch.Due = c.now().UTC()
	ctx, cancel := context.WithTimeout(c.r.Context(), c.s.cfg.WriteTimeout)
	defer cancel()
	r, err := c.s.cfg.Store.Do(ctx, state.Command{Type: state.TypeStates, Actor: c.actor(), At: c.now(), Certificates: []state.IssuanceChange{ch}})
	if err != nil {
		return response{}, err
	}
	v := c.s.cfg.Store.View()
	now, ok := v.Certificate(id)
	if !ok {
		return response{}, res.notFound(id)
	}
	if now.Issuance == nil || now.Issuance.Epoch < r.Index {
		return response{}, &failure{status: http.StatusConflict, code: api.CodeUnable, detail: fmt.Sprintf("certificate %q was changed concurrently; check its status and try again", c.names().Certificate(id))}
	}
	c.recordEvent(ctx, "asked for a new certificate "+id)
	return c.object(v, now), nil
}

// writeCertificate returns the handler for POST, PUT or PATCH. The handler checks that the private key matches the
// certificate, so the log never contains a mismatched pair.
func writeCertificate(verb state.Verb) func(*call) (response, error) {
	return func(c *call) (response, error) {
		res := resourceOf(state.KindCertificate)
		id, old, err := "", state.Object(nil), error(nil)
		if verb != state.VerbCreate {
			if id, old, err = res.target(c); err != nil {
				return response{}, err
			}
		}
		pre, err := c.precondition(old)
		if err != nil {
			return response{}, err
		}
		body, err := c.readBody()
		if err == nil && verb == state.VerbPut {
			body, err = c.keepNewerFields(c.latestView, res.Kind, id, body)
		}
		if err != nil {
			return response{}, err
		}
		stored, _ := old.(*state.Certificate)
		body, ordered := document.NormalizeIssuedBody(body, verb, stored)
		unused := res.ReadOnly
		if !ordered { // an uploaded certificate already contains its host names
			unused = append(unused, "names")
		}
		spec := &state.CertificateSpec{}
		opt := strictjson.Options{Ignored: unused}
		if verb == state.VerbPatch {
			opt = strictjson.Options{Null: true, ReadOnly: unused}
		}
		doc, err := document.DecodeSpec(body, spec, opt)
		if err != nil {
			return response{}, err
		}
		switch {
		case id == "" && spec.ID == "":
			return response{}, invalid("the body is not valid", api.FieldError{Pointer: "/id", Message: "is required"})
		case id != "" && spec.ID != "" && spec.ID != id:
			return response{}, invalid("the body is not valid", api.FieldError{Pointer: "/id", Message: fmt.Sprintf("must be %q to match the path, or be omitted", id)})
		case id == "":
			id = spec.ID
		case verb == state.VerbPatch && old == nil:
			return response{}, res.notFound(id)
		}
		if old == nil { // this node may be lagging; the stored certificate is needed to reuse its encrypted key
			old = c.latestView().Get(res.Kind, id)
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
			return response{}, err
		}
		return res.commit(c, op, doc)
	}
}

// checkOrder validates the names and issuers of a certificate that is to be ordered from an issuer. It deletes the
// certificate and key fields from doc, because the client can only have copied them from a response.
func checkOrder(id string, verb state.Verb, in *state.CertificateSpec, doc map[string]json.RawMessage) error {
	delete(doc, "certificate")
	delete(doc, "private_key")
	if verb == state.VerbPatch { // state.Apply validates the patch together with the stored fields
		return nil
	}
	check := state.CertificateSpec{ID: id, Hosts: slices.Clone(in.Hosts), Names: slices.Clone(in.Names), Issuers: slices.Clone(in.Issuers), KeyType: in.KeyType}
	l := document.ListsOf(&check)
	check.Normalize()
	var wrong []state.FieldError
	for _, e := range l.RemapErrors(&check, check.Validate()) {
		if e.Pointer != "/certificate" && e.Pointer != "/private_key" { // the issuer supplies these fields
			wrong = append(wrong, e)
		}
	}
	if errs := document.AddInvalid(nil, wrong); len(errs) > 0 {
		return errs
	}
	return nil
}

// sealKey validates the resulting certificate and key pair, and encrypts the key in doc. An unchanged key keeps its
// stored ciphertext, so that a retried request produces the same command.
func (c *call) sealKey(id string, in *state.CertificateSpec, doc map[string]json.RawMessage, old state.Object) error {
	bad := func(pointer, message string) error {
		return invalid("the body is not valid", api.FieldError{Pointer: pointer, Message: message})
	}
	keyring, _ := c.s.cfg.Backups.Box()
	stored, _ := old.(*state.Certificate)
	if in.KeyType != "" && len(in.Issuers) == 0 && (stored == nil || stored.KeyType == "") {
		return bad("/key_type", "applies only to certificates from issuers; omit it, or set names and issuers")
	}
	if len(in.Issuers) > 0 && stored != nil && stored.Issuance != nil && stored.PrivateKey != "" {
		return bad("/private_key", "must be omitted because the certificate comes from issuers; to upload your own, set issuers and names to []")
	}
	if in.Certificate != "" || in.PrivateKey != "" {
		var err error
		if in.Certificate, in.PrivateKey, err = tlsstore.Tidy(in.Certificate, in.PrivateKey); err != nil {
			return bad("/private_key", err.Error())
		}
		if doc["certificate"] != nil {
			doc["certificate"] = document.Quote(in.Certificate)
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
			return bad("/private_key", "is required because the stored key cannot be decrypted with the cluster's keys")
		}
	}
	if _, err := tlsstore.Leaf([]byte(chain)); err != nil {
		return bad("/certificate", err.Error())
	}
	if len(key) == 0 {
		return bad("/private_key", "is required")
	}
	if _, err := tlsstore.Parse([]byte(chain), key); err != nil {
		return bad("/private_key", err.Error())
	}
	if sealed == "" {
		var err error
		if sealed, err = keyring.Seal(tlsstore.Purpose(id), key); err != nil {
			return fmt.Errorf("encrypt the key of certificate %q: %w", id, err)
		}
	}
	doc["private_key"] = document.Quote(sealed)
	check := state.CertificateSpec{
		ID: id, Certificate: chain, PrivateKey: sealed, Hosts: slices.Clone(in.Hosts), Names: slices.Clone(in.Names), Issuers: slices.Clone(in.Issuers), KeyType: in.KeyType,
	}
	l := document.ListsOf(&check)
	check.Normalize()
	if errs := document.AddInvalid(nil, l.RemapErrors(&check, check.Validate())); len(errs) > 0 {
		return errs
	}
	return nil
}

func certificateResponse(v *state.View, c *state.Certificate, now time.Time) api.Certificate {
	out := api.Certificate{
		ID: c.ID, Certificate: tlsstore.Public(c.CertificateSpec.Certificate), Hosts: orEmptyList(c.Hosts), Names: orEmptyList(c.Hosts), Issuers: orEmptyList(c.Issuers), Automatic: c.Automatic,
		HostsOnly: c.HostsOnly, Listeners: c.Listeners, Fallback: c.Fallback, KeyType: string(c.KeyType), Owner: c.OwnedBy(), CreateIndex: c.CreateIndex, ModifyIndex: c.ModifyIndex,
	}
	leaf, err := tlsstore.Leaf([]byte(c.CertificateSpec.Certificate))
	if err == nil { // parsing fails if no certificate was issued yet or its format is unsupported
		out.Names, out.Issuer, out.Serial = orEmptyList(tlsstore.ServedNames(leaf, &c.CertificateSpec)), certname.Format(leaf.Issuer), fmt.Sprintf("%x", leaf.SerialNumber)
		out.NotBefore, out.NotAfter, out.Expired = timeOrNil(leaf.NotBefore), timeOrNil(leaf.NotAfter), leaf.NotAfter.Before(now)
	}
	if len(c.Issuers) > 0 {
		out.Names = orEmptyList(c.Names)
	}
	out.Status = certificateStatus(v, c, leaf, now)
	if i := c.Issuance; i != nil {
		out.IssuedBy, out.NextRenewal, out.LastError = i.Issuer, timeOrNil(i.Due), hideUserinfo(problem.Stored(v, c)) // version 0.2.0 stored URLs with their credentials
		switch {
		case i.Order != nil:
			out.Progress = i.Order.Issuer + ": " + i.Order.Step
		case i.Due.Before(now) && (!i.Due.IsZero() || out.Status == api.CertificatePending):
			out.Progress = "waiting for the leader"
		}
	}
	return out
}

// certificateStatus returns the value of api.Certificate.Status. leaf is nil if no certificate has been issued yet.
func certificateStatus(v *state.View, c *state.Certificate, leaf *x509.Certificate, now time.Time) string {
	switch expired := leaf != nil && leaf.NotAfter.Before(now); {
	case c.Issuance != nil && c.Issuance.Tries > 0:
		return api.CertificateFailing
	case len(c.Issuers) > 0 && (expired || !tlsstore.Satisfies(leaf, c) || v.IssuerChanged(c)):
		return api.CertificatePending
	case expired:
		return api.CertificateExpired
	}
	return api.CertificateValid
}
