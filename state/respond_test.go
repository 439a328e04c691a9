package state

import (
	"encoding/json"
	"strings"
	"testing"
)

func TestRoute_responseActions(t *testing.T) {
	const pool = `"backend_pool":"web",`
	for fields, want := range map[string]string{ // maps each input to the JSON Pointers of its expected errors
		`"respond":{"status":200,"body":"{x","headers":{"Link":"{"}}`:                             "",
		`"respond":{"status":500},"split":[{"pool":"a","weight":1},{"respond":true,"weight":1}]`:  "",
		`"respond":{"status":500},"split":[{"pool":"a","weight":1}]`:                              "/respond",
		`"respond":{"status":500},"split":[{"pool":"a","respond":true,"weight":1}]`:               "/split/0/respond",
		`"split":[{"respond":true,"weight":1}]`:                                                   "/split/0/respond",
		pool + `"respond":{"status":200}`:                                                         "/backend_pool",
		`"respond":{"status":101}`:                                                                "/respond/status",
		`"respond":{"status":204,"body":"x"}`:                                                     "/respond/body",
		`"respond":{"status":200,"headers":{"Content-Length":"1","Date":"x","X":"a\r\nB: c"}}`:    "/respond/headers/Content-Length /respond/headers/Date /respond/headers/X",
		pool + `"max_body":-1`:                                                                    "/max_body",
		pool + `"cors":{"origins":["HTTPS://A.example:443/","http://localhost:*","app://*.x.y"]}`: "",
		pool + `"cors":{"origins":["a.example","https://a.example/x","https://a*.example"]}`:      "/cors/origins/0 /cors/origins/1 /cors/origins/2",
		pool + `"cors":{"origins":["*"],"expose":["*"],"credentials":true}`:                       "/cors/origins /cors/expose",
		pool + `"cors":{"methods":["PUT"]}`:                                                       "/cors/origins",
		pool + `"rewrite":{"location":"yes","forwarded_prefix":true}`:                             "/rewrite/location /rewrite/forwarded_prefix",
		pool + `"rewrite":{"regex":"a","cookie_path":true}`:                                       "/rewrite/cookie_path",
	} {
		var s RouteSpec
		if err := json.Unmarshal([]byte(`{"id":"r",`+fields+`}`), &s); err != nil {
			t.Fatal(err)
		}
		s.Normalize()
		var got []string
		for _, e := range s.Validate() {
			got = append(got, e.Pointer)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s has the errors %v, want errors at %q", fields, s.Validate(), want)
		}
	}
}

func TestParseAddress_unixSocket(t *testing.T) {
	for _, s := range []string{"unix:/run/app.sock", "unix:///run/app.sock", "unix:app.sock", "unix@/run/app", "unix//run/app", "/run/app.sock"} {
		if _, err := ParseAddress(s); err == nil || !strings.Contains(err.Error(), "unix socket") {
			t.Errorf("ParseAddress(%q) = %v, want an error about unix sockets", s, err)
		}
	}
	for _, s := range []string{"http://unix:/run/app.sock", "unix:8080"} { // earlier releases parse these addresses as a host named "unix"
		if _, err := ParseAddress(s); err != nil {
			t.Errorf("ParseAddress(%q) = %v, want no error", s, err)
		}
	}
}
