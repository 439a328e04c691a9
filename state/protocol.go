package state

import (
	"strings"
)

// Every node applies the same log, and must come to the same state, also while the versions of lbnode in a cluster
// differ. So what Apply accepts, fills in and stores is a part of the log's format, and each command says which version
// of that format, the protocol, it needs. The leader takes a command only once every member understands its protocol,
// and a member that comes to one which it does not understand stops.
//
// Protocol 3 (release 0.1.0) and protocol 4 (release 0.2.0) are frozen: testdata/v3 and testdata/v4 list their fields and
// values, and tests compare Apply with the results of those releases. How to change what Apply sees:
//
//   - A new field, kind or enum value: name it in [newer] with the next protocol. Encode then finds it in a command.
//     See to it that what leaves it out is stored as before ("omitzero"), and likewise what has it [blank].
//   - Another default for new writes: leave Normalize alone. Let the edge (package httpapi) write the new default into
//     documents that leave the field out, so that it is in the log.
//   - A stricter check: put it at the edge too. What is in logs and backups must stay acceptable.
//   - Anything else, such as a check that accepts more or another effect of an old operation: let the edge set
//     [Command.Protocol] where it wants that, and let Apply ask for it.
//
// In each case that needs a new protocol, raise CommandProtocol to it.

// CommandProtocol is the highest version of the command protocol that this program understands. It rises with the first
// change after a release that older programs would not understand.
const CommandProtocol = 5

// FirstProtocol is the command protocol of the first release. Up to it, Apply has one set of rules.
const FirstProtocol = 3

// newer is what came after protocol 2, with the protocol that it came with: paths of fields as JSON has them, those
// of objects behind their kind ("pool.health.path"), a kind itself ("acme"), those of commands behind "command".
// A path with "=" is a value that a field did not have before ("pool.algorithm=maglev"), or a variable that values of the field
// may hold since then ("route.redirect.host={host}"), "command=8" a type of commands.
func newer() map[string]uint8 {
	out := map[string]uint8{
		"command=7":    3,
		"command.part": 3, "command.part.whole": 3, "command.part.position": 3, "command.part.total": 3,
		"command.part.piece": 3, "command.part.fingerprint": 3,
		"command.bbb.bind.parent": 3, "command.bbb.confirm.renamed": 3, "command.bbb.put_hook": 3, "command.bbb.drop_hook": 3,
		"command.revive": 3,

		"route.access": 4, "route.access.allow": 4, "route.access.deny": 4,
		"network": 4,
		"vip":     4,
		"issuer":  4, "certificate.issuers": 4, "certificate.names": 4, "certificate.until": 4, "certificate.automatic": 4,
		"zone": 4, "command.nodes.http": 4, "command.nodes.https": 4, "command.nodes.dns": 4,
		"route.auth": 4, "route.auth.preflight": 4,
		"route.auth.basic": 4, "route.auth.basic.realm": 4, "route.auth.basic.users": 4, "route.auth.basic.users.name": 4, "route.auth.basic.users.password_hash": 4,
		"route.rate_limit.scope": 4, "route.rate_limit.per=user": 4,
		"frontend.rate_limit": 4, "frontend.rate_limit.requests_per_second": 4, "frontend.rate_limit.burst": 4, "frontend.rate_limit.per": 4, "frontend.rate_limit.status": 4, "frontend.rate_limit.scope": 4,
		"route.auth.forward": 4, "route.auth.forward.pool": 4, "route.auth.forward.path": 4, "route.auth.forward.copy_headers": 4, "route.auth.forward.timeout": 4,
		"route.auth.jwt": 4, "route.auth.jwt.jwks_url": 4, "route.auth.jwt.issuer": 4, "route.auth.jwt.audience": 4, "route.auth.jwt.claims": 4,
		"route.auth.jwt.header": 4, "route.auth.jwt.claim_headers": 4, "route.auth.jwt.user_claim": 4,
		"route.auth.keys": 4, "route.auth.keys.header": 4, "route.auth.keys.keys": 4, "route.auth.keys.keys.name": 4, "route.auth.keys.keys.hash": 4,

		"route.match.scheme": 5,

		"route.compress": 4, "route.compress.types": 4, "route.compress.min_size": 4,
		"route.timeouts.body": 4, "route.timeouts.write": 4,
		"route.redirect.port": 4, "route.redirect.host={host}": 4, "route.redirect.host={host_without_www}": 4, "route.redirect.host={subdomain}": 4,
		"route.request_headers={user}": 4, "route.response_headers={user}": 4,

		"pool.answers": 4, "pool.answers=lenient": 4, "pool.answers=strict": 4, "pool.request_buffer": 4, "pool.request_buffer.size": 4,
		"pool.keep_alive": 4, "pool.keep_alive.idle_timeout": 4, "pool.keep_alive.max_lifetime": 4,
		"frontend.client_auth": 4, "frontend.client_auth.ca": 4, "frontend.client_auth.mode": 4, "frontend.client_auth.mode=required": 4, "frontend.client_auth.mode=optional": 4,
	}
	for _, field := range []string{
		"pool.discover", "pool.discover.name", "pool.discover.port", "pool.discover.srv", "pool.discover.server", "pool.discover.https",
		"backend.source", "backend.source.name", "backend.source.weight", "backend.source.backup", "backend.source.missing",
		"command.discoveries", "command.discoveries.pool", "command.discoveries.was", "command.discoveries.answered", "command.discoveries.failing", "command.discoveries.text",
	} {
		out[field] = 4
	}
	for _, field := range []string{"", ".id", ".was", ".holder", ".last", ".why", ".placed"} {
		out["command.vips"+field] = 4
	}
	for _, field := range []string{"", ".id", ".was", ".usable", ".why", ".addresses", ".gone"} {
		out["command.nodes"+field] = 4
	}
	for _, field := range []string{
		"accounts", "accounts.id", "accounts.key", "certificates", "certificates.id", "certificates.was", "certificates.certificate", "certificates.private_key", "certificates.until",
		"certificates.due", "certificates.issuer", "certificates.tries", "certificates.error",
		"certificates.refusals", "certificates.refusals.issuer", "certificates.refusals.at", "certificates.refusals.until",
		"certificates.order", "certificates.order.issuer", "certificates.order.url", "certificates.order.private_key", "certificates.order.step",
		"certificates.order.tokens", "certificates.order.tokens.name", "certificates.order.tokens.token", "certificates.order.tokens.answer",
		"certificates.order.challenge", "certificates.order.challenge=http-01", "certificates.order.challenge=tls-alpn-01", "certificates.order.challenge=dns-01",
	} {
		out["command."+field] = 4
	}
	for _, v := range newVariables() {
		out["route.request_headers={"+string(v)+"}"], out["route.response_headers={"+string(v)+"}"] = 4, 4
	}
	for _, kind := range []string{"route", "frontend", "settings"} {
		for _, field := range []string{"", ".on", ".until", ".for", ".allow"} {
			out[kind+".maintenance"+field] = 4
		}
		if kind == "settings" {
			break
		}
		for _, field := range []string{"", ".pages", ".backend_errors"} {
			out[kind+".error_pages"+field] = 4
		}
	}
	for path := range out {
		if field, ok := strings.CutPrefix(path, "route.a"); ok { // access and auth
			out["frontend.a"+field] = 4
		}
	}
	for _, field := range []string{"tenant", "callback_url", "room", "event_id", "raw_data", "via"} {
		out["command.bbb.put_hook."+field] = 3
	}
	for _, field := range []string{
		"pool.type", "pool.type=bbb", "pool.bbb.watching", "pool.bbb.exclusive", "settings.playback_url", "settings.player_url",
		"settings.public_url", "settings.old_secrets_for", "backend.backup", "pool.fallback", "command.changes.from=drain", "command.changes.to=drain",
		"pool.health.port", "pool.health.headers", "pool.health.authorization", "pool.health.body", "pool.health.drain_statuses", "pool.health.drain_header",
	} {
		out[field] = 4
	}
	for _, field := range []string{"tenant", "hook_id"} {
		out["command.bbb.drop_hook."+field] = 3
	}
	return out
}
