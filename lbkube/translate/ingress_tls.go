package translate

import (
	"bytes"
	"cmp"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/hostname"
)

// maxCertificateHosts is the cluster's limit on the hosts of a certificate.
const maxCertificateHosts = 64

// defaultCertificateGroup holds a copy of the default certificate for the names that no certificate covers.
const defaultCertificateGroup = "secret-default"

// hostCertificates binds the hosts of Ingresses to Secrets.
//
// lbnode chooses among all certificates by name and expiry. If that could give a host another certificate, the host is
// pinned: a second copy of its certificate is served only for the pinned hosts, and takes precedence for them.
type hostCertificates struct {
	*translation
	bound      map[string]Ref                // the Secret of each host
	partial    map[Ref]bool                  // the Secrets with names outside the source's hosts, which can serve only pinned hosts
	byName     map[string][]Ref              // the Secrets in use, by the names in their certificates
	users      map[Ref][]*classGateway       // the gateways that need each Secret
	ofGateways map[Ref]*api.CertificateInput // the Secrets that Gateways use
}

// addIngressCertificates adds the certificates of the Ingresses, which are sorted by age, to the result.
func (t *translation) addIngressCertificates(ingresses []*ingress, gateways []*classGateway) {
	c := &hostCertificates{
		translation: t, bound: map[string]Ref{}, partial: map[Ref]bool{}, byName: map[string][]Ref{}, users: map[Ref][]*classGateway{}, ofGateways: maps.Clone(t.secrets),
	}
	ingresses = slices.DeleteFunc(slices.Clone(ingresses), func(in *ingress) bool { return in.passthrough })
	for _, in := range ingresses {
		c.bindNamed(in)
	}
	for _, in := range ingresses {
		for _, host := range in.hostNames() {
			if c.bound[host] == (Ref{}) && c.certifies(t.cfg.DefaultCertificate, host) && c.use(t.cfg.DefaultCertificate) == nil {
				c.bound[host] = t.cfg.DefaultCertificate
			}
		}
	}
	for _, secret := range slices.SortedFunc(maps.Keys(t.secrets), compareRefs) {
		c.index(secret)
	}
	for _, secret := range slices.SortedFunc(maps.Keys(c.partial), compareRefs) {
		c.index(secret)
	}
	fallbackErr := c.addFallback(gateways)
	for _, in := range ingresses {
		c.bindRemaining(in, fallbackErr)
		c.recordUses(in)
	}
	for secret, cert := range t.secrets {
		cert.Listeners = c.listeners(secret)
	}
	pinned := c.pin()
	for _, in := range ingresses {
		for _, secret := range in.secrets {
			if !c.partial[secret] {
				in.groups = append(in.groups, secret.group())
			}
			if pinned[secret] != nil {
				in.groups = append(in.groups, pinGroup(secret))
			}
		}
	}
}

func compareRefs(a, b Ref) int { return cmp.Compare(a.String(), b.String()) }

func pinGroup(secret Ref) string { return groupName("secret-hosts", secret.Namespace, secret.Name) }

func (c *hostCertificates) index(secret Ref) {
	for _, name := range c.objects.keyPairs[secret].names {
		c.byName[strings.ToLower(name)] = append(c.byName[strings.ToLower(name)], secret)
	}
}

// certifies reports whether the source may serve a host, and the certificate in a Secret is valid for it.
func (c *hostCertificates) certifies(secret Ref, host string) bool {
	return c.cfg.checkHost(host) == nil && slices.ContainsFunc(c.objects.keyPairs[secret].names, func(name string) bool {
		return hostname.Certified([]string{strings.ToLower(name)}, host)
	})
}

// differ reports whether two Secrets, which must exist, hold different certificates.
func (c *hostCertificates) differ(a, b Ref) bool {
	return !bytes.Equal(c.objects.Get(a).(*corev1.Secret).Data[corev1.TLSCertKey], c.objects.Get(b).(*corev1.Secret).Data[corev1.TLSCertKey])
}

// use adds the certificate in a Secret to the result, or records that it can serve only pinned hosts.
func (c *hostCertificates) use(secret Ref) error {
	_, err := c.useSecret(secret)
	if err != nil && len(c.objects.keyPairs[secret].names) > 0 && c.cfg.Limits.Protocol >= 6 {
		c.partial[secret] = true
		return nil
	}
	return err
}

// bindNamed binds the hosts of an Ingress to the Secrets that it names, unless an older Ingress has bound them.
func (c *hostCertificates) bindNamed(in *ingress) {
	for _, tls := range in.Spec.TLS {
		if tls.SecretName == "" {
			continue
		}
		secret := Ref{"Secret", in.Namespace, tls.SecretName}
		if names := c.objects.keyPairs[secret].names; len(names) > 0 && !c.isNeeded(in, tls, names) {
			in.warn("%s is not used, because each host of this Ingress is missing from the certificate or has a certificate from an older Ingress in another namespace", secret)
		} else if err := c.use(secret); err != nil {
			in.warn("%s", err)
		} else {
			in.secrets = appendNew(in.secrets, secret)
			if c.partial[secret] && in.paths[""] != nil {
				in.warn("the certificate in %s has names outside the hosts of the lbnode source %q, so it is not served for rules without a host", secret, c.cfg.Source)
			}
		}
	}
	for _, host := range in.hostNames() {
		var named Ref
		for _, tls := range slices.Backward(in.Spec.TLS) { // the first entry that lists the host, or else any that covers it
			secret := Ref{"Secret", in.Namespace, tls.SecretName}
			if slices.Contains(in.secrets, secret) && c.certifies(secret, host) && (named == Ref{} || slices.Contains(tls.Hosts, host)) {
				named = secret
			}
		}
		switch older := c.bound[host]; {
		case named == Ref{}:
		case older == Ref{}:
			c.bound[host] = named
		case c.differ(older, named):
			in.warn("%s has the certificate in %s, which an older Ingress names, instead of %s", host, older, named)
		}
	}
}

// isNeeded reports whether a certificate with the given names serves a host of the Ingress for which no other namespace
// has a certificate.
func (c *hostCertificates) isNeeded(in *ingress, tls networkingv1.IngressTLS, names []string) bool {
	return slices.ContainsFunc(slices.AppendSeq(slices.Clone(tls.Hosts), maps.Keys(in.paths)), func(host string) bool {
		older, bound := c.bound[host]
		return (!bound || older.Namespace == in.Namespace) && slices.ContainsFunc(names, func(name string) bool { return overlaps(strings.ToLower(name), host) })
	})
}

// addFallback makes the gateways present the default certificate for every name that has no other, as ingress-nginx does.
// It returns an error if there is a default certificate, but it cannot serve such names.
func (c *hostCertificates) addFallback(gateways []*classGateway) error {
	if c.cfg.DefaultCertificate == (Ref{}) || len(gateways) == 0 {
		return nil
	}
	cert, err := c.certificate(c.cfg.DefaultCertificate, "default")
	if err != nil {
		return err
	}
	if c.cfg.Limits.Protocol < 6 {
		return errors.New("it serves only its own names before lbnode 0.4.0; upgrade all nodes")
	}
	cert.Listeners, cert.Fallback, cert.HostsOnly = secureListeners(gateways), true, true
	c.Groups = append(c.Groups, &Group{Name: defaultCertificateGroup, Certificates: []api.CertificateInput{cert}})
	return nil
}

func secureListeners(gateways []*classGateway) (ids []string) {
	for _, g := range gateways {
		ids = append(ids, g.listeners[1].ids...)
	}
	return slices.Sorted(slices.Values(ids))
}

// recordUses records the Secrets that the gateway of an Ingress must present for the Ingress.
func (c *hostCertificates) recordUses(in *ingress) {
	secrets := slices.Clone(in.secrets)
	for _, host := range in.hostNames() {
		if secret, ok := c.bound[host]; ok {
			secrets = append(secrets, secret)
		} else {
			secrets = slices.Concat(secrets, c.byName[host], c.byName[hostname.Wildcard(host)])
		}
	}
	for _, secret := range secrets {
		c.users[secret] = appendNew(c.users[secret], in.class.gateway)
	}
}

// listeners returns the only listeners that may present a Secret, so that the public address does not reveal the names of
// a private class. It returns nil for the Secrets that release 0.3.0 presented on all ports.
func (c *hostCertificates) listeners(secret Ref) []string {
	if c.cfg.Limits.Protocol < 6 || c.ofGateways[secret] != nil || slices.ContainsFunc(c.users[secret], func(g *classGateway) bool { return g.name == "" }) {
		return nil
	}
	return secureListeners(c.users[secret])
}

// bindRemaining looks for a certificate for each remaining host of an Ingress, and warns if an HTTPS host has no valid
// one. fallbackErr is the result of addFallback.
func (c *hostCertificates) bindRemaining(in *ingress, fallbackErr error) {
	fallback := c.cfg.DefaultCertificate
	lacks := func(what string) {
		switch {
		case fallback == Ref{}:
			in.warn("no Secret has a certificate for %s, so HTTPS fails unless lbnode has one; set secretName, or lbkube's --default-ssl-certificate", what)
		case fallbackErr != nil:
			in.warn("the default certificate is needed for %s, but %s", what, fallbackErr)
		default:
			in.groups = appendNew(in.groups, defaultCertificateGroup)
			in.warn("the default certificate in %s is not valid for %s, so clients that verify it fail unless lbnode has another; set secretName", fallback, what)
		}
	}
	if in.paths[""] != nil && (in.forceSSL || len(in.Spec.TLS) > 0 && len(in.hostNames()) == 0) && len(in.secrets) == 0 {
		if fallback == (Ref{}) {
			in.warn("the rules without a host have no certificate, so HTTPS fails for every name that lbnode has none for; set tls with a secretName")
		} else {
			lacks("every name that the rules without a host match")
		}
	}
	for _, host := range in.hostNames() {
		others := slices.Concat(c.byName[host], c.byName[hostname.Wildcard(host)])
		secure := in.forceSSL || slices.ContainsFunc(in.Spec.TLS, func(tls networkingv1.IngressTLS) bool { return len(tls.Hosts) == 0 || slices.Contains(tls.Hosts, host) })
		switch {
		case c.cfg.checkHost(host) != nil:
		case c.bound[host] != Ref{}:
			if secure && c.bound[host] == fallback {
				in.secrets = appendNew(in.secrets, fallback)
			}
		case len(others) > 0:
			if !slices.ContainsFunc(others, func(secret Ref) bool { return !c.partial[secret] }) {
				c.bound[host] = others[0]
			}
		case secure:
			lacks(host)
		}
	}
}

// pin adds the certificates for the hosts that need to be pinned, and returns the hosts of each Secret.
func (c *hostCertificates) pin() map[Ref][]string {
	pinned := map[Ref][]string{}
	for _, host := range slices.Sorted(maps.Keys(c.bound)) {
		secret, rivals := c.bound[host], c.byName[host]
		if !slices.Contains(rivals, secret) { // an exact name beats every wildcard
			rivals = slices.Concat(rivals, c.byName[hostname.Wildcard(host)])
		}
		if c.partial[secret] || slices.ContainsFunc(rivals, func(rival Ref) bool { return !c.partial[rival] && c.differ(secret, rival) }) {
			pinned[secret] = append(pinned[secret], host)
		}
	}
	var groups []*Group
	for _, secret := range slices.SortedFunc(maps.Keys(pinned), compareRefs) {
		g := &Group{Name: pinGroup(secret)}
		for hosts := range slices.Chunk(pinned[secret], maxCertificateHosts) {
			cert, _ := c.certificate(secret, "hosts", strconv.Itoa(len(g.Certificates))) // only valid Secrets are bound
			cert.Hosts, cert.Listeners = hosts, c.listeners(secret)
			cert.HostsOnly = c.cfg.Limits.Protocol >= 6 // in older clusters, hosts alone still beat other wildcards
			g.Certificates = append(g.Certificates, cert)
		}
		groups = append(groups, g)
	}
	c.Groups = append(groups, c.Groups...) // a host is pinned before its rival arrives
	return pinned
}
