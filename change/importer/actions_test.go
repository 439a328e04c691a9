package importer

import (
	"bytes"
	"strings"
	"testing"
)

// Each action in an HAProxy or nginx configuration is either translated or mentioned in the import report.
func TestRead_actions(t *testing.T) {
	t.Parallel()
	const (
		listen = "listen l\n mode http\n bind :80\n server s 10.0.0.1:80\n"
		site   = "server { location / { proxy_pass http://app; "
	)
	for _, tt := range []struct {
		name, text string
		want, not  string // substrings that the plan's JSON must and must not contain
		left       string // a substring of the report; empty if everything is imported
	}{
		{name: "compression", text: listen + " compression algo gzip\n compression type text/css\n", want: `"compress":{"types":["text/css"]}`},
		{name: "compression of all", text: listen + " compression algo gzip\n", want: `"types":["text/*",`},
		{name: "compression without algo", text: listen + " compression type text/css\n", not: "compress"},
		{name: "gzip", text: site + "} gzip on; gzip_types text/css; gzip_min_length 256; }", want: `"compress":{"types":["text/html","text/css"],"min_size":256}`},
		{name: "gzip from 10k", text: site + "gzip on; gzip_min_length 10k; } }", want: `"min_size":10240`},
		{name: "gzip of all", text: site + "gzip on; gzip_types *; } }", want: `"types":["text/*",`},
		{name: "gzip with a typo", text: site + "gzip on; gzip_types text/css, json text/xml; } }", want: `"types":["text/html","text/xml"]`},
		{name: "gzip off", text: site + "gzip off; } gzip on; }", not: "compress"},
		{name: "mirror", text: site + "mirror /m; } location = /m { internal; proxy_pass http://next$request_uri; } }", want: `"address":"next:80"`},
		{name: "mirror to another path", text: site + "mirror /m; } location = /m { internal; proxy_pass http://next/log; } }", not: "mirror", left: "mirror to only one pool"},
		{name: "host with port", text: site + "proxy_set_header Host $host:$server_port; } }", not: `"host":`},
		{name: "host of the backend", text: site + "proxy_set_header Host $proxy_host; } }", want: `"rewrite":{"host":"backend"`},
		{name: "expires", text: site + "expires 1h; } }", left: "Cache-Control"},
		{name: "method", text: site + "proxy_method POST; } }", left: "the client's method"},
		{name: "limit_except", text: site + "limit_except GET { allow 10.0.0.0/8; deny all; } } }", want: `"access":{"allow":["10.0.0.0/8"]}`},
		{name: "internal", text: site + "} location /x { proxy_pass http://hidden; internal; } }", not: "hidden"},
		{name: "internal, by try_files", text: "server { location / { try_files $uri @a; } location @a { internal; proxy_pass http://app; } }", want: `"backend_pool":"app"`, left: "cannot try files"},
		{name: "internal in an outer location", text: site + "} location /x { internal; location /x/y { proxy_pass http://hidden; } } }", not: "hidden"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			plan, err := read(tt.text, nil)
			if err != nil {
				t.Fatal(err)
			}
			got, err := plan.Document()
			if err != nil || !strings.Contains(string(got), tt.want) || tt.not != "" && strings.Contains(string(got), tt.not) {
				t.Errorf("plan = %s, %v, want %q and not %q", got, err, tt.want, tt.not)
			}
			var report strings.Builder
			plan.Report(&report)
			if plan.isComplete() != (tt.left == "") || !strings.Contains(report.String(), tt.left) {
				t.Errorf("report = %s\nwant left out: %q", report.String(), tt.left)
			}
		})
	}
}

// Directives with subtle semantics are translated exactly or reported. Unlike TestImport_differential in test/e2e, this
// test does not need the original proxies.
func TestRead_translatedOrReported(t *testing.T) {
	t.Parallel()
	const (
		site     = "server { location / { proxy_pass http://app; "
		zones    = "limit_req_zone $remote_addr zone=a:1m rate=1r/s; limit_req_zone $host zone=b:1m rate=9r/s; "
		cors     = " http-after-response set-header X-Cors *\n http-response set-header X-Only 1\n"
		relocate = "\nbackend c\n server c c:80\n" + ` http-request replace-path /app/(.*) /\1` + "\n" + ` http-response replace-header Location ^/(.*) /app/\1`
		users    = "\nuserlist u\n group g users bo\n user ann password $2y$04$AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA\n user bo insecure-password secret\n user cy password $6$Salt$secret"
		captured = " http-request deny unless { capture.req.uri -m beg /a/ }\n"
		early    = " tcp-request content reject unless { capture.req.uri -m beg /a/ }\n"
		redirect = " http-request redirect location https://b.test%[capture.req.uri]\n"
		table    = " stick-table type ip size 1m store http_req_rate(1s)\n"
	)
	for _, tt := range []struct {
		name, text string
		want, not  string // substrings that the plan's JSON and the report must and must not contain
	}{
		{name: "default proxy_redirect", text: site + "} }", want: `"location":"backend"`, not: "Location header"},
		{name: "proxy_redirect off", text: site + "proxy_redirect off; } }", not: `"location"`},
		{name: "proxy_redirect with a new prefix", text: "server { location /a/ { proxy_pass http://app/b/; } }", want: "does not rewrite the Location header", not: `"location"`},
		{name: "proxy_redirect of an outer location", text: site + "location /a/ { proxy_pass http://b; } } }", want: "does not rewrite the Location header"},
		{name: "proxy_redirect default of an outer location", text: site + "proxy_redirect default; location /a/ { proxy_pass http://b; } } }", want: "does not rewrite the Location header"},
		{name: "own proxy_redirect in a nested location", text: site + "location /a/ { proxy_pass http://b; proxy_redirect default; } } }", not: "Location header"},
		{name: "same target in a nested location", text: site + "location /a/ { proxy_pass http://app; } } }", not: "Location header"},
		{name: "HAProxy: capture without a log", text: haproxyHead + captured, want: "leave capture.req.uri empty"},
		{name: "HAProxy: capture with httplog", text: haproxyHead + " option httplog\n" + captured, not: "leave capture.req.uri empty"},
		{name: "HAProxy: capture with the request line", text: haproxyHead + " log-format %{+Q}r\n" + captured, not: "leave capture.req.uri empty"},
		{name: "HAProxy: capture with a later format", text: haproxyHead + " option httplog\n log-format %rt\n" + captured, want: "leave capture.req.uri empty"},
		{name: "HAProxy: capture in a backend", text: haproxyHead + " use_backend c\nbackend c\n option httplog\n server c c:80\n" + captured, want: "leave capture.req.uri empty"},
		{name: "HAProxy: capture behind httplog", text: haproxyHead + " option httplog\n use_backend c\nbackend c\n server c c:80\n" + captured, not: "leave capture.req.uri empty"},
		{name: "HAProxy: capture in a TCP rule", text: haproxyHead + " option httplog\n" + early, want: "leave capture.req.uri empty"},
		{name: "HAProxy: capture in a backend's TCP rule", text: haproxyHead + " option httplog\n use_backend c\nbackend c\n server c c:80\n" + early, not: "leave capture.req.uri empty"},
		{name: "HAProxy: capture after a TCP rule", text: haproxyHead + " option httplog\n tcp-request content reject if { path /b }\n" + captured, not: "leave capture.req.uri empty"},
		{
			name: "HAProxy: capture in a TCP rule's variable",
			text: haproxyHead + " option httplog\n tcp-request content set-var(txn.u) capture.req.uri\n http-request deny unless { var(txn.u) -m beg /a/ }\n",
			want: "routes cannot test var(txn.u)",
		},
		{name: "HAProxy: redirect to a capture without a log", text: haproxyHead + redirect, want: "leave capture.req.uri empty"},
		{name: "HAProxy: redirect to a capture with httplog", text: haproxyHead + " option httplog\n" + redirect, want: `"redirect"`, not: "leave capture.req.uri empty"},
		{name: "cookie path", text: "server { location /a/ { proxy_pass http://app/; proxy_cookie_path / /a/; } }", want: `"cookie_path":true`},
		{name: "other cookie path", text: site + "proxy_cookie_path / /a/; } }", want: "proxy_cookie_path is imported only if", not: `"cookie_path"`},
		{name: "host as SNI", text: "server { location / { proxy_pass https://app; proxy_set_header Host $host; proxy_ssl_name $host; } }", want: `"sni_from_host":true`},
		{name: "SNI that differs from Host", text: "server { location / { proxy_pass https://app; proxy_ssl_name $host; } }", want: "--tls-server-name", not: "sni_from_host"},
		{name: "satisfy any", text: site + "satisfy any; auth_basic x; auth_basic_user_file missing; allow 10.0.0.0/8; deny all; } }", want: "cannot read missing", not: "trusted_clients"},
		{name: "return with a variable", text: "server { return 200 $host; }", want: "cannot use variables", not: `"respond"`},
		{name: "second port", text: "server { return 200 a; } server { listen 127.0.0.1:81; return 200 b; }", want: `{"id":"http-81","address":"127.0.0.1","port":81,"protocol":"http"}`},
		{name: "body limit", text: site + "client_max_body_size 10M; } }", want: `"max_body":10485760`},
		{name: "no body limit", text: site + "client_max_body_size 0; } }", not: `"max_body"`},
		{name: "proxy_redirect off", text: site + "proxy_redirect off; } }", not: "Location"},
		{name: "default body limit", text: site + "} }", want: `"max_body":1048576`},
		{name: "no body limit", text: site + "client_max_body_size 0; } }", not: "request bodies"},
		{name: "fixed X-Forwarded-Proto", text: site + "proxy_set_header X-Forwarded-Proto https; } }", want: `"set":{"X-Forwarded-Proto":"https"}`},
		{name: "X-Forwarded-Host with a path", text: site + "proxy_set_header X-Forwarded-Host $http_host/docs; } }", want: `"set":{"X-Forwarded-Host":"{host}/docs"}`},
		{name: "X-Forwarded-Prefix", text: site + "proxy_set_header X-Forwarded-Prefix /a; } }", want: `"set":{"X-Forwarded-Prefix":"/a"}`},
		{name: "usual X-Forwarded headers", text: site + "proxy_set_header X-Forwarded-Proto $scheme; proxy_set_header X-Real-IP $remote_addr; } }", not: "request_headers"},
		{name: "Host $host", text: site + "proxy_set_header Host $host; } }", want: "with its case and any port"},
		{name: "missing proxy_params", text: site + "include proxy_params; } }", want: "cannot read proxy_params", not: `"host":`},
		{name: "two add_header", text: site + "add_header Vary a; add_header Vary b; } }", want: `"add":{"Vary":"a, b"}`},
		{name: "two cookies", text: site + "add_header Set-Cookie a=1; add_header Set-Cookie b=1; } }", want: "only one Set-Cookie"},
		{name: "replaced response header", text: site + "add_header Vary a; proxy_hide_header Vary; } }", want: `"add":{"Vary":"a"},"remove":["Vary"]`},
		{name: "add_header on a redirect", text: "server { add_header Vary a; return 301 https://b.test; }", want: `"add":{"Vary":"a"}`},
		{name: "two limit_req", text: zones + site + "limit_req zone=a; limit_req zone=b; } }", want: "only one rate limit"},
		{name: "no slash redirect for internal", text: site + "} location /a/ { internal; proxy_pass http://b; } }", not: `"redirect"`},
		{name: "rewrite, then $request_uri", text: "server { location / { rewrite ^/a /b break; proxy_pass http://app$request_uri; } }", not: "replacement"},
		{name: "slash redirect of an exact location", text: "server { location /a/ { internal; proxy_pass http://a; } location = /a/ { proxy_pass http://b; } }", want: `"redirect"`},
		{name: "HAProxy: forwardfor in the backend", text: haproxyHead + " option forwardfor header X-A\n use_backend c\nbackend c\n option forwardfor\n server c c:80", not: "X-A"},
		{name: "rewrite with last", text: site + "rewrite ^/a/(.*) /b/$1 last; } location /b/ { proxy_pass http://b; } }", want: "requests are routed only once"},
		{name: "HAProxy: X-Forwarded-Host", text: haproxyHead + " http-request set-header X-Forwarded-Host a.test", want: `"set":{"X-Forwarded-Host":"a.test"}`},
		{name: "HAProxy: X-Forwarded-Port", text: haproxyHead + " http-request set-header X-Forwarded-Port 443", want: `"set":{"X-Forwarded-Port":"443"}`},
		{name: "HAProxy: forwardfor after del-header", text: haproxyHead + " option forwardfor\n http-request del-header X-Forwarded-For", not: "request_headers"},
		{name: "HAProxy: allow, then deny", text: haproxyHead + " http-request allow if { src 10.0.0.0/8 }\n http-request deny", want: `"access":{"allow":["10.0.0.0/8"]}`},
		{name: "HAProxy: accept, then reject", text: haproxyHead + " tcp-request connection accept if { src 10.0.0.1 }\n tcp-request connection reject", want: `"access":{"allow":["10.0.0.1"]}`},
		{name: "HAProxy: conditional track-sc0", text: haproxyHead + table + " http-request track-sc0 src if { path /login }\n http-request deny if { sc_http_req_rate(0) gt 5 }", want: `"path":"/login"`},
		{name: "HAProxy: a test of the response", text: haproxyHead + " http-response set-header A 1 if { hdr(B) 1 }", want: "cannot test the response", not: "response_headers"},
		{name: "proxy_redirect for relative URLs", text: "server { location /a/ { proxy_pass http://app/; proxy_redirect / /a/; } }", want: `"strip_prefix":"/a","host":"backend","location":"all"`},
		{name: "inherited proxy_redirect", text: site + "location /a/ { proxy_pass http://app/b$request_uri; } } }", want: "does not rewrite the Location header"},
		{name: "add_header without always", text: site + "add_header Vary a; } }", want: "including lbnode's own errors"},
		{name: "HAProxy: after-response on return", text: haproxyHead + cors + " http-request return status 204", want: `"response_headers":{"set":{"X-Cors":"*"}}`, not: "X-Only"},
		{name: "HAProxy: after-response on a redirect", text: haproxyHead + cors + " use_backend c\nbackend c\n redirect location /x", want: `"response_headers":{"set":{"X-Cors":"*"}}`, not: "X-Only"},
		{name: "HAProxy: after-response comes last", text: haproxyHead + cors + " http-response set-header X-Cors no", want: `"X-Cors":"*"`},
		{name: "HAProxy: Content-Length", text: haproxyHead + " http-request deny deny_status 413 if { req.hdr_val(content-length) gt 2048 }", want: `"max_body":2048`, not: "@lock-"},
		{name: "HAProxy: body size", text: haproxyHead + " http-request deny if { req.body_size ge 100 } { path /up } || { path /x }", want: `"max_body":99`, not: "@lock-"},
		{name: "HAProxy: any body", text: haproxyHead + " http-request deny if { req.body_size gt 0 }", want: "@lock-"},
		{name: "HAProxy: a small body", text: haproxyHead + " http-request deny unless { req.body_size gt 9 }", want: "@lock-", not: "max_body"},
		{name: "HAProxy: deny_status", text: haproxyHead + " http-request deny deny_status 410 if { path /gone }", want: `"respond":{"status":410`, not: `"access"`},
		{name: "HAProxy: monitor-uri", text: haproxyHead + " monitor-uri /up\n http-request deny", want: `"respond":{"status":200`},
		{name: "HAProxy: monitor fail", text: haproxyHead + " monitor-uri /up\n monitor fail if { nbsrv(a) lt 1 }", want: "Not imported"},
		{name: "HAProxy: Location", text: haproxyHead + " use_backend c if { path_beg /app/ }" + relocate, want: `"rewrite":{"strip_prefix":"/app","location":"all"}`},
		{name: "HAProxy: Location on other paths", text: haproxyHead + " use_backend c" + relocate, want: "remove it from every request", not: `"location"`},
		{name: "HAProxy: a bcrypt hash", text: haproxyHead + " http-request auth realm R unless { http_auth(u) }" + users, want: `"realm":"R","users":[{"name":"ann","password_hash":"$2y$04$AAAA`, not: "is not set"},
		{name: "HAProxy: a SHA-512 hash", text: haproxyHead + " http-request auth unless { http_auth(u) }" + users, want: "the user cy has no bcrypt hash", not: "secret"},
		{name: "HAProxy: a group", text: haproxyHead + " http-request auth unless { http_auth_group(u) g }" + users, want: `"users":[{"name":"bo","password_hash":"{SHA}`, not: `"ann"`},
		{name: "HAProxy: a login that depends on a pool", text: haproxyHead + " http-request auth unless { http_auth(u) } || { nbsrv(a) lt 1 }" + users, want: "@lock-"},
		{name: "HAProxy: two user lists", text: haproxyHead + " http-request auth unless { http_auth(u) } { http_auth(v) }" + users, want: "@lock-"},
		{name: "HAProxy: repeated -i", text: haproxyHead + " http-request deny if { hdr(host) -i a.test -i b.test }", want: `"hosts":["a.test","b.test"]`, not: "@lock-"},
		{name: "HAProxy: repeated -i for endings", text: haproxyHead + " http-request deny if { hdr_end(host) -i .a.test -i .b.test }", want: `"*.b.test"`, not: "@lock-"},
		{name: "HAProxy: a server without a port", text: haproxyHead + " bind :81\n use_backend c\nbackend c\n server c 10.0.0.2 check port 8080", want: `"10.0.0.2:81"`, not: "Not imported"},
		{name: "HAProxy: a server without a port in two frontends", text: "frontend g\n mode http\n bind :81\n default_backend c\n" + haproxyHead + " use_backend c\nbackend c\n server c 10.0.0.2", want: `"10.0.0.2:80"`},
		{name: "HAProxy: a port that only redirects", text: haproxyHead + " bind :443 ssl\n redirect scheme https unless { ssl_fc }\n use_backend c\nbackend c\n server c 10.0.0.2", want: `"10.0.0.2:443"`, not: "c-443"},
		{name: "HAProxy: the port in a header", text: haproxyHead + " http-request set-header X-P %[dst_port]{port}", want: `"X-P":"80{{port}"`},
		{name: "HAProxy: the usual X-Forwarded-Proto", text: haproxyHead + " http-request set-header X-Forwarded-Proto %[ssl_fc,iif(https,http)]", not: "X-Forwarded-Proto"},
		{name: "the scheme in a header", text: site + "proxy_set_header X-Scheme $scheme; } }", want: "or if you add HTTPS"},
		{name: "HAProxy: a CA without a name", text: "listen l\n bind :80\n server s 10.0.0.1:443 ssl ca-file @system-ca", want: "lbctl set pool l --tls-server-name NAME"},
		{name: "HAProxy: a CA without a name in a stream", text: "listen l\n mode tcp\n bind :81\n server s 10.0.0.1:443 ssl ca-file @system-ca", want: "verifies only the issuer"},
		{name: "HAProxy: verifyhost", text: "listen l\n bind :80\n server s 10.0.0.1:443 ssl ca-file @system-ca verifyhost a.test", want: `"server_name":"a.test"`, not: "issuer"},
		{name: "HAProxy: verify none", text: "listen l\n bind :80\n server s 10.0.0.1:443 ssl verify none", not: "issuer"},
		{name: "HAProxy: the Host of a check over TLS", text: "listen l\n bind :80\n option httpchk\n http-check send hdr Host b.test\n server s 10.0.0.1:443 check ssl verifyhost a.test", want: "--health-host NAME"},
		{name: "HAProxy: a hash of the host", text: "listen l\n bind :80\n balance hdr(Host)\n server s 10.0.0.1:80", not: "round_robin"},
		{name: "HAProxy: a hash of a changed header", text: "listen l\n bind :80\n balance hdr(k)\n http-request set-header k %[src]\n server s 10.0.0.1:80", want: "balance hdr(k)", not: "round_robin"},
		{name: "HAProxy: an obsolete directive", text: haproxyHead + " reqidel ^X-Role:.*admin", want: "@lock-"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			plan, err := read(tt.text, nil)
			if err != nil {
				t.Fatal(err)
			}
			document, err := plan.Document()
			if err != nil {
				t.Fatal(err)
			}
			got := bytes.NewBuffer(document)
			plan.Report(got)
			if !strings.Contains(got.String(), tt.want) || tt.not != "" && strings.Contains(got.String(), tt.not) {
				t.Errorf("got %s\nwant %q and not %q", got, tt.want, tt.not)
			}
		})
	}
}
