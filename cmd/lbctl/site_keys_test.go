package main

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/lbnode/lbnode/api"
	"github.com/lbnode/lbnode/change/site"
	"github.com/lbnode/lbnode/test/certtest"
)

// keySamples holds a value for each key of a site that is no switch or number. Keys that it needs follow after a semicolon.
var keySamples = map[string]string{
	"access": "{allow: 10.0.0.0/8}", "auth": "{forward: {pool: other.test}}", "login": "{provider: company, groups: staff}",
	"rate_limit": "10", "error_pages": "{503: <p>sorry</p>}", "maintenance": "{on: true}",
	"https": "{hsts: {max_age: 1h}}", "issuer": "local", "aliases": "[www.a.test]", "id": "site-a.test", "required_tags": "[blue]", "client_auth": "{ca: !env CA}",

	"backends": `[{address: "h:1", weight: 3}, "h:9"]`, "backend_pool": "other.test", "redirect": "https://other.test", "respond": "404", "files": "/srv/a",
	"split": "[{pool: other.test, weight: 1}, {pool: x, weight: 2}]", "split_by": "client_ip; split",

	"timeouts": "{total: 9s}", "request_headers": "{X-A: 1}", "response_headers": "{remove: [Server]}", "compress": "true", "max_body": "10MB",
	"cors": `{origins: ["https://c.test"]}`, "rewrite": "{host: backend}", "mirror": "{pool: other.test}", "listeners": "[internal]", "omit_via": "false",

	"algorithm": "consistent_hash; hash", "hash": "{source: header, name: X-A}; algorithm", "protocol": "h2c", "health": "/up", "sticky": "true", "tls": "{skip_verify: true}",
	"initial": "down", "on_empty": "fail", "slow_start": "5s", "queue": "{size: 5}; max_connections", "retry": "{on: [500]}", "outlier": "{consecutive_errors: 3}",
	"keep_alive": "{idle_timeout: 3s}", "proxy_protocol": "v2", "fallback": "other.test", "discover": "{name: app.internal, port: 80}",
	"answers": "strict", "request_buffer": "{size: 64}", "overload_protection": "on",
}

// --set gives each key the result that it has in a file, and an export states that result.
func TestSiteKeys_everyField(t *testing.T) {
	t.Parallel()
	samples := maps.Clone(keySamples)
	for f := range site.EntryType().Fields() {
		key, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		samples[key] = cmp.Or(samples[key], map[reflect.Kind]string{reflect.Bool: "true", reflect.Int: "1"}[f.Type.Kind()])
	}
	delete(samples, "paths") // a command names a path as HOST/PATH
	paths, _ := site.EntryType().FieldByName("Paths")
	for key, sample := range samples {
		value, needs, _ := strings.Cut(sample, "; ")
		keys := map[string]string{key: value}
		if needs != "" {
			keys[needs], _, _ = strings.Cut(samples[needs], "; ")
		}
		t.Run(key, func(t *testing.T) {
			t.Parallel()
			checkKeys(t, "a.test", "{%s}", keys)
			if slices.Contains(jsonNames(paths.Type.Elem()), key) {
				checkKeys(t, "a.test/p", `{backends: "h:2", paths: {/p: {%s}}}`, keys)
			}
		})
	}
}

func checkKeys(t *testing.T, name, entry string, keys map[string]string) {
	w := newWorld(t)
	w.env = append(w.env, "CA="+certtest.New(t, "ca").PEM())
	file := func(members ...string) string {
		return `{listeners: [{id: internal, port: 8081}], providers: [{id: company, issuer: "https://id.test", client_id: a, client_secret: s}],
  sites: {other.test: "h:3", a.test: ` + fmt.Sprintf(entry, strings.Join(members, ", ")) + "}}"
	}
	members := []string{`backends: "h:1"`}
	w.stdin = file(members...)
	w.must("lbctl apply -f -")
	if keys["backends"]+keys["backend_pool"]+keys["split"]+keys["redirect"]+keys["respond"]+keys["files"] != "" {
		members = nil
	}
	args := []string{"set", "site", name, "--wait=false", "--force"}
	for key, value := range keys {
		args = append(args, "--set", key+"="+value)
		members = append(members, key+": "+value)
	}
	if got := w.run(args...); got.code != 0 && got.code != exitUnchanged {
		t.Fatalf("%q: exit %d: %s", args, got.code, got.stderr)
	}
	for _, w.stdin = range []string{file(members...), w.must("lbctl export --sites").stdout} {
		got := w.line("lbctl plan -f - -o json")
		var plan api.ApplyResult
		err := json.Unmarshal([]byte(got.stdout), &plan)
		// A command keeps the backends that a new target replaces.
		if err != nil || slices.ContainsFunc(plan.Objects, func(o api.ObjectChange) bool { return o.Effect != api.EffectDeleted }) {
			t.Errorf("after %q, the file\n%s\nwould make a change: %s%s", args, w.stdin, got.stdout, got.stderr)
		}
	}
}

func TestSiteKeys(t *testing.T) {
	t.Parallel()
	w := newSiteWorld(t)
	w.stdin = "secret"
	w.env = append(w.env, "KEY=s3cret")
	w.follow([]siteStep{
		{"add site shop.test/api 10.0.0.2:80 --set timeouts.total=3s --wait=false", 0, nil},
		{"add site shop.test/gone --set respond=410", 0, nil},
		{"set site shop.test/gone --set respond=null", 0, nil},
		{"show site shop.test", 0, texts("/gone shop.test")},
		{"set site shop.test --overload-protection on --set timeouts.total=9s --fail-on-warning", 0, texts("shop.test/api (timeouts, overload_protection);", "!/gone (")},
		{"set site shop.test/gone --set timeouts.total=9s", 0, nil},
		{"set site shop.test --set timeouts.total=3s", 0, texts("settings: shop.test/gone (timeouts);")},
		{"set site shop.test --set retires=1", exitInvalid, texts("--set retires:", `"retries"`)},
		{"set site shop.test --set allow=10.0.0.1", exitInvalid, texts("access")},
		{"set site shop.test --set queue.size=-1", exitInvalid, texts("--set queue.size: must")},
		{"set site shop.test/gone --set max_connections=1", exitInvalid, texts("--set max_connections: applies to backends")},
		{"set site shop.test --set access=", exitUsage, texts("KEY=null")},
		{"set site shop.test --set access.allow=10.0.0.1 --set access.allow=10.0.0.2", exitUsage, texts("twice")},
		{"set site shop.test --set max_body=1MB --max-body 2MB", exitInvalid, texts("twice")},
		{"set site shop.test --set id=x", exitInvalid, texts("--set id: cannot change")},
		{"set site shop.test --set paths={}", exitInvalid, texts("HOST/PATH")},
		{"add provider company --issuer https://id.test --client-id a --client-secret-file - --check=false", 0, nil},
		{"set site shop.test/api --auth-none", 0, nil},
		{"set site shop.test/api --set login.provider=company --set login.groups=staff --add-user 'bob:" + someHash + "'", 0, nil},
		{"set site shop.test --remove-user bob", 0, texts("updated route shop.test/api")},
		{"show route shop.test/api -o json", 0, texts("staff", "!bob")},
		{"set site shop.test/api --set login=null --set access.allow=null", 0, nil},
		{"set site shop.test/api --set aliases=b.test", exitInvalid, texts("applies to the whole site")},
		{"set site shop.test/api --max-body 0", exitUnchanged, nil},
		{"set site shop.test --set 'response_headers.X-C=#fff'", exitUsage, texts("double quotes")},
		{"set site shop.test --set 'request_headers.X-Key=!env KEY' --dry-run", 0, texts("(hidden)", "!s3cret")},
		{"set site shop.test --set aliases=null --wait=false", 0, nil},
		{"show site www.shop.test", exitNotFound, nil},
		{"add site new.test --set id=new --set backends=[] --set https=false --wait=false", 0, texts("created pool new", "!certificate")},
	})
}

func TestSite_conditions(t *testing.T) {
	t.Parallel()
	w := newSiteWorld(t)
	w.must("lbctl add site shop.test/old --max-body 1MB")
	for _, line := range []string{"set site shop.test --allow 10.0.0.1", "delete site shop.test/old", "add site shop.test/new", "expose shop.test --max-body 1MB --wait=false", "unexpose shop.test"} {
		var sites []api.Site
		if err := json.Unmarshal([]byte(w.must("lbctl show site shop.test -o json").stdout), &sites); err != nil {
			t.Fatal(err)
		}
		line = fmt.Sprintf("%s --if-match %d --confirm-within 1m", line, sites[0].Version)
		w.follow([]siteStep{{line, 0, texts("will be rolled back")}, {"confirm", 0, nil}, {line, exitConflict, texts("someone else has changed the site")}})
	}
}

func TestSite_showsOtherRoutes(t *testing.T) {
	t.Parallel()
	w := newSiteWorld(t)
	w.follow([]siteStep{
		{"add route admin --host www.shop.test --path /admin --pool shop.test --allow 10.0.0.0/8", 0, nil},
		{"add route rest --path / --pool rest", 0, nil},
		{"add site shop.test/api 10.0.0.2:80 --wait=false", 0, nil},
		{"add site shop.test.test 10.0.0.3:80 --https=false --wait=false", 0, nil},
		{"show site shop.test", 0, texts("/admin (route admin, outside the site) shop.test access: allow 10.0.0.0/8", "!route rest")},
		{"set site shop.test/admin --max-body 1MB", exitNotFound, texts("`lbctl set route admin`")},
		{"history --id www.shop.test", 0, texts("route admin", "shop.test/api", "10.0.0.1:80", "!route rest", "!10.0.0.3")},
		{"history --id shop.test/api", 0, texts("shop.test/api", "!10.0.0.1:80", "!route admin")},
		{"history --id 10.0.0.2:80 -o json", 0, texts("route site-shop.test_api", "!10.0.0.1:80")},
	})
}
