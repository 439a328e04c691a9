package translate

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/internal/password"
)

// htpasswdKey is the key under which a Secret holds an htpasswd file.
const htpasswdKey = "auth"

// ranges returns the addresses in an access annotation.
func (in *ingress) ranges(name string) []string {
	_, present := in.unread[name]
	list, err := parseRanges(splitList(in.take(name)))
	if err != nil {
		in.block("the annotation %s is invalid: %s", name, err)
	} else if present && len(list) == 0 {
		in.block("the annotation %s is empty; list the addresses or remove the annotation", name)
	}
	return list
}

func (in *ingress) readAccess() {
	allow, legacy, deny := in.ranges("allowlist-source-range"), in.ranges("whitelist-source-range"), in.ranges("denylist-source-range")
	if allow == nil {
		allow = legacy
	}
	if allow != nil || deny != nil {
		in.template.Access = &api.AccessInput{Allow: allow, Deny: deny}
	}
	if in.unread["satisfy"] == "all" {
		in.take("satisfy")
	}
}

// restricts reports whether an access list rejects any client. The Ingresses of cert-manager allow all addresses.
func restricts(a *api.AccessInput) bool {
	return a != nil && (a.Deny != nil || !slices.Contains(a.Allow, "0.0.0.0/0") || !slices.Contains(a.Allow, "::/0"))
}

func (t *translation) readAuth(in *ingress) {
	_, basic := in.unread["auth-type"]
	_, forward := in.unread["auth-url"]
	switch {
	case basic && forward: // nginx requires both methods to succeed, but lbnode would accept either
		in.block("auth-type and auth-url cannot be combined; remove one of them")
	case basic:
		in.template.Auth = &api.AuthInput{Basic: t.basicAuth(in)}
		if ops := &in.requestHeaders; t.cfg.NginxCompatible && ops.Set["Authorization"] == "" {
			ops.Remove = appendNew(ops.Remove, "Authorization")
		}
	case forward:
		in.template.Auth = &api.AuthInput{Forward: t.forwardAuth(in)}
	}
	if len(in.Report.Blockers) > 0 {
		in.template.Auth = nil // the Ingress is not served, and an incomplete method would only cause further errors
	}
}

func (t *translation) basicAuth(in *ingress) *api.BasicAuthInput {
	auth := &api.BasicAuthInput{Realm: cmp.Or(in.take("auth-realm"), "Authentication required")}
	name := strings.TrimPrefix(in.take("auth-secret"), in.Namespace+"/")
	if kind, format := in.take("auth-type"), in.take("auth-secret-type"); kind != "basic" || format != "" && format != "auth-file" {
		in.block("only auth-type basic with auth-secret-type auth-file is supported")
	}
	secret, ok := get[*corev1.Secret](t.objects, in.Namespace, name)
	if !ok {
		in.block("the auth-secret %q does not exist in namespace %s", name, in.Namespace)
		return auth
	}
	for line := range strings.Lines(string(secret.Data[htpasswdKey])) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		user, hash, _ := strings.Cut(line, ":")
		if _, err := password.Parse(hash); err != nil {
			in.block("the auth-secret %s has a password hash of an unsupported type; create the file with htpasswd -B", name)
		}
		auth.Users = append(auth.Users, api.UserInput{Name: user, PasswordHash: hash})
	}
	if len(auth.Users) == 0 {
		in.block("the auth-secret %s has no users; store an htpasswd file under the key %s", name, htpasswdKey)
	}
	return auth
}
