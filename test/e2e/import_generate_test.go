package e2e

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
)

// generator produces random configurations and requests in the format of [TestImport_guards]. Both draw on the same few
// paths, hosts and values, so that rules overlap and requests hit them.
//
// A configuration stays valid if any of its lines that begin with a tab are deleted.
type generator struct {
	*rand.Rand
	lines []string
	logs  bool // HAProxy logs requests, without which capture.req.uri is empty
}

var generatedHosts = []string{"a.test", "b.test", "www.a.test", "ba.test", "www.b.example"}

// grammar maps each <symbol> to its alternatives, separated by " | ". An alternative can be repeated to make it more likely.
var grammar = map[string]string{
	"segment": "a | a | b | b | ab | A | x.png | .git",
	"path":    "/ | /<segment> | /<segment>/ | /<segment>/<segment> | /<segment>/<segment> | /<segment>/<segment>/ | /<segment>/<segment>/<segment>",
	"prefix":  "/a | /a/ | /b | /b/ | /a/b | /a/b/ | /ab/ | /A/",
	"regex":   `\.png$ | ^/a/ | ^/(a|b)/b | /\.git | ^/[ab]+$ | b/$ | ^/a.*\.png$ | /b/|ab | ^/b(/|$)`,
	"host":    strings.Join(generatedHosts, " | "),
	"header":  "X-A | X-B",
	"value":   "v | v | w | V | vw | 0",
	"method":  "GET | POST | PUT | HEAD",
	"network": "127.0.0.1 | 127.0.0.2 | 127.0.0.2/31 | 127.0.0.0/30 | 10.0.0.0/8",
	"code":    "301 | 302 | 307 | 308",
	"sent":    "<header> | <header> | X-Forwarded-User | X-Forwarded-Prefix | X-Forwarded-Host | X-Real-IP",
	"result":  "X-R | X-S",

	"request":  "<r-method> <r-scheme><path><r-query> Host=<host> <r-a> <r-b> <r-cookie> <r-from> <r-user> <r-status>",
	"r-method": "GET | GET | GET | <method>",
	"r-scheme": " |  | https:",
	"r-query":  " |  |  | ?q=<value> | ?q=<value> | ?Q=v | ?f=/a/x.png&q=v | ?q=",
	"r-a":      " |  | X-A=<value> | X-A=<value> | X-A=w,v | X-A=",
	"r-b":      " |  | X-B=<value> | X-B=<value> | X-B=w,v | X-B=",
	"r-cookie": " |  | Cookie=k=<value> | Cookie=j=w;k=<value> | Cookie=k=w;j=v | Cookie=K=v",
	"r-from":   " |  | from=127.0.0.2 | from=127.0.0.3 | from=127.0.0.4",
	"r-user":   " | user=ann | user=ann | user=root",
	"r-status": " |  |  |  | X-Status=302 | X-Status=404",

	// HAProxy
	"h-i": " |  | -i",
	"h-test": "<h-path> | <h-path> | <h-path> | <h-host> | <h-header> | <h-header> | src <network> | src <network> <network> | " +
		"method <method> <method> | ssl_fc | <h-other>",
	"h-path": "path <h-i> <path> <path> | path_beg <h-i> <prefix> | path_beg <prefix> | path_beg <prefix> <prefix> | path_end <h-i> .png /b | " +
		"path_sub <h-i> <segment> | path_dir <h-i> <segment> | path_reg <h-i> <regex> | path -m beg <prefix> | path,lower -m beg /a/ | " +
		"path,url_dec -m end .png | var(txn.path) -m beg <prefix>",
	"h-host": "hdr(host) <h-i> <host> | req.hdr(host),lower <host> <host> | hdr_beg(host) -i www. | hdr_end(host) -i .a.test | hdr_end(host) a.test | " +
		`hdr_dom(host) <host> | hdr_dom(host) b | hdr_sub(host) a. | hdr_reg(host) ^(www\.)?a\.test$ | hdr(host),field(1,:) <host> | ssl_fc_sni <host>`,
	"h-header": "hdr(<header>) <h-i> <value> | req.fhdr(<header>) <h-i> <value> | hdr(<header>) -m found | hdr_beg(<header>) <h-i> v | " +
		"hdr_end(<header>) w | hdr_sub(<header>) <h-i> <value> | hdr_reg(<header>) ^v.?$ | hdr_cnt(<header>) eq 0 | hdr_cnt(<header>) gt 0 | " +
		"hdr(<header>) -f DIR/values",
	"h-other": "url_beg <prefix> | url <path> | url_end .png | url_sub <segment> | url_reg <regex> | pathq -m beg <prefix> | base <host><path> | " +
		"base_beg <host><prefix> | urlp(q) <h-i> <value> | url_param(q) -m found | cook(k) <h-i> <value> | cook(k) -m found | cook_beg(k) v | " +
		"cook_reg(k) v | dst_port TLS_PORT | capture.req.uri -m beg <prefix> | always_true | always_false",
	"h-acl":  "{ <h-test> } | { <h-test> } | { <h-test> } | { <h-test> } | one | two | METH_GET",
	"h-term": "<h-acl> | <h-acl> | <h-acl> | <h-acl> <h-acl> | <h-acl> !<h-acl> | !<h-acl> <h-acl> <h-acl>",
	"h-if":   "if <h-term> | if <h-term> | if <h-term> | if <h-term> || <h-term> | unless <h-term> or !<h-acl>",
	"h-if?":  " | <h-if>",
	"h-rule": "http-request <h-deny> <h-if> | http-request <h-deny> <h-if> | http-request allow <h-if> | http-request <h-redirect> <h-if> | " +
		"<h-redirect> <h-if> | http-request <h-change> <h-if?> | http-request <h-change> <h-if?> | http-request <h-rewrite> <h-if?> | " +
		"<h-response> | <h-response> | option forwardfor | tcp-request content <h-tcp> <h-if>",
	"h-front": "<h-rule> | <h-rule> | <h-rule> | <h-use> | <h-use> | <h-use> | <h-rare>",
	"h-rare": "tcp-request connection <h-tcp> if { src <network> } | stats uri /b/a | option forwardfor header X-Client | " +
		"http-request allow if { src <network> }\n\thttp-request deny <h-if?> | http-request deny unless <h-term>",
	"h-use": "use_backend <h-backend> <h-if> | use_backend <h-backend> <h-if> | use_backend <h-backend> if { <h-path> } | " +
		"use_backend <h-backend> if { src <network> } | use_backend <h-backend> if { <h-host> } | use_backend %[<h-map>]",
	"h-map":     "path,map_beg(DIR/prefixes) | req.hdr(host),lower,map(DIR/hosts,a) | req.hdr(host),map_str(DIR/hosts)",
	"h-backend": "a | b | b | c | c | closed",
	"h-tcp":     "accept | reject",
	"h-deny":    "deny | deny | deny | deny deny_status 404 | return status 403 | return status 200 content-type text/html string fixed hdr X-R <value>",
	"h-redirect": "redirect location /to | redirect location https://to.test/x code <code> | redirect prefix /to | redirect prefix https://to.test code <code> | " +
		"redirect prefix http://to.test drop-query | redirect scheme https code <code> | redirect scheme https drop-query",
	"h-change": "set-header <sent> <h-value> | set-header <sent> <h-value> | add-header <sent> <h-value> | del-header <sent> | set-header Host <host> | " +
		"set-header X-Forwarded-Proto https | del-header X-Forwarded-For | set-header X-Forwarded-For %[src] | " +
		"redirect location https://%[hdr(host)]/to%[capture.req.uri] | redirect location http://to.test%[path]",
	"h-value": "<value> | <value> | <value> | %[src] | %[req.hdr(host)] | p=%[path] | %[method]",
	"h-rewrite": `replace-path ^/a/(.*) /\1 | replace-path /a/(.*) /\1 | replace-path /b(/.*) /to\1 | replace-path ^/a(/|$)(.*) /\2 | set-path /to%[path] | ` +
		`set-path /b/ | set-path %[path,regsub(^/a/,/)] | set-path %[path,regsub(a,b)] | replace-uri ^/a/(.*) /\1 | replace-pathq ^/b/([^/]*) /\1 | set-uri /to`,
	"h-response": "http-response <h-result> | http-response <h-result> | http-response <h-result> <h-if> | http-after-response <h-result> | " +
		"http-response <h-result> if !{ ssl_fc }",
	"h-result": "set-header <result> <value> | add-header <result> <value> | add-header <result> %[src] | del-header <result>",

	// nginx
	"n-name":     `<host> | <host> | <host> <host> | *.a.test | .b.test | www.* | ~^b.?\.test$ | _`,
	"n-listen":   "listen HTTP; listen HTTPS; | listen HTTP; listen HTTPS; | listen HTTP; | listen HTTPS;",
	"n-location": "<prefix> | <prefix> | <prefix> | ^~ <prefix> | = <prefix> | ~ <regex> | ~* <regex>",
	"n-backend":  "BACKEND_A | BACKEND_B | pool",
	"n-uri":      " |  |  | / | / | /to/ | /to | $request_uri | /to$request_uri | $uri$is_args$args | /to$uri$is_args$args",
	"n-shared": "<n-access> | <n-access> | <n-header> | <n-header> | <n-header> | <n-result> | <n-result> | proxy_redirect off; | " +
		"auth_basic on; auth_basic_user_file DIR/users; | auth_basic off; | auth_basic_user_file DIR/admins;",
	"n-http":   "<n-header> | <n-header> | <n-result> | deny <network>;",
	"n-access": "allow <network>; | deny <network>; | allow <network>; deny all; | allow all; | deny <network>; allow <network>; deny all;",
	"n-header": `proxy_set_header <sent> <n-value>; | proxy_set_header <sent> <n-value>; | proxy_set_header <sent> ""; | proxy_set_header Host <n-host>; | ` +
		"proxy_set_header X-Forwarded-Proto <n-proto>; | proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;",
	"n-host":   "$host | $http_host | $host:$server_port | to.test | $proxy_host",
	"n-proto":  "$scheme | https",
	"n-value":  "<value> | <value> | $remote_addr | $host | $host/to | $uri | $request_uri | $scheme | $http_x_a | $var | $request_method | $server_name",
	"n-result": "add_header <result> <value>; | add_header <result> <value> always; | add_header <result> $remote_addr always; | proxy_hide_header <result>;",
	"n-server": "<n-shared> | <n-shared> | <n-shared> | <n-shared> | if (<n-test>) { <n-return> } | <n-redirect> | set $var <value>; | rewrite ^/ab/(.*)$ /b/$1;",
	"n-inside": "<n-shared> | <n-shared> | <n-shared> | if (<n-test>) { <n-then> } | if (<n-test>) { <n-then> } | <n-rewrite> | <n-rare>",
	"n-rare": "<n-return> | <n-redirect> | deny all; | set $var <value>; | break; | internal; | try_files $uri @app; | " +
		"limit_except <method> { <n-access> } | limit_except GET { deny all; } | satisfy any; | " +
		"satisfy any; auth_basic on; <n-access> | proxy_cookie_path / <prefix>; | client_max_body_size 2k;",
	"n-then": "<n-return> | <n-return> | proxy_pass http://BACKEND_B; | add_header <result> <value> always; | set $var w; | <n-redirect> | <n-rewrite>",
	"n-return": "return 403; | return 403; | return 404; | return 401; | return 444; | return 405; | return 200 fixed; | return <code> /to; | return <code> https://to.test$request_uri; | " +
		"return <code> https://$host/to$request_uri; | return <code> $scheme://to.test$uri; | return http://to.test;",
	"n-redirect": "rewrite ^/a/(.*)$ /to/$1 permanent; | rewrite ^/b/(.*)$ https://to.test/$1; | rewrite ^/ab /to redirect; | rewrite ^/b/(.*) /to/$1? redirect; | " +
		`rewrite \.png$ http://to.test$request_uri? permanent; | rewrite ^(.*)$ https://to.test$1 permanent; | rewrite ^/(.*)$ https://to.test/$1? permanent;`,
	"n-rewrite": "rewrite ^/a/(.*)$ /$1 break; | rewrite /b/(.*) /to/$1 break; | rewrite ^(.*)$ /to$1 break; | rewrite ^/b /to break; | " +
		"rewrite ^/a/(.*)$ /b/$1 last; | rewrite ^/b/(.*)$ /a/$1;",
	"n-test": "$uri <n-match> <regex> | $uri <n-equal> <path> | $request_uri <n-match> <regex> | $request_uri <n-equal> <path> | $host <n-equal> <host> | " +
		`$http_host <n-match> ^www\. | $request_method <n-equal> <method> | $request_method <n-match> ^(GET|HEAD)$ | $scheme <n-equal> http | $https | ` +
		`$server_port = TLS_PORT | $remote_addr <n-equal> 127.0.0.2 | <n-variable> | <n-variable> <n-equal> <value> | <n-variable> <n-equal> "" | <n-variable> <n-match> ^v`,
	"n-variable": "$http_x_a | $http_x_a | $http_x_b | $arg_q | $cookie_k",
	"n-match":    "~ | ~ | ~* | !~ | !~*",
	"n-equal":    "= | = | !=",
}

// expand replaces each <symbol> in text with a random alternative from the grammar.
func (g *generator) expand(text string) string {
	before, rest, found := strings.Cut(text, "<")
	if !found {
		return text
	}
	symbol, after, _ := strings.Cut(rest, ">")
	alternatives, ok := grammar[symbol]
	if !ok {
		panic("the grammar has no symbol " + symbol)
	}
	list := strings.Split(alternatives, " | ")
	return before + g.expand(list[g.IntN(len(list))]+after)
}

func (g *generator) add(text string) { g.lines = append(g.lines, g.expand(text)) }

// optional adds up to limit random lines for a grammar symbol, indented with a tab to mark them as safe to delete. It
// avoids repeating directives that nginx allows only once per block.
func (g *generator) optional(limit int, symbol string) {
	once := []string{"auth_basic ", "auth_basic_user_file ", "proxy_redirect ", "proxy_set_header Host ", "internal;", "try_files ", "limit_except ", "satisfy ", "client_max_body_size "}
	block := ""
	for range g.IntN(limit + 1) {
		line := g.expand("\t" + symbol)
		if !slices.ContainsFunc(once, func(s string) bool { return strings.Contains(line, s) && strings.Contains(block, s) }) {
			g.lines, block = append(g.lines, line), block+line
		}
	}
}

func (g *generator) haproxy() {
	acls := "acl one <h-test>\nacl two <h-test>\nacl two <h-test>"
	g.add("bind HTTPS\ntcp-request inspect-delay 5s\nhttp-request set-var(txn.path) path\n" + acls)
	if g.logs {
		g.add("\toption httplog")
	}
	g.optional(8, "<h-front>")
	g.add("backend c\nserver c BACKEND_B\n" + acls)
	g.optional(3, "<h-rule>")
}

func (g *generator) nginx() {
	g.add("upstream pool { server BACKEND_B; }\nauth_basic_user_file DIR/users;")
	g.optional(2, "<n-http>")
	standard := g.IntN(4)
	for i := range 1 + g.IntN(3) {
		switch g.add("server {"); {
		case i == standard:
			g.add("listen HTTP default_server; listen TLS_DEFAULT;")
		case i == 0:
			g.add("listen HTTP; listen HTTPS;")
		default:
			g.add("<n-listen>")
		}
		g.add("server_name <n-name>;")
		g.optional(2, "<n-server>")
		g.add("location @app { proxy_pass http://BACKEND_B; }")
		if g.IntN(5) > 0 {
			g.location("/")
		}
		seen := map[string]bool{}
		for range g.IntN(5) {
			match := g.expand("<n-location>")
			if key := strings.TrimPrefix(match, "^~ "); !seen[key] {
				seen[key] = true
				g.location(match)
			}
		}
		g.add("}")
	}
	g.add(`server { listen HTTP; server_name unused.test; set $var ""; return 403; }`) // nginx requires $var to be set somewhere in the configuration
}

// location adds a location block, and sometimes a nested one.
func (g *generator) location(match string) {
	g.add(fmt.Sprintf("location %s {", match))
	g.optional(3, "<n-inside>")
	if match[0] == '~' {
		g.add("proxy_pass http://<n-backend>;")
	} else {
		g.add("proxy_pass http://<n-backend><n-uri>;")
	}
	if prefix := strings.TrimPrefix(match, "^~ "); prefix[0] == '/' && len(prefix) < 5 && g.IntN(4) == 0 {
		g.location([]string{g.expand("~ <regex>"), prefix + "A/"}[g.IntN(2)])
	}
	g.add("}")
}

// respell returns a request that means the same to most backends, but that proxies may match differently.
func (g *generator) respell(request string) string {
	pairs := [][2]string{
		{"/a", "/%61"},
		{"/b", "/%62"},
		{"/a/", "/a//"},
		{"/b", "/./b"},
		{"/a/", "/a;x=1/"},
		{"/a", "/b/../a"},
		{" Host=a.test", " Host=A.test"},
		{".test ", ".test:8080 "},
		{".test ", ".test. "},
		{" X-A=", " X-A=other X-A="},
		{"?q=", "?q=other&q="},
		{"q=v", "q=%76"},
	}
	p := pairs[g.IntN(len(pairs))]
	return strings.Replace(request, p[0], p[1], 1)
}
