package state

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func wantFieldError(t *testing.T, input string, errs []FieldError, pointer, message string) {
	t.Helper()
	if pointer == "" && len(errs) == 0 {
		return
	}
	if len(errs) == 0 || errs[0].Pointer != pointer || !strings.Contains(errs[0].Message, message) {
		t.Errorf("%s: got %+v, want %q at %q", input, errs, message, pointer)
	}
}

func TestStream_validate(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ fields, pointer, message string }{
		{`"last_port":1076,"address":"::ffff:10.0.0.1","sni":["*.Example.com."],"timeouts":{"idle":"0s"}`, "", ""},
		{`"protocol":"UDP","responses":0`, "", ""},
		{`"protocol":"sctp"`, "/protocol", "one of tcp, udp"},
		{`"port":0`, "/port", "between 1 and 65535"},
		{`"last_port":52`, "/last_port", "between 53 and 1076"},
		{`"last_port":1077`, "/last_port", "between 53 and 1076"},
		{`"address":"10.0.0.1:53"`, "/address", "without a port"},
		{`"address":"ff02::1"`, "/address", "unicast"},
		{`"sni":[""]`, "/sni/0", "must be a host name"},
		{`"sni":["10.0.0.1"]`, "/sni/0", "must be a host name"},
		{`"alpn":["h2, h3"]`, "/alpn/0", "must be a protocol name"},
		{`"starttls":"smtp"`, "/starttls", "one of postgres"},
		{`"backend_pool":""`, "/backend_pool", "is required"},
		{`"split":[{"pool":"a","weight":1}]`, "/split", "cannot be combined"},
		{`"split_by":"cookie:a"`, "/split_by", "random or client_ip"},
		{`"access":{"allow":["office"]}`, "/access/allow/0", "@office"},
		{`"proxy_protocol":["@office"]`, "/proxy_protocol/0", "must be an IP address"},
		{`"responses":1`, "/responses", `only with protocol "udp"`},
		{`"protocol":"udp","sni":["a"]`, "/sni", `only with protocol "tcp"`},
		{`"protocol":"udp","timeouts":{"idle":"0s"}`, "/timeouts/idle", "between 100ms"},
	} {
		_, errs := decodeSpec(KindStream, "s", []byte(`{"port":53,"backend_pool":"p",`+tt.fields+`}`), nil)
		wantFieldError(t, tt.fields, errs, tt.pointer, tt.message)
	}
}

// Storing a stream creates its pool if necessary. The pool and the networks that the stream refers to cannot be
// deleted.
func TestStream_references(t *testing.T) {
	t.Parallel()
	l := newLog(t)
	l.must(parse(t, `create network office {"addresses":["10.0.0.0/8"]}`))
	l.must(parse(t, `create stream db {"port":5432,"backend_pool":"db","access":{"allow":["@office"]}}`))
	for _, op := range []Op{{Verb: VerbDelete, Kind: KindPool, ID: "db"}, {Verb: VerbDelete, Kind: KindNetwork, ID: "office"}} {
		if res := l.do(Command{Type: TypeTxn, Ops: []Op{op}}); res.Refusal == nil || !cmp.Equal(res.Refusal.Refs, []string{"stream/db"}) {
			t.Errorf("deleting %s %s: %+v", op.Kind, op.ID, res.Refusal)
		}
	}
}

func TestView_PortConflicts(t *testing.T) {
	t.Parallel()
	l := newLog(t)
	l.must(parse(t, `create listener http {"port":80}`), parse(t, `create listener https {"port":443}`),
		parse(t, `create stream range {"port":6000,"last_port":6010,"backend_pool":"p"}`),
		parse(t, `create stream dns {"port":53,"protocol":"udp","backend_pool":"p"}`),
		parse(t, `create stream named {"port":443,"sni":["a.example","b.example"],"backend_pool":"p"}`))
	for _, tt := range []struct{ fields, pointer, message string }{
		{`"port":53`, "", ""},
		{`"port":80,"protocol":"udp"`, "", ""},
		{`"port":53,"protocol":"udp","address":"10.0.0.1"`, "", ""},
		{`"port":6011`, "", ""},
		{`"port":6005,"sni":["a.example"]`, "", ""},
		{`"port":443,"sni":["*.example"]`, "", ""},
		{`"port":443,"sni":["a.example"],"alpn":["mqtt"]`, "", ""},
		{`"port":53,"protocol":"udp"`, "/port", `"dns" already uses udp port 53`},
		{`"port":5990,"last_port":6000`, "/port", `"range" already uses tcp port 6000`},
		{`"port":6005,"sni":["a.example"],"starttls":"postgres"`, "/starttls", "need the same value"},
		{`"port":443,"sni":["b.example"]`, "/sni", `"named" already uses`},
		{`"port":443`, "/port", `listener "https"`},
		{`"port":80,"sni":["a.example"],"address":"10.0.0.1"`, "/port", `listener "http"`},
	} {
		spec, errs := decodeSpec(KindStream, "new", []byte(`{"backend_pool":"p",`+tt.fields+`}`), nil)
		if errs != nil {
			t.Fatal(errs)
		}
		wantFieldError(t, tt.fields, l.view.PortConflicts(&Stream{StreamSpec: *spec.(*StreamSpec)}), tt.pointer, tt.message)
	}
	wantFieldError(t, "listener", l.view.PortConflicts(&Listener{ListenerSpec: ListenerSpec{Port: 6010, Protocol: ListenHTTPS}}), "/port", `stream "range"`)
}

func TestView_StreamChecks(t *testing.T) {
	t.Parallel()
	l := newLog(t)
	for _, op := range []string{
		`create pool spare {}`,
		`create pool db {"fallback":"spare","health":{"interval":"1s"}}`,
		`create pool patroni {"health":{"port":8008}}`,
		`create route web {"backend_pool":"web"}`,
		`create stream a {"port":1,"split":[{"pool":"db","weight":1},{"pool":"patroni","weight":1},{"pool":"web","weight":1},{"pool":"dns","weight":1}]}`,
		`create stream b {"port":1,"protocol":"udp","split":[{"pool":"dns","weight":1},{"pool":"syslog","weight":1}]}`,
	} {
		l.must(parse(t, op))
	}
	want := map[string]CheckType{"db": CheckTCP, "spare": CheckTCP, "dns": CheckTCP, "syslog": CheckUDP}
	if diff := cmp.Diff(want, l.view.StreamChecks()); diff != "" {
		t.Error(diff)
	}
}

func TestServiceProbe_validate(t *testing.T) {
	t.Parallel()
	for _, tt := range []struct{ fields, pointer, message string }{
		{`"type":"redis","user":"u","authorization":"p","expect":"role:master","tls":true`, "", ""},
		{`"send":"x"`, "/health/send", "only with these types: tcp, udp"},
		{`"type":"udp","tls":true`, "/health/tls", "only with these types"},
		{`"type":"mysql","user":"a\u0000b"`, "/health/user", "one line"},
		{`"type":"postgres","authorization":"p"`, "/health/authorization", "only with"},
		{`"type":"tcp","expect":"\\q"`, "/health/expect", "invalid escape"},
		{`"type":"tcp","send":"\\x0"`, "/health/send", "invalid escape"},
		{`"type":"tcp","send":"a\\"`, "/health/send", "invalid escape"},
	} {
		_, errs := decodeSpec(KindPool, "p", []byte(`{"health":{`+tt.fields+`}}`), nil)
		wantFieldError(t, tt.fields, errs, tt.pointer, tt.message)
	}
	if got, err := Unescape(`é"\r\n\t\\\xff\x00` + "\n"); err != nil || string(got) != "é\"\r\n\t\\\xff\x00\n" {
		t.Errorf("Unescape returned %q, %v", got, err)
	}
}

// A Redis password must not be sent to a web server as the Authorization header.
func TestPool_secretStaysWithItsCheck(t *testing.T) {
	t.Parallel()
	l := newLog(t)
	l.must(parse(t, `create pool p {"health":{"type":"redis","authorization":"hush"}}`))
	for _, step := range [][2]string{{"redis", "hush"}, {"http", ""}} {
		l.must(parse(t, `put pool p {"health":{"type":"`+step[0]+`","fall":5}}`))
		if p, _ := l.view.Pool("p"); p.Health.Authorization != step[1] {
			t.Errorf("type %s has the secret %q, want %q", step[0], p.Health.Authorization, step[1])
		}
	}
}
