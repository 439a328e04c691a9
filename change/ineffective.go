package change

import (
	"encoding/json"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/lbnode/lbnode/internal/strictjson"
	"github.com/lbnode/lbnode/state"
)

// Ineffective returns the valid settings of an object that cannot do what their author meant, usually because of a habit
// from another proxy. spec may be nil, and need not be normalized.
func Ineffective(spec state.Spec) []state.FieldError {
	var m mistakes
	switch s := spec.(type) {
	case *state.RouteSpec:
		m.route(s)
	case *state.FrontendSpec:
		m.route(&state.RouteSpec{Access: s.Access, Auth: s.Auth, ErrorPages: s.ErrorPages})
	case *state.StreamSpec:
		m.access(s.Access)
	case *state.PoolSpec:
		m.variables("/health/host", s.Health.Host, literalValue)
		m.headers("/health/headers", s.Health.Headers, literalValue)
	}
	return m
}

// MissingClientCA is the message for the ca of a client_auth that has none.
const MissingClientCA = "is missing, so no client is asked for a certificate; add the CA as PEM, in a file with ca: !file ca.pem"

type mistakes []state.FieldError

func (m *mistakes) add(pointer, format string, args ...any) {
	*m = append(*m, state.FieldError{Pointer: pointer, Message: fmt.Sprintf(format, args...)})
}

func (m *mistakes) route(r *state.RouteSpec) {
	m.access(r.Access)
	for _, status := range slices.Sorted(maps.Keys(r.ErrorPages.Pages)) {
		m.page("/error_pages/pages/"+strictjson.Escape(status), r.ErrorPages.Pages[status])
	}
	m.page("/respond/body", r.Respond.Body)
	m.headers("/request_headers/set", r.RequestHeaders.Set, placeholderFor)
	m.headers("/request_headers/add", r.RequestHeaders.Add, placeholderFor)
	m.headers("/response_headers/set", r.ResponseHeaders.Set, placeholderFor)
	m.headers("/response_headers/add", r.ResponseHeaders.Add, placeholderFor)
	m.headers("/respond/headers", r.Respond.Headers, literalValue)
	m.variables("/redirect/host", r.Redirect.Host, redirectPart)
	m.variables("/redirect/path", r.Redirect.Path, redirectPart)
	m.variables("/rewrite/host", r.Rewrite.Host, func(string) string { return "remove it, because backends get the client's Host by default" })
	m.login(&r.Auth)
	if r.Auth.Forward != nil {
		m.headers("/auth/forward/headers", r.Auth.Forward.Headers, func(string) string {
			return "write a placeholder such as {url}, or remove the header, because the service gets the X-Forwarded-* headers anyway"
		})
	}
}

// login finds a login rule that the holder of any token can pass by.
func (m *mistakes) login(a *state.Auth) {
	hasRule := a.Login != nil && !a.Login.Everyone
	if hasRule && a.JWT != nil && len(a.JWT.Claims) == 0 {
		m.add("/auth/jwt/claims", "is empty, so every valid token is admitted, also that of a user whom the login's rule denies; require a claim, such as the user's group")
	}
}

// access finds nginx's "allow ...; deny all", where the first match decides.
func (m *mistakes) access(a state.Access) {
	for _, denied := range a.Deny {
		all, err := state.ParseAddresses(strings.TrimSpace(denied))
		if err != nil || all.Bits() > 0 {
			continue
		}
		for _, allowed := range a.Allow {
			_, named := state.NetworkOf(allowed)
			p, err := state.ParseAddresses(strings.TrimSpace(allowed))
			deniesNetwork := named && all.Addr().Is4()
			deniesRange := err == nil && p.Bits() > 0 && all.Contains(p.Addr())
			if deniesNetwork || deniesRange {
				m.add("/access/deny", "has %s, which also rejects the allowed clients, because deny takes precedence; remove it, since allow already rejects all others", all)
				return
			}
		}
	}
}

// fileName matches a text that is nothing but the name of a page's file.
var fileName = regexp.MustCompile(`^(?i)(file://|@|[a-z]:)?[\w~./\\-]*\w\.(html?|http|txt|json|xml)$`)

func (m *mistakes) page(pointer, page string) {
	if name := strings.TrimSpace(page); len(name) < 256 && fileName.MatchString(name) {
		m.add(pointer, "is the name of a file, and visitors would see only that name; give the page itself, in a file with !file %s", strings.TrimPrefix(strings.TrimPrefix(name, "@"), "file://"))
	}
}

func (m *mistakes) headers(pointer string, headers map[string]string, fix func(variable string) string) {
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		m.variables(pointer+"/"+strictjson.Escape(name), headers[name], fix)
	}
}

// nginxVariable matches the common variables of nginx. Any other $ may be part of a password or a hash.
var nginxVariable = regexp.MustCompile(`\$\{?(remote_(?:addr|user|port)|binary_remote_addr|realip_remote_addr|host|hostname|scheme|uri|args|is_args|query_string|document_uri|` +
	`request_(?:uri|id|method)|server_(?:name|port|addr|protocol)|proxy_(?:add_x_forwarded_for|host)|connection_upgrade|(?:http|upstream|ssl|cookie|arg)_[a-z0-9_]+)\b`)

func (m *mistakes) variables(pointer, value string, fix func(variable string) string) {
	if found := nginxVariable.FindStringSubmatch(value); found != nil {
		m.add(pointer, "has nginx's variable $%s, which would be sent literally; %s", found[1], fix(found[1]))
	}
}

// placeholderFor returns the advice for one of nginx's variables in a header.
func placeholderFor(variable string) string {
	switch variable {
	case "scheme", "proxy_add_x_forwarded_for", "http_upgrade", "connection_upgrade", "server_port":
		return "remove the header, because lbnode sets the X-Forwarded-* and upgrade headers itself"
	}
	placeholder, ok := map[string]state.Variable{
		"remote_addr": state.VarClientIP, "binary_remote_addr": state.VarClientIP, "realip_remote_addr": state.VarClientIP,
		"host": state.VarHost, "http_host": state.VarHost, "server_name": state.VarHost,
		"uri": state.VarPath, "request_uri": state.VarPath, "document_uri": state.VarPath,
		"request_id": state.VarRequestID, "remote_user": state.VarUser, "upstream_addr": state.VarBackend,
		"ssl_client_s_dn": state.VarCertSubject, "ssl_client_fingerprint": state.VarCertFingerprint, "ssl_client_serial": state.VarCertSerial,
	}[variable]
	if !ok {
		return "remove it, or use a placeholder such as {client_ip}, {host}, {path}, {request_id} or {user}"
	}
	return "write {" + string(placeholder) + "}"
}

func redirectPart(string) string {
	return "write {host} or {path}; a redirect keeps the query, and also the path unless it has its own"
}

func literalValue(string) string {
	return "write the value itself, because this field has no placeholders"
}

// adviseIneffective warns about the ineffective settings that the change introduces.
func (a *adviser) adviseIneffective() {
	for _, r := range a.refs {
		is := a.after.Get(r.Kind, r.ID)
		if is == nil {
			continue
		}
		found := Ineffective(is.Spec())
		if was := a.before.Get(r.Kind, r.ID); was != nil && len(found) > 0 {
			old := Ineffective(was.Spec())
			found = slices.DeleteFunc(found, func(e state.FieldError) bool { return slices.Contains(old, e) })
		}
		for _, e := range found {
			a.add("%s %q: %s %s", r.Kind, a.names.Of(r.Kind, r.ID), strings.ReplaceAll(e.Pointer[1:], "/", "."), e.Message)
		}
	}
	for _, op := range a.change.Command.Ops { // normalizing removes a mode that has no CA
		var given struct {
			ClientAuth state.ClientAuth `json:"client_auth"`
		}
		if op.Kind != state.KindFrontend || json.Unmarshal(op.Value, &given) != nil {
			continue
		}
		if f, ok := a.after.Frontend(op.ID); ok && f.ClientAuth.CA == "" && given.ClientAuth.Mode != "" {
			a.add("frontend %q: client_auth.ca %s", a.names.Frontend(op.ID), MissingClientCA)
		}
	}
}
