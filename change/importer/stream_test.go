package importer

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
)

const (
	tcpHead  = "backend a\n server a1 10.0.0.1:443\nbackend b\n server b1 10.0.0.2:443\nfrontend f\n mode tcp\n bind :8443\n"
	tcpCheck = "listen db\n bind :5432\n server s 10.0.0.1:5432 check"
	ownHTTPS = "backend loop\n server l abns@web send-proxy-v2\nfrontend web\n mode http\n bind abns@web ssl crt a.pem accept-proxy\n default_backend app\nbackend app\n mode http\n server s 10.0.0.9:80\n"
)

func TestRead_streams(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct {
		name, text string
		want       []string // substrings of the plan's JSON; a leading ! means that the text must be absent
		remark     string   // a substring of the report; empty if everything is imported
	}{
		{
			"the default mode", "listen db\n bind 10.0.0.5:5432\n maxconn 90\n retries 1\n timeout connect 4s\n timeout client 30m\n timeout server 1h\n balance leastconn\n server s 10.0.0.1:5432 weight 3 maxconn 20 send-proxy-v2",
			[]string{`{"id":"db","address":"10.0.0.5","port":5432,"backend_pool":"db","retries":1,"max_connections":90,"timeouts":{"connect":"4s","idle":"30m0s"}}`, `"least_connections"`, `"proxy_protocol":"v2"`, `!"routes"`},
			"",
		},
		{"stats in the defaults", "defaults\n mode tcp\n stats enable\n" + tcpCheck, []string{`"streams"`}, ""},
		{"IPv4 and IPv6", "listen s\n bind :25,:::25\n server s 10.0.0.1:25", []string{`"port":25`, `!"s-`}, ""},
		{"a long range without server ports", "listen s\n bind :30000-31500\n server s 10.0.0.1", []string{`"port":30000,"last_port":31023,"same_port":true`, `"port":31024,"last_port":31500`}, ""},
		{"a port offset", "listen s\n bind :25\n server s 10.0.0.1:+1000", []string{`!"backends"`}, "not a valid HOST:PORT"},
		{"a port in use", tcpCheck + "\nlisten two\n bind :5432\n server s 10.0.0.2:1", []string{`!"two"`}, "already listens"},
		{"dst_port", tcpHead + " bind :9000-9001\n use_backend a if { dst_port 9001 }", []string{`"port":9001,"backend_pool":"a"`, `!9000`, `!8443`}, ""},
		{"an HTTP backend", "frontend f\n mode tcp\n bind :81\n default_backend w\nbackend w\n mode http\n server s 10.0.0.1:80", []string{`"routes"`, `!"streams"`}, ""},
		{"an HTTP backend among others", tcpHead + " use_backend a if { req.ssl_sni a.test }\n default_backend w\nbackend w\n mode http\n server s 10.0.0.1:80", []string{`"backend_pool":"w","access":{"deny":["@lock-`}, "HTTP mode"},
		{"a map", tcpHead + " use_backend %[req.ssl_sni,lower,map(names,b)]", []string{`"sni":["x.test","y.test"],"backend_pool":"a"`, `8443,"backend_pool":"b"`}, ""},
		{"use-server", "listen l\n bind :8443\n use-server x if { req_ssl_sni -i x.test }\n server x 10.0.0.1:443 weight 0", []string{`"sni":["x.test"],"backend_pool":"l-x"`, `!"weight"`}, ""},
		{"TLS termination", tcpHead[:len(tcpHead)-1] + " ssl crt a.pem alpn h2,http/1.1\n use_backend a if { ssl_fc_alpn h2 }\n default_backend b", []string{`"f-alpn-01","port":8443,"alpn":["h2"],"terminate_tls":true,"backend_pool":"a"`, `"alpn":["http/1.1"],"terminate_tls":true,"backend_pool":"b"`}, ""},
		{"a limit per client", tcpHead + " tcp-request connection track-sc0 src\n tcp-request connection reject if { sc0_conn_cur gt 5 }\n default_backend a", []string{`"max_connections_per_client":5`}, ""},
		{"expect-proxy", tcpHead + " tcp-request connection expect-proxy layer4 if { src 10.1.0.0/16 }\n default_backend a", []string{`"proxy_protocol":["10.1.0.0/16"]`}, ""},
		{"a pool per client", tcpHead + " use_backend a if { src 10.1.0.0/16 }\n default_backend b", []string{`"backend_pool":"b","access":{"deny":["10.1.0.0/16","::/0"]}`}, "by the client's address"},
		{"one backup at a time", tcpCheck + "\n server t 10.0.0.2:1 check backup\n server u 10.0.0.3:1 check backup", []string{`"fallback":"db-u-backup"`, `"address":"10.0.0.3:1","pool":"db-u-backup"}`}, ""},
		{"backups by default", "listen l\n bind :1\n default-server backup\n server s 10.0.0.1:1 no-backup\n server t 10.0.0.2:1\n server u 10.0.0.3:1", []string{`"10.0.0.1:1","pool":"l"}`, `"10.0.0.2:1","pool":"l","backup":true`, `"10.0.0.3:1","pool":"l-u-backup"}`}, ""},
		{"negated defaults", "listen l\n bind :1\n default-server check check-ssl send-proxy-v2\n server s 10.0.0.1:1 no-check-ssl no-send-proxy-v2", []string{`"health":{"type":"tcp"}`, `!"proxy_protocol"`}, ""},
		{"stick on dst", tcpCheck + "\n stick-table type ip size 1\n stick on dst\n server t 10.0.0.2:1 check\n server u 10.0.0.3:1 check", []string{`"10.0.0.1:5432","pool":"db"}`, `"10.0.0.2:1","pool":"db","backup":true`, `"fallback":"db-u-backup"`}, ""},
		{"balance first", tcpCheck + " backup\n balance first\n server t 10.0.0.2:1 check\n server u 10.0.0.3:1 check", []string{`"10.0.0.2:1","pool":"db"}`, `"10.0.0.3:1","pool":"db","backup":true`, `"10.0.0.1:5432","pool":"db-s-backup"}`}, ""},
		{"balance first with limits", tcpCheck + " maxconn 5\n balance first\n server t 10.0.0.2:1 check", []string{`!"backup"`}, "round robin"},
		{"a disabled section", tcpCheck + "\nlisten off\n bind :1\n disabled\n server s 10.0.0.1:1", []string{`"port":5432`, `!"off`}, "is disabled"},
		{"disabled by default", "defaults\n disabled\n" + tcpCheck + "\n enabled", []string{`"port":5432`, `!@lock-`}, ""},

		{"a rule that rejects after a delay", tcpHead + " tcp-request content accept if { src 10.0.0.7 }\n tcp-request content reject if WAIT_END\n default_backend a", []string{`"allow":["10.0.0.7"]`}, ""},
		{"a part of a name", tcpHead + " use_backend a if { req.ssl_sni -m sub a.test }\n default_backend b", []string{`"sni":["*.a.test","a.test"]`, `!@lock-`}, ""},
		{"a deny list for both IP versions", tcpHead + " bind :::8443 v6only\n tcp-request connection reject if { src 10.0.0.7 }\n default_backend a", []string{`"deny":["10.0.0.7"]`}, ""},
		{"stricter options for IPv4", "listen l\n bind :::1\n bind :1 ssl crt a.pem ca-file ca.pem verify required\n server s 10.0.0.1:1", []string{`"deny":["0.0.0.0/0"]`}, "already listens"},

		{"lock: HTTP only", tcpHead + " tcp-request content reject unless HTTP\n default_backend a", []string{`"deny":["@lock-`}, "the ACL HTTP"},
		{"lock: rejecting a part of a name", tcpHead + " tcp-request content reject if { req.ssl_sni -m sub admin.corp }\n default_backend a", []string{`8443,"backend_pool":"a","access":{"deny":["@lock-`}, "only exact server names"},
		{"lock: a part of a name with a guard", tcpHead + " use_backend c if { req.ssl_sni -m dom admin.corp }\n default_backend a\nbackend c\n tcp-request content reject unless { src 10.0.0.7 }\n server s 10.0.0.1:443", []string{`8443,"backend_pool":"a","access":{"deny":["@lock-`}, "only exact server names"},
		{"lock: a payload", tcpHead + " tcp-request content reject if { req.payload(0,3) -m bin 474554 }\n default_backend a", []string{`"deny":["@lock-`}, "streams: f\n"},
		{"lock: only one name", tcpHead + " use_backend a if { req.ssl_sni a.test } { req.len 5 }\n default_backend b", []string{`"sni":["a.test"],"backend_pool":"b","access":{"deny":["@lock-`, `8443,"backend_pool":"b","timeouts"`}, "req.len"},
		{"lock: TLS only", tcpHead + " tcp-request content reject unless { req.ssl_hello_type 1 }\n default_backend a", []string{`"deny":["@lock-`}, "without TLS"},
		{"lock: client certificates", "listen l\n bind :1 ssl crt a.pem ca-file ca.pem verify required\n server s 10.0.0.1:1", []string{`"deny":["@lock-`}, "client certificates"},
		{"lock: the sender of a PROXY header", "listen l\n bind :1 accept-proxy\n tcp-request connection reject unless { src 10.0.0.7 }\n server s 10.0.0.1:1", []string{`"deny":["@lock-`}, "proxy in front"},
		{"lock: a backend's rule", tcpHead + " default_backend c\nbackend c\n tcp-response content reject\n server s 10.0.0.1:1", []string{`"deny":["@lock-`}, "tcp-response"},
		{"lock: HTTPS behind the port", ownHTTPS + tcpHead + " tcp-request content lua.check\n default_backend loop", []string{`"backend_pool":"app"`, `"deny":["@lock-`, `!"streams"`}, "lua.check"},
		{"HTTPS behind a closed port", ownHTTPS + tcpHead + " tcp-request connection reject\n default_backend loop", []string{`"deny":["0.0.0.0/0","::/0"]`}, ""},
		{"HTTPS for some names", ownHTTPS + tcpHead + " use_backend loop if { req.ssl_sni w.test }\n default_backend a", []string{`{"id":"a",`, `!"streams"`}, "--sni NAME --pool a"},
		{"HTTPS for a name, before a protocol", ownHTTPS + tcpHead + " tcp-request content accept if { req.ssl_sni w.test }\n tcp-request content reject if { req.ssl_alpn h2 }\n default_backend loop", []string{`"alpn":["h2"]`}, "depending on their ALPN"},
		{"HTTPS for a name, after a protocol", ownHTTPS + tcpHead + " use_backend a if { req.ssl_alpn acme-tls/1 }\n use_backend loop if { req.ssl_sni w.test }", []string{`"sni":["w.test"],"alpn":["acme-tls/1"]`}, ""},
		{"HTTPS for one protocol of a name", ownHTTPS + tcpHead + " use_backend loop if { req.ssl_alpn h2 }\n use_backend a if { req.ssl_sni w.test }", []string{`"sni":["w.test"],"backend_pool":"a"`}, "depending on their ALPN"},

		{"Patroni", "listen db\n bind :5000\n option httpchk OPTIONS /primary\n http-check expect status 200\n default-server on-marked-down shutdown-sessions\n server s 10.0.0.1:5432 check port 8008", []string{`"path":"/primary","statuses":"200","port":8008`, `"close_on_down":true`, `"streams"`}, ""},
		{"a check port without PROXY", tcpCheck + " port 8008 send-proxy", []string{`"skip_proxy_header":true`}, ""},
		{"check-send-proxy", tcpCheck + " port 8008 send-proxy check-send-proxy", []string{`!"skip_proxy_header"`}, ""},
		{"Kubernetes", tcpCheck + " check-ssl verify none\n option httpchk GET /healthz", []string{`"statuses":"200-399","tls":true`, `"skip_verify":true`, `"address":"10.0.0.1:5432"`}, ""},
		{"ssl-hello-chk", tcpCheck + "\n option ssl-hello-chk", []string{`{"type":"tcp","tls":true}`, `"skip_verify":true`}, ""},
		{"pgsql-check", "defaults\n option httpchk\n" + tcpCheck + "\n option pgsql-check user ann", []string{`{"type":"postgres","user":"ann"}`}, ""},
		{"mysql-check", tcpCheck + "\n option mysql-check user ann post-41", []string{`{"type":"mysql","user":"ann"}`}, ""},
		{"redis-check", tcpCheck + "\n option redis-check", []string{`{"type":"redis"}`}, ""},
		{
			"a Redis primary", tcpCheck + "\n option tcp-check\n tcp-check connect\n" + ` tcp-check send AUTH\ pw\r\n` + "\n tcp-check expect string +OK\n" + ` tcp-check send info\ replication\r\n` + "\n tcp-check expect string role:master\n" + ` tcp-check send QUIT\r\n`,
			[]string{`{"type":"redis","authorization":"pw","expect":"role:master"}`},
			"",
		},
		{"tcp-check", tcpCheck + "\n option tcp-check\n tcp-check connect port 99\n tcp-check send-binary 00ff\n tcp-check expect string ok\n tcp-check expect string more", []string{`{"type":"tcp","port":99,"send":"\\x00\\xff","expect":"ok"}`}, "this step is skipped"},

		{
			"nginx: UDP", "stream { upstream dns { least_conn; server 10.0.0.1:53 weight=2; server 10.0.0.2:53 backup; } server { listen 53 udp; listen [::]:53 udp; listen 53; proxy_pass dns; proxy_responses 1; proxy_timeout 3s; } }",
			[]string{`{"id":"dns","protocol":"udp","port":53,"backend_pool":"dns","timeouts":{"idle":"3s"},"responses":1}`, `{"id":"dns-53","port":53,"backend_pool":"dns-2","timeouts":{"idle":"3s"}}`, `!"health"`},
			"",
		},
		{"nginx: an included file", "stream { include db.conf; }", []string{`"port":5432`, `"ip_hash"`}, ""},
		{"nginx: an included file alone", streamFiles()["db.conf"], []string{`"port":5432`, `!"routes"`}, ""},
		{"nginx: limits", "stream { limit_conn_zone $binary_remote_addr zone=c:1m; server { listen 1; limit_conn c 4; proxy_next_upstream off; proxy_pass h:1; } }", []string{`"retries":0,"max_connections_per_client":4`}, ""},
		{"nginx: the same port", "stream { server { listen 7000-7009; proxy_pass h:$server_port; } }", []string{`"last_port":7009,"same_port":true`}, ""},
		{"nginx: TLS on both sides", "stream { server { listen 1 ssl; ssl_certificate a; ssl_certificate_key b; proxy_ssl on; proxy_pass h:1; } }", []string{`"terminate_tls":true`, `"https://h:1"`}, ""},
		{"nginx: a forward proxy", "stream { server { listen 1; ssl_preread on; proxy_pass $ssl_preread_server_name:443; } }", []string{`!"streams"`}, "computes this address"},
		{"nginx: a map that refers to itself", "stream { map $server_port $a { default $a; } server { listen 1; proxy_pass $a; } }", []string{`!"streams"`}, "computes this address"},
		{"nginx: a deny list for IPv4", "stream { server { listen 1; deny 0.0.0.0/1; proxy_pass h:1; } }", []string{`"deny":["0.0.0.0/1","::/0"]`}, ""},
		{"nginx: a closed address on an open port", "stream { server { listen 10.0.0.5:1; deny all; proxy_pass h:1; } server { listen 1; proxy_pass h:1; } }", []string{`"address":"10.0.0.5","port":1,"backend_pool":"h-1","access":{"deny":["0.0.0.0/0","::/0"]}`}, ""},
		{"nginx: PROXY headers over UDP", "stream { server { listen 1 udp; proxy_protocol on; proxy_pass h:1; } }", []string{`"proxy_protocol":"v2"`}, ""},
		{
			"nginx: server_name", "stream { ssl_preread on; server { listen 1; listen [::]:1; server_name .a.test; proxy_pass a:1; } server { listen 1; listen [::]:1; server_name *.x.a.test b.test; proxy_pass b:1; }" +
				"server { listen 1 default_server; listen [::]:1 default_server; server_name y.x.a.test; proxy_pass c:1; } }",
			[]string{`"sni":["*.a.test","a.test"],"backend_pool":"a-1"`, `"sni":["*.x.a.test","b.test"],"backend_pool":"b-1"`, `"sni":["y.x.a.test"],"backend_pool":"c-1"`, `"port":1,"backend_pool":"c-1"`, `!"deny"`},
			"",
		},
		{"nginx: server_name on a single server", "stream { server { listen 1; server_name a.test; proxy_pass a:1; } }", []string{`"port":1,"backend_pool":"a-1"`, `!"sni"`, `!"deny"`}, ""},
		{"nginx: server_name without ssl_preread", "stream { server { listen 1; proxy_pass a:1; } server { listen 1; server_name b.test; ssl_preread on; proxy_pass b:1; } }", []string{`"backend_pool":"a-1"`, `!b-1`}, "never selects"},
		{
			"nginx: rejecting unknown names", "stream { server { listen 1 ssl; ssl_reject_handshake on; } server { listen 1; server_name b.test; ssl_certificate a; ssl_certificate_key b; proxy_pass b:1; } }",
			[]string{`"streams":[{"id":"tcp-1","port":1,"sni":["b.test"],"terminate_tls":true,"backend_pool":"b-1","timeouts":{"idle":"10m0s"}}]`},
			"",
		},
		{
			"nginx: address rules of both servers", "stream { ssl_preread on; server { listen 1; allow 10.0.0.0/8; deny all; proxy_pass a:1; } server { listen 1; server_name b.test; allow 10.1.0.0/16; allow 192.0.2.1; deny all; proxy_pass b:1; } }",
			[]string{`"backend_pool":"a-1","access":{"allow":["10.0.0.0/8"]}`, `"backend_pool":"b-1","access":{"allow":["10.1.0.0/16"]}`},
			"",
		},
		{"nginx: a name on one IP version", "stream { ssl_preread on; server { listen 1; listen [::]:1; proxy_pass a:1; } server { listen 1; server_name b.test; proxy_pass b:1; } }", []string{`"backend_pool":"b-1","access":{"deny":["::/0"]}`}, "already listens"},
		{"nginx: lock: one named server", "stream { server { listen 1 ssl; proxy_pass a:1; } server { listen 1; server_name b.test; ssl_verify_client on; proxy_pass b:1; } }", []string{`"backend_pool":"a-1","timeouts"`, `"backend_pool":"b-1","access":{"deny":["@lock-`}, "client certificates"},
		{"nginx: lock: a trailing wildcard", "stream { ssl_preread on; server { listen 1; proxy_pass a:1; } server { listen 1; server_name mail.* b.test; proxy_pass b:1; } }", []string{`"backend_pool":"a-1","access":{"deny":["@lock-`, `"backend_pool":"b-1","timeouts"`}, "only exact server names"},
		{"nginx: lock: rejecting a part of a name", `stream { map $ssl_preread_server_name $a { ~^admin\.corp ""; default h:1; } server { listen 1; ssl_preread on; proxy_pass $a; } }`, []string{`"deny":["@lock-`}, "only exact server names"},
		{"nginx: lock: an unknown directive", "stream { js_access f; server { listen 1; proxy_pass h:1; } }", []string{`"deny":["@lock-`}, "js_access"},
		{"nginx: lock: an unreadable include", "stream { server { listen 1; include acl; proxy_pass h:1; } }", []string{`"deny":["@lock-`}, "cannot read acl"},
		{"nginx: lock: a map of clients", "stream { map $remote_addr $a { 10.0.0.1 ''; default h:1; } server { listen 1; proxy_pass $a; } }", []string{`"deny":["@lock-`}, "$remote_addr"},
		{"nginx: lock: the sender of a PROXY header", "stream { server { listen 1 proxy_protocol; allow 10.0.0.7; deny all; proxy_pass h:1; } }", []string{`"deny":["@lock-`}, "proxy in front"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			plan, err := read(tt.text, streamFiles())
			if err != nil {
				t.Fatal(err)
			}
			checkPlan(t, plan, nil)
			body, err := plan.Document()
			if err != nil {
				t.Fatal(err)
			}
			var report strings.Builder
			plan.Report(&report)
			for _, want := range tt.want {
				if text, absent := strings.CutPrefix(want, "!"); strings.Contains(string(body), text) == absent {
					t.Errorf("want %s in\n%s", want, body)
				}
			}
			if !strings.Contains(report.String(), tt.remark) || plan.isComplete() != (tt.remark == "") {
				t.Errorf("want the remark %q in\n%s", tt.remark, &report)
			}
		})
	}
}

func streamFiles() memory {
	return memory{
		"names":   "x.test a\ny.test a\nx.test b\nz.test b\n",
		"db.conf": "upstream db { hash $remote_addr consistent; server 10.0.0.1:5432; }\nserver { listen 5432; proxy_pass db; }",
	}
}

func TestRead_streamReport(t *testing.T) {
	t.Parallel()
	const quic = "frontend w\n mode http\n bind :443 ssl crt a.pem\n bind quic4@:443 ssl crt a.pem alpn h3\n http-response set-header alt-svc h3=:443\n default_backend w\nbackend w\n mode http\n server s 10.0.0.1:80"
	for _, tt := range []struct{ name, text, want, absent string }{
		{"a command must not replace a lock", tcpCheck + "\n tcp-request content lua.check", "accepts IPv6 clients", "--deny"},
		{"the line of a condition", tcpHead + " use_backend a if { req.len 5 }\n default_backend b", "use_backend a if", "  backend a\n"},
		{"a method in http-check", tcpCheck + "\n option httpchk\n http-check send meth GET uri /primary", "", "only GET and HEAD"},
		{"strict-sni", "listen l\n bind :1 ssl crt a.pem strict-sni\n server s 10.0.0.1:1", strictSNI, tlsVersions},
		{"ssl-min-ver", "listen l\n mode http\n bind :443 ssl crt a.pem ssl-min-ver TLSv1.3\n server s 10.0.0.1:1", tlsVersions, strictSNI},
		{"the TLS versions of a node", "listen l\n bind :1 ssl crt a.pem ssl-min-ver TLSv1.2 no-tlsv10\n server s 10.0.0.1:1", "", tlsVersions},
		{"default bind options", "global\n ssl-default-bind-options no-tlsv12\n" + tcpCheck, tlsVersions, strictSNI},
		{"ssl_protocols", "stream { server { listen 1 ssl; ssl_protocols TLSv1.3; proxy_pass h:1; } }", tlsVersions, strictSNI},
		{"ssl_protocols of a node", "server { listen 443 ssl; ssl_protocols TLSv1.3 TLSv1.2; location / { proxy_pass http://h; } }", "", tlsVersions},
		{"HTTP/3 in HAProxy", quic, "--http3", "not an address"},
		{"HTTP/3 in nginx", `server { listen 443 ssl; listen 443 quic; add_header Alt-Svc 'h3=":443"'; location / { proxy_pass http://h; } }`, "--http3", "not supported"},
	} {
		plan, err := read(tt.text, streamFiles())
		if err != nil {
			t.Fatal(err)
		}
		var report strings.Builder
		plan.Report(&report)
		if !strings.Contains(report.String(), tt.want) || strings.Contains(report.String(), tt.absent) {
			t.Errorf("%s: want %q and not %q in\n%s", tt.name, tt.want, tt.absent, &report)
		}
		if body, err := plan.Document(); err != nil || strings.Contains(string(body), "Alt-Svc") {
			t.Errorf("%s: the plan is %s, %v; want no Alt-Svc header", tt.name, body, err)
		}
	}
}

// Thousands of server names and blocked addresses are imported within the budget.
func TestHAProxy_largeStreams(t *testing.T) {
	t.Parallel()
	var blocked strings.Builder
	for i := range 5000 {
		fmt.Fprintf(&blocked, "10.%d.%d.1\n", i/250, i%250)
	}
	files := memory{"names": numbered(3000, "h%i.test a\n"), "blocked": blocked.String()}
	plan, err := read(tcpHead+" tcp-request connection reject if { src -f blocked }\n use_backend %[req.ssl_sni,map(names,b)]", files)
	if err != nil {
		t.Fatal(err)
	}
	if len(plan.Streams) != 4 || len(plan.Networks) != 1 || !plan.isComplete() {
		t.Errorf("got %d streams and %d networks, want 4 and 1; remarks: %v", len(plan.Streams), len(plan.Networks), plan.Remarks)
	}
}

func TestNamesOfRegexp(t *testing.T) {
	t.Parallel()
	for expr, want := range map[string]string{
		`^a\.test$`:          `["a.test"] true`,
		`^.+\.a\.test$`:      `["*.a.test"] true`,
		`\.a\.test$`:         `["*.a.test"] true`,
		`^(.*\.)?a\.test$`:   `["a.test","*.a.test"] true`,
		`(^|\.)a\.test$`:     `["a.test","*.a.test"] true`,
		`a\.test$`:           `["a.test","*.a.test"] false`,
		`^a.test`:            `["a.test"] false`,
		`^api\.`:             `null false`,
		`^(a|b)\.test$`:      `null false`,
		`^db[0-9]\.a\.test$`: `null false`,
	} {
		names, exact := namesOfRegexp(expr)
		list, err := json.Marshal(names)
		if got := fmt.Sprintf("%s %t", list, exact); err != nil || got != want {
			t.Errorf("namesOfRegexp(%q) = %s, %v; want %s", expr, got, err, want)
		}
	}
}
