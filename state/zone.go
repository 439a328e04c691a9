package state

import (
	"encoding/base64"
	"fmt"
	"iter"
	"net/netip"
	"strings"
	"time"
)

// Limits of a zone's settings.
const (
	minZoneTTL = Duration(time.Second)
	maxZoneTTL = Duration(time.Hour)
	maxAnswers = 50
)

// ZonePoint selects the addresses that a zone's names resolve to.
type ZonePoint string

// The values of ZonePoint.
const (
	PointNodes ZonePoint = "nodes" // the addresses of the usable nodes
	PointVIPs  ZonePoint = "vips"  // the virtual IPs
)

// ZoneSpec is the configuration of a DNS zone that the nodes serve. The zone's name and all names below it resolve to
// the cluster.
type ZoneSpec struct {
	ID      string     `json:"id"`  // the domain name, such as lb.example.com
	TTL     Duration   `json:"ttl"` // TTL of the address records, in whole seconds
	Point   ZonePoint  `json:"point"`
	Answers int        `json:"answers"` // maximum number of addresses per response
	Update  ZoneUpdate `json:"update,omitzero"`
}

// ZoneUpdate configures an external DNS server that receives the zone's addresses through dynamic updates (RFC 2136)
// signed with TSIG (RFC 8945).
type ZoneUpdate struct {
	Server    string `json:"server"` // host:port; empty disables updates
	Key       string `json:"key"`    // name of the TSIG key
	Algorithm string `json:"algorithm"`
	Secret    string `json:"secret"` // encrypted with the cluster key
}

// Zone is a stored zone.
type Zone struct {
	ZoneSpec
	Stamp
}

// UpdateAlgorithms returns the supported TSIG algorithms. The first is the default.
func UpdateAlgorithms() []string {
	return []string{"hmac-sha256", "hmac-sha224", "hmac-sha384", "hmac-sha512", "hmac-sha1"}
}

// Kind implements [Spec] and [Object].
func (*ZoneSpec) Kind() Kind { return KindZone }

// ObjectID implements [Spec] and [Object].
func (s *ZoneSpec) ObjectID() string { return s.ID }

// SetID implements [Spec].
func (s *ZoneSpec) SetID(id string) { s.ID = id }

// Spec implements [Object].
func (z *Zone) Spec() Spec { s := z.ZoneSpec; return &s }

// Inherit implements [Spec]. It keeps the stored TSIG secret, because API responses omit it.
func (s *ZoneSpec) Inherit(old Object) {
	if z, ok := old.(*Zone); ok && s.Update.Server != "" && s.Update.Secret == "" {
		s.Update.Secret = z.Update.Secret
	}
}

// Normalize implements [Spec].
func (s *ZoneSpec) Normalize() {
	if s.TTL == unset {
		s.TTL = Duration(5 * time.Second)
	}
	if s.Answers == unset {
		s.Answers = 8
	}
	setDefault(&s.Point, PointNodes)
	u := &s.Update
	u.Server, u.Key, u.Algorithm = normalizeUpdater(u.Server, u.Key, u.Algorithm)
	if *u != (ZoneUpdate{}) {
		setDefault(&u.Algorithm, UpdateAlgorithms()[0])
	}
}

// normalizeUpdater returns the canonical form of the server, TSIG key name and algorithm for dynamic DNS updates.
func normalizeUpdater(server, key, algorithm string) (string, string, string) {
	server, key, algorithm = strings.TrimSpace(server), strings.ToLower(strings.TrimSpace(key)), strings.ToLower(strings.TrimSpace(algorithm))
	key, algorithm = strings.TrimSuffix(key, "."), strings.TrimSuffix(algorithm, ".")
	if server != "" {
		setDefault(&algorithm, UpdateAlgorithms()[0])
		if checkHost(strings.Trim(server, "[]")) == nil {
			server = joinPort(server, "53")
		}
	}
	return server, key, algorithm
}

func joinPort(host, port string) string {
	if a, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil && a.Is6() {
		host = "[" + a.String() + "]"
	}
	return host + ":" + port
}

// Validate implements [Spec].
func (s *ZoneSpec) Validate() []FieldError {
	var c checks
	c.id("/id", s.ID)
	switch _, err := netip.ParseAddr(s.ID); {
	case len(c.errs) > 0:
	case strings.HasSuffix(s.ID, "."):
		c.add("/id", "must not end with a dot, got %q; write %q", s.ID, strings.TrimRight(s.ID, "."))
	case err == nil, strings.Contains(s.ID, "_"), checkHost(s.ID) != nil:
		c.add("/id", "must be a domain name such as lb.example.com, got %q", s.ID)
	}
	c.duration("/ttl", s.TTL, minZoneTTL, maxZoneTTL)
	if s.TTL > minZoneTTL && s.TTL%Duration(time.Second) != 0 {
		c.add("/ttl", "must be a whole number of seconds, got %s", s.TTL)
	}
	oneOf(&c, "/point", s.Point, []ZonePoint{PointNodes, PointVIPs})
	c.between("/answers", s.Answers, 1, maxAnswers)
	c.zoneUpdate(s.Update)
	return c.errs
}

func (c *checks) zoneUpdate(u ZoneUpdate) {
	if u != (ZoneUpdate{}) {
		c.updater("/update", u.Server, u.Key, u.Algorithm, u.Secret)
	}
}

// updater validates the server and TSIG key for dynamic DNS updates.
func (c *checks) updater(at, server, key, algorithm, secret string) {
	if a, err := ParseAddress(server); err != nil || strings.Contains(server, "/") || a.Port == 0 {
		c.add(at+"/server", "must be a DNS server that accepts dynamic updates, such as ns1.example.com or 192.0.2.53:53, got %q", server)
	}
	if checkHost(key) != nil {
		c.add(at+"/key", "must be the name of the TSIG key as configured on the DNS server, got %q", key)
	}
	oneOf(c, at+"/algorithm", algorithm, UpdateAlgorithms())
	if len(secret) > maxSealed {
		c.add(at+"/secret", "must be at most %d bytes", maxSealed)
	}
}

// check rejects dynamic updates without a TSIG secret. Validate cannot do this, because the secret may be inherited
// from the stored zone.
func (s *ZoneSpec) check(*applier, Object) *Refusal {
	if s.Update.Server == "" || s.Update.Secret != "" {
		return nil
	}
	const message = "must be there: the secret of the key in base64"
	return &Refusal{Code: CodeInvalid, Message: "updates need a key", Errors: []FieldError{{"/update/secret", message}}}
}

// CheckSecret implements [SecretChecker].
func (*ZoneSpec) CheckSecret(_, text string) string { return checkTSIG(text) }

// checkTSIG returns a description of why text is not a valid TSIG secret, or "" if it is valid.
func checkTSIG(text string) string {
	if b, err := base64.StdEncoding.DecodeString(text); err != nil || len(b) == 0 {
		return fmt.Sprintf("must be the key's secret in base64, as printed by tsig-keygen; the given %d bytes are not valid base64", len(text))
	}
	return ""
}

func (s *ZoneSpec) stored(_ *applier, stamp Stamp, _ Object) Object {
	return &Zone{ZoneSpec: *s, Stamp: stamp}
}

// SecretFields implements [Secretive].
func (s *ZoneSpec) SecretFields() []SecretField {
	return []SecretField{{Name: "update secret", Pointer: "/update/secret", Texts: []*string{&s.Update.Secret}, Sealed: true}}
}

// Zone returns a zone by id.
func (v *View) Zone(id string) (*Zone, bool) { return get[*Zone](v, KindZone, id) }

// Zones yields all zones in id order.
func (v *View) Zones() iter.Seq[*Zone] { return all[*Zone](v, KindZone) }
