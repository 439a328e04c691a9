package state

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"strconv"
	"strings"
)

// Every node applies the same log and must reach the same state, even if the nodes run different versions of lbnode.
// What Apply accepts, defaults and stores is therefore part of the log format. Each command records the version of that
// format that it requires, called its protocol. The leader accepts a command only if every member supports its
// protocol, and a member that encounters an unsupported command stops.
//
// Protocols 3 to 7 (releases 0.1.0 to 0.5.0) are frozen. testdata/v3 to testdata/v7 list their fields
// and values, and tests compare Apply with the results of those releases. To change Apply's input or behavior:
//
//  - To add a field, tag it with the next protocol, as in since:"8". Its values and nested fields inherit the tag, and Encode
//    detects them in a command. An object in which the field is omitted or [blank] must be stored as before ("omitzero").
//  - To add a kind, put the protocol in its row of [kinds]. To add a value to an existing field, list it in [newerValues].
//  - To change a default, leave Normalize alone. Make package httpapi write the new default into documents that omit the
//    field, so that the value is in the log.
//  - To add a stricter check, add a rule to package change. Existing logs and backups must remain valid.
//  - For anything else, such as accepting more values or changing the effect of an operation, make package httpapi set
//    [Command.Protocol] and make Apply depend on it.
//
// If a change requires a new protocol, raise CommandProtocol.

// CommandProtocol is the highest command protocol that this program supports. It is incremented by the first change
// after a release that older versions would not understand.
const CommandProtocol = 8

// FirstProtocol is the command protocol of the first release. Apply uses the same rules for all protocols up to this
// one.
const FirstProtocol = 3

// newer returns everything that was added after protocol 2, with the protocol that introduced it. A key is a kind ("vip"),
// the JSON path of a field of an object ("pool.health.port") or of a command ("command.part"), or a key of [newerValues].
func newer() map[string]uint8 {
	out := newerValues()
	addTaggedFields(out, "command", reflect.TypeFor[Command](), 0)
	for _, row := range kinds {
		if row.since > 0 {
			out[string(row.kind)] = row.since
		}
		addTaggedFields(out, string(row.kind), reflect.TypeOf(row.spec()), 0)
	}
	maps.Copy(out, newerOverrides(out))
	return out
}

// newerOverrides returns the values of route.overrides that name a newer field. A path that resets such a field has
// only the name, which an older node would reject.
func newerOverrides(fields map[string]uint8) map[string]uint8 {
	out := map[string]uint8{}
	for path, since := range fields {
		name, ofRoute := strings.CutPrefix(path, "route.")
		if ofRoute && since > sitesProtocol && IsSetting(name) {
			out["route.overrides="+name] = since
		}
	}
	return out
}

// newerValues returns the additions that a struct tag cannot express: a command type ("command=7"), a value that is newer
// than its field ("pool.algorithm=maglev"), and a template variable that is newer than its field ("route.redirect.host={host}").
func newerValues() map[string]uint8 {
	out := map[string]uint8{
		"command=7": 3,

		"command.changes.from=drain":             4,
		"command.changes.to=drain":               4,
		"route.rate_limit.per=user":              4,
		"route.redirect.host={host}":             4,
		"route.redirect.host={host_without_www}": 4,
		"route.redirect.host={subdomain}":        4,

		"issuer.directory=local": 5,

		"pool.proxy_protocol=v2_tls": 6,
		"pool.retry.on=500":          6,
		"vip.without_quorum=claim":   6,

		"route.request_headers={tls_client_subject_legacy}":  6,
		"route.response_headers={tls_client_subject_legacy}": 6,

		"pool.overload_protection=cookie": 8,
	}
	for _, t := range serviceChecks() {
		out["pool.health.type="+string(t)] = 5
	}
	for _, v := range []string{"{method}", "{scheme}", "{host}", "{uri}"} {
		out["route.auth.forward.sign_in_url="+v], out["frontend.auth.forward.sign_in_url="+v] = 6, 6
	}
	for _, v := range newVariables() {
		out["route.request_headers={"+string(v)+"}"], out["route.response_headers={"+string(v)+"}"] = 4, 4
	}
	return out
}

// addTaggedFields records in out the protocol version that introduced each field of t, keyed by JSON path. That version
// is the highest "since" tag on the field or any enclosing field, so a shared type can be newer in one object kind than
// in another.
func addTaggedFields(out map[string]uint8, path string, t reflect.Type, inherited uint8) {
	t = element(t)
	if t.Kind() != reflect.Struct {
		return
	}
	for f := range t.Fields() {
		tagged, err := strconv.ParseUint(cmp.Or(f.Tag.Get("since"), "0"), 10, 8)
		if err != nil { // a malformed "since" tag is a bug, which this package's tests catch
			panic(fmt.Sprintf("state: since tag of %s.%s: %v", t, f.Name, err))
		}
		since := max(inherited, uint8(tagged))
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		switch {
		case f.Anonymous && name == "":
			addTaggedFields(out, path, f.Type, since)
		case f.IsExported() && name != "-":
			if since > 0 {
				out[path+"."+name] = since
			}
			addTaggedFields(out, path+"."+name, f.Type, since)
		}
	}
}

// element returns the innermost element type of t, unwrapping pointers, slices and maps.
func element(t reflect.Type) reflect.Type {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice || t.Kind() == reflect.Map {
		t = t.Elem()
	}
	return t
}
