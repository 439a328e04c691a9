package translate_test

import (
	"regexp"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/lbkube/translate"
)

// ingress returns an Ingress for a.test. annotations holds names without their prefix, each followed by its value.
func ingress(name, path string, annotations ...string) string {
	var pairs []string
	for i := 0; i < len(annotations); i += 2 {
		pairs = append(pairs, "nginx.ingress.kubernetes.io/"+annotations[i]+": '"+annotations[i+1]+"'")
	}
	return object("Ingress", name+", annotations: {"+strings.Join(pairs, ", ")+"}",
		`spec: {ingressClassName: lb, rules: [{host: a.test, http: {paths: [{path: '`+path+`', pathType: Prefix, backend: {service: {name: web, port: {name: web}}}}]}}]}`)
}

func ingressBase() string {
	return object("IngressClass", "lb", `spec: {controller: lbnode.io/lbkube}`) + service("a/web") + service("auth/sso") +
		object("Secret", "a/users", `stringData: {auth: "# users\nann:$2y$05$`+strings.Repeat(".", 53)+`\n"}`) +
		object("Secret", "a/md5", `stringData: {auth: "ann:$apr1$salt$hash"}`)
}

func TestIngress(t *testing.T) {
	with := func(annotations ...string) string { return ingress("a/i", "/", annotations...) }
	secure := func(manifest string) string {
		return tlsSecret(t, "a/cert") + strings.Replace(manifest, "spec: {", "spec: {tls: [{hosts: [a.test], secretName: cert}], ", 1)
	}
	fallback := object("Ingress", "a/i", `spec: {defaultBackend: {service: {name: web, port: {number: 80}}}}`)
	runCases(t, ingressBase(), []testCase{
		{name: "plain", manifests: with("proxy-buffer-size", "8k"), want: `
			ingress listener {address:vip:k8s-ingress-address,port:443,protocol:https}
			ingress:a:i:a.test route {match:{host:a.test,path:/},listeners:[k8s-ingress-http,k8s-ingress-https],backend_pool:a-web-80}
			Ingress a/i address 192.0.2.1
			!... event ...`},
		{name: "no class", manifests: fallback, want: `!Ingress ...`},
		{name: "default class", manifests: fallback + object("IngressClass", `lb, annotations: {ingressclass.kubernetes.io/is-default-class: "true"}`, `spec: {controller: lbnode.io/lbkube}`), want: `
			ingress:a:i:_ route {match:{path:/},...backend_pool:a-web-80}`},
		{name: "missing Service", manifests: ingress("b/i", "/"), want: "...respond:{status:503,...\nIngress b/i event Service b/web does not exist"},
		{name: "TLS", manifests: secure(with()), want: "secret:a:cert certificate ...\n...backend_pool:a-web-80,redirect:{status:308,scheme:https}}"},
		{name: "TLS without a redirect", manifests: secure(with("ssl-redirect", "false")), want: "!...redirect...\n... route ..."},
		{name: "rewrite", manifests: ingress("a/i", "/x(/|$)(.*)", "rewrite-target", "/$2a$3"), want: `...path:(?is:/x(/|$)(.*))(.*),path_type:regex},...replacement:/${2}a,...`},
		{name: "limits", manifests: with("proxy-body-size", "8M", "limit-rps", "2", "proxy-read-timeout", "90"), want: `
			... timeouts:{idle:1m30s,upgraded_idle:1m30s},rate_limit:{requests_per_second:2,burst:10,per:client_ip,status:503},max_body:8388608}`},
		{name: "backend settings", manifests: with("backend-protocol", "GRPCS", "affinity", "cookie", "session-cookie-max-age", "60"), want: `
			service:a:web pool {protocol:h2,...tls:{skip_verify:true,...sticky:{cookie:INGRESSCOOKIE,ttl:1m0s}}`},
		{name: "CORS", manifests: with("enable-cors", "true", "cors-allow-origin", "https://b.test, https://c.test"), want: `...cors:{origins:[https://b.test,https://c.test],...credentials:true,...`},
		{name: "CORS for all origins", manifests: with("enable-cors", "true"), want: "...cors:{origins:[*],...\n!...credentials..."},
		{name: "redirect", manifests: with("permanent-redirect", "https://b.test$request_uri"), want: `...redirect:{status:301,scheme:https,host:b.test,path:{path},always:true}}`},
		{name: "ranges", manifests: with("whitelist-source-range", "10.0.0.0/8, 192.0.2.1", "denylist-source-range", "10.1.0.0/16"), want: `...access:{allow:[10.0.0.0/8,192.0.2.1],deny:[10.1.0.0/16]}}`},
		{name: "passwords", manifests: with("auth-type", "basic", "auth-secret", "users", "auth-realm", "Staff"), want: `...auth:{basic:{realm:Staff,users:[{name:ann,password_hash:$2y$...`},
		{name: "forward auth", manifests: with("auth-url", "http://sso.auth.svc.cluster.local/check", "auth-signin", "https://$host/start?rd=$escaped_request_uri", "auth-response-headers", "X-User"), want: `
			... auth:{forward:{pool:auth-sso-80,path:/check,copy_headers:[X-User],sign_in_url:/start?rd={url}}}}`},
		{name: "external forward auth", manifests: with("auth-url", "https://sso.test/check", "auth-signin", "https://sso.test/start"), want: `
			ingress:a:i:a.test backend {address:https://sso.test,pool:k8s-auth-sso.test}
			... sign_in_url:https://sso.test/start?rd={url}}}}`},
		{name: "passthrough", manifests: with("ssl-passthrough", "true", "allowlist-source-range", "10.0.0.0/8"), want: `
			... stream {address:vip:k8s-ingress-address,port:443,sni:[a.test],backend_pool:a-web-80,access:{allow:[10.0.0.0/8]}}`},
		{name: "unknown annotation", manifests: with("app-root", "/x"), want: "...backend_pool:...\nIngress a/i event the annotation app-root is ignored"},
		{name: "harmless guards", manifests: with("enable-modsecurity", "false", "limit-whitelist", "10.0.0.0/8"), want: "... backend_pool:...\nIngress a/i event the annotation limit-whitelist is ignored"},
		{name: "canary", manifests: with("canary", "true"), want: "!... route ...\nIngress a/i event the Ingress is not served: canary..."},
	})
}

func TestIngress_failsClosed(t *testing.T) {
	const want = `
		ingress:a:i:a.test route {match:{host:a.test,...respond:{status:503,...
		!...backend_pool...
		Ingress a/i event the Ingress is not served: ...`
	cases := []testCase{
		{name: "invalid regex", manifests: ingress("a/i", "/admin(?!/public)", "use-regex", "true"), want: want + "\n...path:(?is:/admin)(.*),..."},
		{name: "another controller", manifests: strings.Replace(ingress("a/i", "/", "router.middlewares", "login"), "nginx.", "traefik.", 1), want: want},
	}
	for _, annotations := range [][]string{
		{"configuration-snippet", "deny all;"},
		{"server-snippet", ""},
		{"enable-modsecurity", "true"},
		{"whitelist-source-range", "office"},
		{"whitelist-source-range", ""},
		{"auth-tls-secret", "a/ca"},
		{"auth-secret", "users"},
		{"auth-type", "digest", "auth-secret", "users"},
		{"auth-type", "basic", "auth-secret", "md5"},
		{"auth-type", "basic", "auth-secret", "gone"},
		{"auth-type", "basic", "auth-secret", "users", "satisfy", "any"},
		{"auth-type", "basic", "auth-secret", "users", "auth-url", "https://sso.test/"},
		{"auth-type", "basic", "auth-secret", "users", "ssl-passthrough", "true"},
		{"auth-url", "https://$host/check"},
		{"auth-url", "http://gone.auth.svc/check"},
		{"auth-url", "https://sso.test/", "auth-method", "POST"},
		{"proxy-ssl-verify", "on"},
		{"proxy-body-size", "big"},
		{"rewrite-target", "/$uri"},
	} {
		cases = append(cases, testCase{name: strings.Join(annotations, " "), manifests: ingress("a/i", "/", annotations...), want: want})
	}
	runCases(t, ingressBase(), cases)
}

// TestIngress_regexDoesNotShadowPrefix checks that a catch-all regex does not take the requests for a guarded prefix.
// Among regex routes, lbnode prefers the longest expression.
func TestIngress_regexDoesNotShadowPrefix(t *testing.T) {
	r := translate.Translate(config(), load(t, ingressBase()+ingress("a/all", "/(.*)", "use-regex", "true")+ingress("a/admin", "/admin/", "whitelist-source-range", "10.0.0.0/8")))
	for path, want := range map[string]string{"/admin": "admin", "/admin/x": "admin", "/administer": "all", "/ADMIN": "all", "/": "all"} {
		got, longest := "", 0
		for _, g := range r.Groups {
			for _, route := range g.Routes {
				if m := route.Match; m.PathType == "regex" && len(m.Path) > longest && regexp.MustCompile("^(?:"+m.Path+")$").MatchString(path) {
					got, longest = strings.Split(g.Name, ":")[2], len(m.Path)
				}
			}
		}
		if got != want {
			t.Errorf("%s goes to Ingress %q, want %q", path, got, want)
		}
	}
}
