package main

import (
	"slices"
	"strings"

	"github.com/lbnode/lbnode/test/fieldtest"
)

// The reasons why no plan of test/explore uses a command, a flag or a field.
const (
	onlyReads    = "it changes nothing in the cluster"
	forBBB       = "it needs BigBlueButton servers, and test/e2e has those"
	forSources   = "it needs lbagent or lbkube, which have their own random tests"
	needsDNS     = "it needs a name server"
	needsACME    = "it needs a public CA"
	needsServer  = "it needs a mail server, a database or a gRPC health service"
	needsAccess  = "it only says how to reach the API, or how to print"
	otherCommand = "plans write it through an argument or another command"
	// These are gaps. Close one by teaching the plans, not by adding to this list.
	notYet = "the plans' model of sites and nodes cannot follow it yet"
)

// unexploredCommandsWhole holds the commands whose flags need no excuse of their own.
var unexploredCommandsWhole = fieldtest.Excuses{
	onlyReads: `callback/list cluster/key/list cluster/status completion/{bash,fish,zsh} context/{delete,list,set,unset,use} debug events example
		explain hash history/diff import/{haproxy,nginx} keygen rollout/follow schema snapshot/{inspect,schedule} status tail token/{list,mint,whoami} top
		validate version watch`,
	"it only says that backends alone can be enabled and disabled": `
		disable/{certificate,frontend,issuer,listener,network,notifier,pool,provider,route,source,stream,vip,zone}
		enable/{certificate,frontend,issuer,listener,network,notifier,pool,provider,route,source,stream,vip,zone}`,
	forBBB:     "callback/{drop,retry} end/{meeting,meetings} import/b3scale",
	forSources: "add/source set/source delete/source confirm/source",
	needsDNS:   "add/zone set/zone delete/zone",
	notYet:     "claim/vip node/{leave,remove}",
}

var unexploredFlags = fieldtest.Excuses{
	needsAccess: "--{api,ca-file,client-cert-file,client-key-file,color,context,json,token,token-file,yes}",
	onlyReads: `--dry history--{before,id,interval,kind,limit,no-headers,sort-by,watch} node/invite--list
		plan--{agree-tos,email,prune}`,
	forBBB: `backend--{agent-ref,max-attendees,max-meetings,secret} settings--{old-secrets-for,playback-url,player-url,public-url}
		site--{account-ref,attendee-quota,attendees-limit,bbb-secret,create-default,create-override,disabled,exclusive,join-default,join-override,key}
		site--{max-duration,meeting-quota,move-after,poll,presentation-force,presentation-url,recording-visibility,secret,shared-ids,type,watching}
		site--{young-attendees,young-for}`,
	forSources: "token--source",
	needsDNS:   "site--discover-{allow-empty,https,name,port,server,srv}",
	needsACME: `apply--{agree-tos,email} site--{agree-tos,email} issuer--{account-key-file,ca-file,challenge,eab-hmac-key-file,eab-kid,hosts,profile}
		issuer--dns-{algorithm,key,provider,resolver,secret-file,server,wait,webhook,zone}`,
	needsServer:  "notifier--{from,to} site--{expected-up,health-service,health-user} stream--starttls",
	otherCommand: "site--id",
	notYet: `--if-match backend--address certificate--{as-fallback,listener} cluster/key/{remove--force,use--force} node/invite--{address,revoke}
		site--listener snapshot/restore--other-cluster token--force vip--address`,
}

var unexploredFields = fieldtest.Excuses{
	otherCommand: `backend.address backend.drain.{deadline,on_deadline,sticky} certificate.id issuer.id listener.id network.id notifier.id
		provider.{id,session_key} settings.id settings.maintenance.on site.{id,main_host,overrides} site.health.explicit
		site.maintenance.{allow,for,on,until} stream.id token.id vip.address`,
	forBBB: `backend.bbb.{agent_ref,max_attendees,max_meetings,secrets} settings.{old_secrets_for,playback_url,player_url,public_url} site.{key,secret,type}
		site.bbb.{account_ref,attendee_quota,attendees_limit,create_default,create_override,default_presentation.force,default_presentation.url}
		site.bbb.{disabled,exclusive,join_default,join_override,max_duration,meeting_quota,move_after,poll,recording_visibility,secrets,shared_ids}
		site.bbb.{watching,young_attendees,young_for}`,
	forSources: "source.{addresses,backend_addresses,description,expire_after,hosts,id,max_objects,ports,uses} token.source",
	needsDNS:   "zone.{answers,id,point,ttl} zone.update.{algorithm,key,secret,server}",
	needsACME: `issuer.{account_key,ca,challenge,eab.hmac_key,eab.kid,hosts,profile}
		issuer.dns.{algorithm,key,provider,resolver,secret,server,wait,webhook,zone}`,
	needsServer: "notifier.{from,to} site.{health.service,health.user} stream.starttls",
	notYet: `certificate.{fallback,listeners} settings.maintenance.{allow,for,until}
		stream.split.{pool,respond,weight}`,
}

// unexploredCommands returns the excuses for commands and flags.
func unexploredCommands() fieldtest.Excuses {
	all := fieldtest.Excuses{}
	for _, excuses := range []fieldtest.Excuses{unexploredCommandsWhole, unexploredFlags} {
		for reason, names := range excuses {
			all[reason] += " " + names
		}
	}
	return all
}

func unexploredAsAWhole(command string) bool {
	for _, names := range unexploredCommandsWhole {
		for word := range strings.FieldsSeq(names) {
			prefix, ends, _ := strings.Cut(strings.TrimSuffix(word, "}"), "{")
			if end, ok := strings.CutPrefix(command, prefix); ok && slices.Contains(strings.Split(ends, ","), end) {
				return true
			}
		}
	}
	return false
}
