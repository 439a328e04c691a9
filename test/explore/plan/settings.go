package plan

import (
	"slices"
	"strings"
	"time"
)

// A Variant is one form of an operation, or a setting. Its text may contain the placeholders of [Site.Fill], and those
// for credentials, which the test fills in.
type Variant struct {
	Name string
	// Args holds the flags of a setting, or the command lines of another variant, separated by semicolons.
	Args   string
	Fields string // the same setting as fields, or what the variant sets; see ParseFields
	// ObjectFlags is set if only `set frontend`, `set route` or `set pool` has the flags.
	ObjectFlags bool
	// Needs lists the fields of which the path must already have one.
	Needs string
	// Says is a part of the warning that the flags must get, or of the advice that status must give.
	Says string
	// Behavior is that of the backends which the variant starts or disturbs.
	Behavior Behavior
	Lasts    time.Duration
}

func find(variants []Variant, name string) (Variant, bool) {
	i := slices.IndexFunc(variants, func(v Variant) bool { return v.Name == name })
	if i < 0 {
		return Variant{}, len(variants) == 0 && name == ""
	}
	return variants[i], true
}

// Fill replaces the placeholders for the site's names in text.
func (s Site) Fill(text, path string) string {
	pairs := [...][2]string{{"%lane%", string(s.Lane)}, {"%name%", s.Name(path)}, {"%path%", path}, {"%office%", Office}, {"%lab%", Lab}, {"%public%", Public}}
	for _, pair := range pairs {
		text = strings.ReplaceAll(text, pair[0], pair[1])
	}
	return text
}

// The services that all sites share.
const (
	Issuer      = "https://10.1.0.1:8443" // of the company login and of JSON Web Tokens
	GateAddress = "10.1.0.2:8080"         // forward authentication, in the pool gate
	HookURL     = "http://10.1.0.3:8080"  // receives notifications
	// SpareAddress is in the pool spare, which gets mirrored requests and those that fall back.
	SpareAddress = "10.1.0.4:8080"
	// PlainHost has a route, but neither a site nor a certificate.
	PlainHost = "plain.test"
	// InnerHost admits only the nodes' addresses, and responds with its name.
	InnerHost = "inner.test"
	// ClaimsHost exists during a step of the operation "claims".
	ClaimsHost = "%id%.example"
)

const (
	aliceAccount = `{"name":"alice","password_hash":"%password%"}`
	bobAccount   = `{"name":"bob","password_hash":"%password%"}`
	anyLogin     = "auth.basic auth.keys auth.jwt auth.forward auth.login"
	// Each rule of the company login replaces the others.
	noRule = `auth.login.provider=company auth.login.groups=null auth.login.emails=null auth.login.domains=null auth.login.everyone=null `
	// Each rewrite of the path replaces the others.
	noRewrite = "rewrite.strip_prefix=null rewrite.replace_prefix=null rewrite.regex=null rewrite.replacement=null "
)

// Settings lists what the operation "set" can give a site or a path. A setting that neither [Site.Expect] nor a rule
// looks at must change nothing for clients.
var Settings = []Variant{
	{Name: "allow-office", Args: "--allow %office%", Fields: `access.allow=["%office%"]`},
	{Name: "allow-both", Args: "--allow %office%,%lab%", Fields: `access.allow=["%office%","%lab%"]`},
	{Name: "allow-partners", Args: "--allow %office% --allow @%lane%-partners", Fields: `access.allow=["%office%","@%lane%-partners"]`},
	{Name: "deny-public", Args: "--deny %public%", Fields: `access.deny=["%public%"]`},
	{Name: "deny-lab", Args: "--deny %lab%", Fields: `access.deny=["%lab%"]`},

	{Name: "users-alice", Args: "--users-file alice.users", Fields: "auth.basic.users=[" + aliceAccount + "]"},
	{Name: "users-both", Args: "--users-file both.users --realm staff", Fields: "auth.basic.realm=staff auth.basic.users=[" + aliceAccount + "," + bobAccount + "]"},
	{Name: "keys", Args: "--keys-file ci.keys --key-header X-Api-Key", Fields: `auth.keys.header=X-Api-Key auth.keys.keys=[{"name":"ci","hash":"%key%"}]`},
	{
		Name: "jwt",
		Args: "--jwks-url " + Issuer + "/keys --jwks-ca-file ca.pem --jwt-issuer " + Issuer + " --jwt-audience app --jwt-claim groups=staff" +
			" --jwt-claim-header X-Email=email --jwt-cookie token --jwt-query token",
		Fields: "auth.jwt.jwks_url=" + Issuer + "/keys auth.jwt.ca=%ca% auth.jwt.issuer=" + Issuer + ` auth.jwt.audience=["app"]` +
			" auth.jwt.claims.groups=staff auth.jwt.claim_headers.X-Email=email auth.jwt.cookie=token auth.jwt.query=token",
	},
	{Name: "jwt-lists", Args: "--jwt-unquoted-lists", Fields: "auth.jwt.unquoted_lists=true", Needs: "auth.jwt"},
	{Name: "jwt-user", Fields: "auth.jwt.user_claim=email auth.jwt.header=X-Token", Needs: "auth.jwt"},
	{
		Name:   "forward",
		Args:   "--auth-pool gate --auth-path /check --auth-copy-header X-Gate-User --auth-set-header X-Asked={url} --auth-timeout 8s",
		Fields: `auth.forward.pool=gate auth.forward.path=/check auth.forward.copy_headers=["X-Gate-User"] auth.forward.headers.X-Asked={url} auth.forward.timeout=8s`,
	},
	{Name: "forward-sign-in", Args: "--auth-sign-in-url https://gate.test/", Fields: "auth.forward.sign_in_url=https://gate.test/", Needs: "auth.forward"},
	{Name: "login-group", Args: `--login company --login-group staff --login-email "" --login-domain "" --login-everyone=false`, Fields: noRule + `auth.login.groups=["staff"]`},
	{
		Name: "login-split", Args: `--login company --login-group staff,EMEA --login-email "" --login-domain "" --login-everyone=false`,
		Fields: noRule + `auth.login.groups=["staff","EMEA"]`, Says: "was split",
	},
	{
		Name: "login-comma", Args: `--login company --login-group "others,EMEA" --login-group staff --login-email "" --login-domain "" --login-everyone=false`,
		Fields: noRule + `auth.login.groups=["others,EMEA","staff"]`,
	},
	{Name: "login-email", Args: `--login company --login-group "" --login-email alice@example.com --login-domain "" --login-everyone=false`, Fields: noRule + `auth.login.emails=["alice@example.com"]`},
	{Name: "login-domain", Args: `--login company --login-group "" --login-email "" --login-domain example.com --login-everyone=false`, Fields: noRule + `auth.login.domains=["example.com"]`},
	{Name: "login-everyone", Args: `--login company --login-group "" --login-email "" --login-domain "" --login-everyone`, Fields: noRule + "auth.login.everyone=true"},
	{Name: "auth-trusted", Args: "--auth-trusted-client %lab%", Fields: `auth.trusted_clients=["%lab%"]`, Needs: anyLogin},
	{Name: "auth-preflight", Args: "--auth-preflight", Fields: "auth.preflight=true", Needs: anyLogin},
	{Name: "auth-none", Args: "--auth-none", Fields: "auth.none=true"},
	{Name: "certificate-required", Args: "--client-ca-file ca.pem --client-certificate required", Fields: "client_auth.ca=%ca% client_auth.mode=required", ObjectFlags: true},
	{Name: "certificate-optional", Args: "--client-ca-file ca.pem --client-certificate optional", Fields: "client_auth.ca=%ca% client_auth.mode=optional", ObjectFlags: true},

	{
		Name:   "rate-client",
		Args:   "--rate-limit 30 --rate-burst 90 --rate-per client_ip --rate-scope node --rate-status 429",
		Fields: "rate_limit.requests_per_second=30 rate_limit.burst=90 rate_limit.per=client_ip rate_limit.scope=node rate_limit.status=429",
	},
	{
		Name:   "rate-cluster",
		Args:   "--rate-limit 30 --rate-burst 90 --rate-per client_ip --rate-scope cluster",
		Fields: "rate_limit.requests_per_second=30 rate_limit.burst=90 rate_limit.per=client_ip rate_limit.scope=cluster",
	},
	{Name: "rate-shared", Args: "--rate-limit 2000 --rate-burst 4000 --rate-per route", Fields: "rate_limit.requests_per_second=2000 rate_limit.burst=4000 rate_limit.per=route"},
	{Name: "body-small", Args: "--max-body 100KB", Fields: "max_body=100000"},
	{Name: "body-large", Args: "--max-body 10MB", Fields: "max_body=10000000"},
	{Name: "pages", Args: "--error-page 4xx=sorry.html --error-page 5xx=sorry.html", Fields: "error_pages.pages.4xx=%sorry% error_pages.pages.5xx=%sorry%"},
	{Name: "pages-replace", Args: "--replace-errors", Fields: "error_pages.backend_errors=true", Needs: "error_pages"},
	{Name: "hsts", Args: "--hsts 365d --https-redirect --https-port 443", Fields: "https.hsts.max_age=8760h https.redirect=true https.port=443"},
	{Name: "hsts-preload", Args: "--hsts-subdomains --hsts-preload", Fields: "https.hsts.include_subdomains=true https.hsts.preload=true", Needs: "https.hsts"},

	{
		Name:   "timeouts-backend",
		Args:   "--timeout-connect 3s --timeout-first-byte 9s --timeout-total 20m",
		Fields: "timeouts.connect=3s timeouts.first_byte=9s timeouts.total=20m",
	},
	{
		Name:   "timeouts-idle",
		Args:   "--timeout-idle 12s --timeout-upgraded-idle 12s --timeout-body 12s --timeout-write 12s",
		Fields: "timeouts.idle=12s timeouts.upgraded_idle=12s timeouts.body=12s timeouts.write=12s",
	},
	{Name: "retries", Args: "--retries 4", Fields: "retries=4", ObjectFlags: true},
	{Name: "request-set", Args: "--set-request-header X-Client={client_ip} --set-request-header X-Owner=%path%", Fields: "request_headers.set.X-Client={client_ip} request_headers.set.X-Owner=%path%"},
	{Name: "request-add", Args: "--add-request-header X-Host={host}", Fields: "request_headers.add.X-Host={host}"},
	{Name: "request-remove", Args: "--remove-request-header X-Private", Fields: `request_headers.remove=["X-Private"]`},
	{Name: "request-via", Args: "--omit-via=false", Fields: "omit_via=false"},
	{Name: "response-set", Args: "--set-response-header X-Owner=%path%", Fields: "response_headers.set.X-Owner=%path%"},
	{Name: "response-add", Args: "--add-response-header X-Frame-Options=DENY", Fields: "response_headers.add.X-Frame-Options=DENY"},
	{Name: "response-remove", Args: "--remove-response-header X-Powered-By", Fields: `response_headers.remove=["X-Powered-By"]`},
	{Name: "response-cache", Args: "--set-response-header Cache-Control=immutable", Fields: "response_headers.set.Cache-Control=immutable"},
	{Name: "compress", Args: "--compress text/html --compress-min-size 500", Fields: `compress.types=["text/html"] compress.min_size=500`},
	{
		Name: "cors",
		Args: "--cors-origin https://app.test --cors-method PUT --cors-header X-Visit --cors-expose X-Owner --cors-credentials --cors-max-age 1h",
		Fields: `cors.origins=["https://app.test"] cors.methods=["PUT"] cors.headers=["X-Visit"] cors.expose=["X-Owner"]` +
			" cors.credentials=true cors.max_age=1h",
	},

	{Name: "rewrite-strip", Args: `--strip-prefix %path% --replace-prefix "" --rewrite-regex "" --rewrite-to ""`, Fields: noRewrite + "rewrite.strip_prefix=%path%"},
	{Name: "rewrite-replace", Args: `--strip-prefix "" --replace-prefix /admin --rewrite-regex "" --rewrite-to ""`, Fields: noRewrite + "rewrite.replace_prefix=/admin"},
	{Name: "rewrite-regex", Args: `--strip-prefix "" --replace-prefix "" --rewrite-regex other --rewrite-to page`, Fields: noRewrite + "rewrite.regex=other rewrite.replacement=page"},
	{Name: "rewrite-admin", Args: `--strip-prefix "" --replace-prefix "" --rewrite-regex /v2 --rewrite-to /admin`, Fields: noRewrite + "rewrite.regex=/v2 rewrite.replacement=/admin"},
	{
		Name: "rewrite-links",
		Args: `--strip-prefix %path% --replace-prefix "" --rewrite-regex "" --rewrite-to "" ` + "--rewrite-location all --rewrite-cookie-path --rewrite-forwarded-prefix --rewrite-destination --rewrite-allow-encoded-slashes",
		Fields: noRewrite + "rewrite.strip_prefix=%path% rewrite.location=all rewrite.cookie_path=true rewrite.forwarded_prefix=true rewrite.destination=true" +
			" rewrite.allow_encoded_slashes=true",
	},
	{Name: "host-backend", Args: "--rewrite-host backend", Fields: "rewrite.host=backend"},
	{Name: "host-fixed", Args: "--rewrite-host app.%lane%.local", Fields: "rewrite.host=app.%lane%.local"},
	{Name: "mirror", Args: "--mirror spare --mirror-percent 30", Fields: "mirror.pool=spare mirror.percent=30", ObjectFlags: true},

	{Name: "files-fallback", Args: "--files-fallback index.html", Fields: "files.fallback=index.html", Needs: "files.root"},
	{Name: "files-index", Args: "--files-index other.html,index.html", Fields: "files.index=other.html,index.html", Needs: "files.root"},
	{Name: "files-extension", Args: "--files-extension html", Fields: "files.extension=html", Needs: "files.root"},
	{Name: "files-prefix", Args: "--files-prefix /", Fields: "files.prefix=/", Needs: "files.root"},

	{Name: "sticky-true", Fields: "sticky=true"},
	{Name: "sticky-cookie", Args: "--sticky-cookie LB", Fields: "sticky.cookie=LB"},
	{
		Name:   "sticky-path",
		Args:   "--sticky-cookie LB --sticky-path %path% --sticky-ttl 1h --sticky-same-site strict --sticky-secure=false",
		Fields: "sticky.cookie=LB sticky.path=%path% sticky.ttl=1h sticky.same_site=strict sticky.secure=false",
	},
	{Name: "balance-round-robin", Args: "--algorithm round_robin", Fields: "algorithm=round_robin"},
	{Name: "balance-random", Args: "--algorithm random", Fields: "algorithm=random"},
	{Name: "balance-latency", Args: "--algorithm least_latency", Fields: "algorithm=least_latency"},
	{Name: "balance-load", Args: "--algorithm least_load", Fields: "algorithm=least_load"},
	{Name: "balance-address", Args: "--algorithm ip_hash", Fields: "algorithm=ip_hash"},
	{
		Name: "balance-header", Args: "--algorithm consistent_hash --hash-source header --hash-name X-Visitor",
		Fields: "algorithm=consistent_hash hash.source=header hash.name=X-Visitor", ObjectFlags: true,
	},
	{Name: "protocol-h1", Args: "--protocol http1", Fields: "protocol=http1"},
	{Name: "protocol-h2c", Args: "--protocol h2c", Fields: "protocol=h2c"},
	{Name: "protocol-proxy", Args: "--proxy-protocol v2 --protocol http1", Fields: "proxy_protocol=v2 protocol=http1", ObjectFlags: true},
	{Name: "tls-any", Args: "--tls-skip-verify", Fields: "tls.skip_verify=true", Needs: "tls"},
	{Name: "tls-host", Args: "--tls-sni-from-host", Fields: "tls.sni_from_host=true", Needs: "tls"},
	{Name: "tls-client", Args: "--tls-client-certificate proxy", Fields: "tls.client_certificate=proxy", Needs: "tls"},

	{Name: "health-path", Args: "--health-path /healthz", Fields: "health.path=/healthz"},
	{
		Name:   "health-strict",
		Args:   "--health-path /healthz --health-statuses 200 --health-method GET --health-body ok --health-header X-Check=1 --health-authorization secret",
		Fields: `health.path=/healthz health.statuses="200" health.method=GET health.body=ok health.headers.X-Check="1" health.authorization=secret`,
	},
	{Name: "health-pace", Args: "--interval 1s --health-timeout 900ms --rise 1 --fall 4", Fields: "health.interval=1s health.timeout=900ms health.rise=1 health.fall=4"},
	{Name: "health-host", Args: "--health-host check.%lane%.local", Fields: "health.host=check.%lane%.local"},
	{Name: "health-site", Args: "--health-site https://check.%lane%.local", Fields: "health.site=https://check.%lane%.local"},
	{Name: "health-drain", Args: "--health-drain-statuses 410 --health-drain-header X-Drain", Fields: `health.drain_statuses="410" health.drain_header=X-Drain`},
	{Name: "health-port", Args: "--health-port 8443 --health-tls --tls-ca-file ca.pem", Fields: "health.port=8443 health.tls=true tls.ca=%ca%", Needs: "tls"},
	{Name: "health-plain", Args: "--health-skip-proxy-header", Fields: "health.skip_proxy_header=true", Needs: "proxy_protocol"},
	{Name: "empty-fail", Args: "--on-empty fail --initial up", Fields: "on_empty=fail initial=up", ObjectFlags: true},
	{Name: "empty-fallback", Args: "--fallback spare", Fields: "fallback=spare", ObjectFlags: true},
	{Name: "slow-start", Args: "--slow-start 5s", Fields: "slow_start=5s", ObjectFlags: true},
	{Name: "overload", Args: "--overload-protection on", Fields: "overload_protection=on"},
	{
		Name: "queue", Args: "--max-connections 16 --queue-size 200 --queue-timeout 8s --queue-fifo",
		Fields: "max_connections=16 queue.size=200 queue.timeout=8s queue.fifo=true", ObjectFlags: true,
	},
	{
		Name: "queue-plain", Args: "--max-connections 16 --queue-size 200 --queue-timeout 8s",
		Fields: "max_connections=16 queue.size=200 queue.timeout=8s", ObjectFlags: true,
	},
	{
		Name: "retry-on", Args: "--retry-on connect_failure,reset,timeout,500,503 --retry-budget-percent 50 --retry-budget-min 20",
		Fields: `retry.on=["connect_failure","reset","timeout","500","503"] retry.budget_percent=50 retry.budget_min=20`, ObjectFlags: true,
	},
	{Name: "retry-post", Args: "--retry-non-idempotent", Fields: "retry.non_idempotent=true", ObjectFlags: true},
	{
		Name: "outlier", Args: "--outlier-errors 4 --outlier-base-ejection 3s --outlier-max-ejection 6s --outlier-max-percent 50 --outlier-include-500",
		Fields:      "outlier.consecutive_errors=4 outlier.base_ejection=3s outlier.max_ejection=6s outlier.max_percent=50 outlier.include_500=true",
		ObjectFlags: true,
	},
	{Name: "keep-alive", Args: "--keep-alive-idle 1s --keep-alive-lifetime 3s", Fields: "keep_alive.idle_timeout=1s keep_alive.max_lifetime=3s", ObjectFlags: true},
	{Name: "buffer", Args: "--request-buffer 64 --answers strict", Fields: "request_buffer.size=64 answers=strict", ObjectFlags: true},
}

// targets lists what can serve a site or a path. The variants without fields have backends or inherit them.
var targets = []Variant{
	{Name: "backend"},
	{Name: "backends"},
	{Name: "tls", Args: "--tls-ca-file ca.pem --tls-server-name backend.test", Fields: "tls.ca=%ca% tls.server_name=backend.test"},
	{Name: "inherit"},
	{Name: "route"}, // like inherit, but with lbctl add route
	{Name: "files", Args: "--files /srv/%lane%/current", Fields: "files.root=/srv/%lane%/current"},
	{Name: "media", Args: "--files /srv/%lane%/media", Fields: "files.root=/srv/%lane%/media"},
	{
		Name: "respond", Args: "--respond 200 --respond-body fixed --respond-header X-Fixed=yes",
		Fields: "respond.status=200 respond.body=fixed respond.headers.X-Fixed=yes",
	},
}
