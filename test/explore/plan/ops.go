package plan

import (
	"slices"
	"strings"
	"time"
)

// A Scope says in which lanes an operation runs.
type Scope int

// The scopes.
const (
	OnSite Scope = iota
	OnCluster
	Alone
)

func (s Scope) allows(l Lane) bool {
	switch {
	case len(l) != 2:
		return s == Alone && l == Everyone
	case l.IsSite():
		return s == OnSite
	}
	return s == OnCluster && l[0] == 'c'
}

// A Behavior is how a backend responds.
type Behavior string

// The behaviors other than the zero value, which is a good backend. Unless noted, the health check passes.
const (
	Cold     Behavior = "cold"     // good, but slow during its first seconds
	Slow     Behavior = "slow"     // takes a second longer
	Down     Behavior = "down"     // refuses connections
	Sick     Behavior = "sick"     // 500, also for the health check
	Empty    Behavior = "empty"    // 404, also for the health check
	Loops    Behavior = "loops"    // redirects each request to itself, also the health check
	Frozen   Behavior = "frozen"   // never responds, also not to the health check
	Fails    Behavior = "fails"    // 500
	Flaky    Behavior = "flaky"    // 500 for every other request
	NotFound Behavior = "notfound" // 404
	Hangs    Behavior = "hangs"    // never responds
	Resets   Behavior = "resets"   // closes the connection
	Cuts     Behavior = "cuts"     // closes the connection in the middle of the body
)

// IsGood reports whether a backend serves its clients.
func (b Behavior) IsGood() bool { return b == "" || b == Cold }

// An Op is a kind of step.
type Op struct {
	Name     string
	Scope    Scope
	Weight   int           // how often it is chosen, relative to the others in its scope
	Takes    time.Duration // roughly, besides the variant's Lasts
	Fault    bool
	Variants []Variant
	// Edit is set for the operations that change a site in any Way.
	Edit func(Site, Step, Variant) (Edit, bool)
	// Paths returns the paths that a step may name. If it is nil, steps name none.
	Paths func(Site) []string
	// Nodes is the number of nodes that the operation needs.
	Nodes int
}

// FindOp returns the operation with a name, or nil.
func FindOp(name string) *Op {
	i := slices.IndexFunc(Ops, func(op *Op) bool { return op.Name == name })
	if i < 0 {
		return nil
	}
	return Ops[i]
}

// Variant returns the step's variant.
func (s Step) Variant() Variant {
	v, _ := find(FindOp(s.Op).Variants, s.With)
	return v
}

// Lines returns the variant's command lines.
func (v Variant) Lines() []string { return strings.Split(v.Args, ";") }

func named(names ...string) (variants []Variant) {
	for _, name := range names {
		variants = append(variants, Variant{Name: name})
	}
	return variants
}

func allPrefixes(Site) []string { return Prefixes }

func sitePools(s Site) []string { return slices.DeleteFunc(s.Pools(), IsStream) }

func streams(s Site) []string {
	return slices.DeleteFunc(s.Pools(), func(path string) bool { return !IsStream(path) })
}

func bothStreams(Site) []string { return []string{TCP, UDP} }

func rootWithFiles(s Site) []string {
	if slices.ContainsFunc(s.Prefixes(), func(prefix string) bool { return s.Paths[prefix].Fields.Has("files") }) {
		return []string{"/"}
	}
	return nil
}

const (
	canary     = "deploy %name% %new% --id %id% --canary 30,60 --step 3s --min-requests 8 --timeout 10s"
	longCanary = "deploy %name% %new% --id %id% --canary 30,60 --step 9s --min-requests 8 --timeout 10s"
	closeAfter = " --deadline 2s --on-deadline close"
	second     = time.Second
)

const zitadelRoles = "--groups-claim urn:zitadel:iam:org:project:roles"

// claims returns two commands that put a host behind a new provider, the repair, and two commands that remove both.
func claims(rule string, repair ...string) string {
	setUp := []string{
		"add provider %id% --issuer " + Issuer + " --client-id lbnode --client-secret-file secret.txt --ca-file ca.pem --check=false",
		"add route %id% --host " + ClaimsHost + " --pool spare --login %id% " + rule,
	}
	tearDown := []string{"delete route %id%", "delete provider %id%"}
	return strings.Join(slices.Concat(setUp, repair, tearDown), ";")
}

// Ops lists all operations. The placeholders %backend%, %new%, %id%, %node%, %vip% and %index% stand for a backend of the
// pool, new addresses, an unused ID, the step's node, a virtual IP and a change.
var Ops = []*Op{
	{Name: "create", Weight: 16, Takes: 2 * second, Variants: targets, Edit: createEdit, Paths: allPrefixes},
	{Name: "set", Weight: 40, Takes: 2 * second, Variants: Settings, Edit: setEdit, Paths: Site.Prefixes},
	{
		Name: "unset", Weight: 6, Takes: 2 * second, Edit: unsetEdit, Paths: Site.Prefixes,
		Variants: named("access", "auth", "rate_limit", "error_pages", "client_auth", "max_body", "timeouts", "request_headers",
			"response_headers", "compress", "cors", "rewrite", "mirror", "sticky"),
	},
	{Name: "replace", Weight: 3, Takes: 2 * second, Edit: replaceEdit, Paths: Site.Prefixes},
	{Name: "serve-files", Weight: 3, Takes: 2 * second, Edit: filesEdit, Paths: sitePools},
	{Name: "delete", Weight: 3, Takes: 2 * second, Edit: deleteEdit, Paths: Site.Prefixes},
	{Name: "hosts", Weight: 12, Takes: 3 * second, Edit: hostsEdit, Variants: named("alias", "move", "swap", "remove", "redirect", "scheme")},
	{Name: "redirect", Weight: 2, Takes: 2 * second, Edit: redirectEdit, Paths: Site.Prefixes},
	{Name: "account", Weight: 4, Takes: 2 * second, Edit: accountEdit, Paths: Site.Prefixes, Variants: named("add-user", "remove-user", "add-key", "remove-key")},
	{Name: "rebuild", Weight: 2, Takes: 3 * second, Edit: rebuildEdit},
	{Name: "second", Weight: 2, Takes: 2 * second, Edit: secondEdit, Variants: named("files", "pool")},

	{Name: "rollback", Weight: 5, Takes: 2 * second, Variants: []Variant{
		{Name: "plain", Args: "rollback %index%"},
		{Name: "force", Args: "rollback %index% --force"},
	}},
	{Name: "repeat", Weight: 2, Takes: second},
	{Name: "reapply", Weight: 2, Takes: 2 * second}, // the lane's last file, whatever has changed since
	{Name: "omit", Weight: 2, Takes: 2 * second},    // the site's file, without a field that a guard needs
	{Name: "compare", Weight: 2, Takes: second, Variants: []Variant{
		{Name: "listeners", Fields: `listeners=["inside"] priority=3`},
		{Name: "split", Fields: `backend_pool=null split=[{"pool":"spare","weight":3},{"respond":true,"weight":1}] split_by=client_ip respond.status=204`},
		{Name: "tags", Fields: `required_tags=["blue"]`},
		{Name: "primary", Fields: "expected_up=1 close_on_down=true"},
		{Name: "discover", Fields: "discover.name=app.internal discover.port=8080 discover.https=true discover.allow_empty=true discover.server=10.1.0.1:53"},
		{Name: "srv", Fields: "discover.srv=_http._tcp.app.internal discover.server=10.1.0.1:53"},
	}},
	{Name: "reach", Weight: 2, Takes: 2 * second, Variants: []Variant{ // with the site's token
		{Name: "name", Args: "add site %name%/inner http://" + InnerHost + ":80 --rewrite-host backend --strip-prefix /inner --wait=false --force"},
		{Name: "address", Args: "add site %name%/inner 10.0.0.1:80 --rewrite-host " + InnerHost + " --strip-prefix /inner --wait=false --force"},
	}},
	{Name: "claims", Weight: 3, Takes: 3 * second, Variants: []Variant{
		{Name: "unverified", Args: claims("--login-domain example.com", "set provider %id% --trust-unverified-email"), Says: "--trust-unverified-email"},
		{Name: "zitadel", Args: claims("--login-group staff", "set provider %id% "+zitadelRoles), Says: zitadelRoles},
		{Name: "group-paths", Args: claims("--login-group staff", "set route %id% --login-group /staff"), Says: "--login-group"},
		{Name: "too-many-groups", Args: claims("--login-group staff", "set provider %id% --groups-claim roles"), Says: "--groups-claim roles"},
		{Name: "needed-userinfo", Args: claims("--login-group staff"), Says: "userinfo"},
	}},
	{Name: "partners", Weight: 2, Takes: 2 * second, Variants: []Variant{
		{Name: "add", Args: "set network %lane%-partners --add %lab% --description partners"},
		{Name: "remove", Args: "set network %lane%-partners --remove %lab%"},
		{Name: "add-list", Args: "set network %lane%-partners --addresses %lab%,192.0.2.1"},
		{Name: "remove-list", Args: "set network %lane%-partners --addresses-file nobody.txt"},
	}},
	{Name: "maintenance", Weight: 3, Takes: 2 * second, Paths: Site.Prefixes, Variants: []Variant{
		{Name: "on", Args: "maintenance on %name%"},
		{Name: "office", Args: "maintenance on %name% --allow %office%"},
		{Name: "timed", Args: "maintenance on %name% --for 5s", Lasts: 5 * second},
		{Name: "off", Args: "maintenance off %name%"},
	}},
	{Name: "block", Weight: 3, Takes: 4 * second, Variants: []Variant{
		{Name: "on", Args: "block %guest% --force"},
		{Name: "timed", Args: "block %guest% --for 6s", Lasts: 6 * second},
		{Name: "off", Args: "unblock %guest%"},
	}},
	{Name: "release", Weight: 3, Takes: 2 * second, Paths: rootWithFiles},
	{Name: "renew", Weight: 1, Takes: 2 * second, Variants: []Variant{{Name: "wait", Args: "renew certificate %id% --wait"}}},
	{Name: "shut-down", Weight: 30, Takes: 16 * second, Paths: Site.UnusedPools}, // the backends that no route uses
	{Name: "crowd", Weight: 2, Takes: 3 * second, Paths: Site.Prefixes, Variants: []Variant{{Name: "once"}, {Name: "pausing"}, {Name: "lasting", Lasts: 9 * second}}},

	{Name: "add-backend", Weight: 4, Takes: 2 * second, Paths: Site.Pools, Variants: []Variant{
		{Name: "plain", Args: "add backend %new% --pool %name%"},
		{Name: "weight", Args: "add backend %new% --pool %name% --id %id% --weight 3 --tag big --load-factor 2 --max-connections 500"},
		{Name: "backup", Args: "add backend %new% --pool %name% --backup"},
	}},
	{Name: "drain", Weight: 6, Takes: 4 * second, Paths: Site.Pools, Variants: []Variant{
		{Name: "start", Args: "disable backend %backend% --wait=applied"},
		{Name: "weight", Args: "set backend %backend% --weight 0"},
		{Name: "wait", Args: "disable backend %backend% --wait --timeout 12s"},
		{Name: "release", Args: "disable backend %backend% --wait --timeout 12s --sticky release"},
		{Name: "close", Args: "disable backend %backend% --wait" + closeAfter},
		{Name: "delete", Args: "delete backend %backend% --wait --timeout 12s --sticky release"},
		{Name: "delete-close", Args: "delete backend %backend% --wait" + closeAfter},
		{Name: "delete-force", Args: "delete backend %backend% --force"},
	}},
	{Name: "enable", Weight: 4, Takes: 3 * second, Paths: Site.Pools, Variants: []Variant{
		{Name: "wait", Args: "set backend %backend% --weight 1; enable backend %backend% --wait"},
		{Name: "set", Args: "set backend %backend% --weight 1 --admin-state ready"},
	}},
	{Name: "deploy", Weight: 8, Takes: 7 * second, Paths: Site.Pools, Variants: []Variant{
		{Name: "close", Args: "deploy %name% %new% --id %id%" + closeAfter},
		{Name: "keep", Args: "deploy %name% %new% --id %id% --deadline 2s"},
		{Name: "wait", Args: "deploy %name% %new% --id %id% --timeout 15s"},
		{Name: "tag", Args: "add backend %new% --pool %name% --admin-state init --tag %id%; deploy %name% --tag %id% --id %id%" + closeAfter},
		{Name: "down", Args: "deploy %name% %new% --id %id% --timeout 5s", Behavior: Down},
		{Name: "sick", Args: "deploy %name% %new% --id %id% --timeout 5s", Behavior: Sick},
		{Name: "empty", Args: "deploy %name% %new% --id %id% --timeout 5s", Behavior: Empty},
		{Name: "loops", Args: "deploy %name% %new% --id %id% --timeout 5s", Behavior: Loops},
	}},
	{Name: "canary", Weight: 7, Takes: 11 * second, Paths: sitePools, Variants: []Variant{
		{Name: "good", Args: canary + closeAfter},
		{Name: "good-keep", Args: canary + " --deadline 2s"},
		{Name: "good-long", Args: longCanary + closeAfter, Lasts: 10 * second},
		{Name: "slow", Args: longCanary, Behavior: Slow, Lasts: 10 * second},
		{Name: "cold", Args: canary + " --warm-up 6s" + closeAfter, Behavior: Cold, Lasts: 6 * second},
		{Name: "pause", Args: canary + " --wait=false; rollout pause %id%; rollout resume %id%; rollout promote %id%"},
		{Name: "abort", Args: canary + " --wait=false; rollout abort %id% --force"},
		{Name: "fails", Args: canary, Behavior: Fails},
		{Name: "flaky", Args: canary, Behavior: Flaky},
		{Name: "notfound", Args: canary, Behavior: NotFound},
		{Name: "hangs", Args: canary, Behavior: Hangs},
		{Name: "resets", Args: canary, Behavior: Resets},
		{Name: "cuts", Args: canary, Behavior: Cuts},
	}},
	{Name: "deploy-unused", Weight: 20, Takes: 4 * second, Paths: Site.UnusedPools, Variants: []Variant{
		{Name: "plain", Args: "deploy %name% %new% --id %id% --deadline 1s"},
	}},
	{Name: "abort", Weight: 3, Takes: 10 * second, Fault: true, Paths: sitePools, Variants: []Variant{
		{Name: "old-down", Args: "deploy %name% %new% --id %id% --canary 50 --wait=false; rollout abort %id% --force"},
	}},
	{Name: "misconfigure", Weight: 3, Takes: 6 * second, Paths: sitePools, Variants: []Variant{
		{Name: "tls", Args: "set pool %name% --tls-server-name 192.0.2.9", Needs: "tls"},
		{Name: "proxy", Args: "set pool %name% --proxy-protocol v1 --protocol http1"},
	}},
	{Name: "mistake", Weight: 4, Takes: 12 * second, Fault: true, Paths: sitePools, Variants: []Variant{
		{Name: "fails", Args: "set site %name% %new% --undo-on-failure --wait=false", Behavior: Fails},
		{Name: "twice", Args: "set site %name% %new% --undo-on-failure --wait=false", Behavior: Fails, Lasts: 6 * second},
		{Name: "notfound", Args: "set site %name% %new% --undo-on-failure --wait=false", Behavior: NotFound},
		{Name: "down", Args: "set site %name% %new% --undo-on-failure --wait=false --force", Behavior: Down},
	}},

	{Name: "stream", Weight: 4, Takes: 4 * second, Paths: bothStreams, Variants: []Variant{
		{Name: "plain", Args: "add pool %name% --health-type %path%; add backend %new% --pool %name%; add stream %name% --protocol %path% --port %port% --pool %name%"},
		{
			Name: "checked",
			Args: "add pool %name% --health-type %path% --health-send ping\\n --health-expect pong --close-on-down; add backend %new% --pool %name%;" +
				"add stream %name% --protocol %path% --port %port% --pool %name% --retries 3 --timeout-connect 3s --timeout-idle 20s",
			Fields: "close_on_down=true",
		},
		{
			Name:   "sni",
			Args:   "add pool %name% --health-type tcp; add backend %new% --pool %name%; add stream %name% --port 443 --sni db.%lane%.test --alpn echo --pool %name%",
			Fields: "sni=true", Needs: TCP,
		},
		{
			Name: "terminate",
			Args: "add certificate %id% --names db.%lane%.test --issuer local --key-type ecdsa --wait; add pool %name% --health-type tcp;" +
				"add backend %new% --pool %name%; add stream %name% --port %port% --terminate-tls --pool %name%",
			Fields: "terminate_tls=true", Needs: TCP,
		},
	}},
	{Name: "set-stream", Weight: 4, Takes: 2 * second, Paths: streams, Variants: []Variant{
		{Name: "allow", Args: "set stream %name% --allow %office%", Fields: `access.allow=["%office%"]`},
		{Name: "deny", Args: "set stream %name% --deny %public%", Fields: `access.deny=["%public%"]`},
		{Name: "open", Args: `set stream %name% --allow "" --deny ""`, Fields: "access=null"},
		{Name: "limits", Args: "set stream %name% --max-connections 500 --max-connections-per-client 100"},
		{Name: "algorithm", Args: "set stream %name% --algorithm ip_hash"},
		{Name: "split", Args: `set stream %name% --pool "" --split %name%=1 --split-by client_ip; set stream %name% --pool %name% --split "" --split-by ""`},
		{Name: "delete", Args: "delete stream %name%; delete pool %name% --force"},
	}},

	{Name: "backend-fault", Weight: 8, Takes: 4 * second, Fault: true, Paths: Site.Pools, Variants: []Variant{
		{Name: "down", Behavior: Down, Lasts: 10 * second},
		{Name: "sick", Behavior: Sick, Lasts: 10 * second},
		{Name: "fails", Behavior: Fails, Lasts: 8 * second},
		{Name: "frozen", Behavior: Frozen, Lasts: 10 * second},
		{Name: "resets", Behavior: Resets, Lasts: 6 * second},
		{Name: "cuts", Behavior: Cuts, Lasts: 6 * second},
	}},
	{Name: "outage", Weight: 5, Takes: 5 * second, Fault: true, Paths: Site.Pools, Variants: []Variant{
		{Name: "restart", Behavior: Down, Lasts: 1500 * time.Millisecond},
		{Name: "down", Behavior: Down, Lasts: 40 * second},
		{Name: "fails", Behavior: Fails, Lasts: 40 * second},
		{Name: "hangs", Behavior: Hangs, Lasts: 40 * second},
		{Name: "resets", Behavior: Resets, Lasts: 40 * second},
		{Name: "cuts", Behavior: Cuts, Lasts: 40 * second},
	}},
	{Name: "lose-files", Weight: 14, Takes: 2 * second, Fault: true, Paths: rootWithFiles, Variants: []Variant{
		{Name: "missing", Lasts: 40 * second},
		{Name: "missing-on-node", Lasts: 40 * second},
		{Name: "emptied", Lasts: 40 * second},
	}},
	{Name: "skip-node", Weight: 1, Takes: 40 * second, Fault: true, Nodes: 3, Paths: rootWithFiles},

	{Name: "reload", Scope: OnCluster, Weight: 8, Takes: 6 * second, Variants: []Variant{
		{Name: "reload", Args: "node reload %node%"},
		{Name: "upgrade", Args: "node upgrade %node%"},
		{Name: "wrong-address", Args: "node reload %node%", Fields: "dns-addr=10.9.9.9:53"},
		{Name: "wrong-directory", Args: "node reload %node%", Fields: "data-dir=elsewhere"},
		{Name: "wrong-network", Args: "node reload %node%", Fields: "cluster-addr=127.0.0.1:7946"},
	}},
	{Name: "restart", Scope: OnCluster, Weight: 4, Takes: 15 * second},
	{Name: "drain-node", Scope: OnCluster, Weight: 4, Takes: 10 * second, Nodes: 3, Variants: []Variant{{Name: "briefly", Args: "node drain %node%; node undrain %node%"}}},
	{Name: "move-vip", Scope: OnCluster, Weight: 4, Takes: 6 * second, Nodes: 3, Variants: []Variant{
		{Name: "move", Args: "move vip %vip% --to %node%"},
		{Name: "prefer", Args: "set vip %vip% --nodes %nodes% --failback"},
	}},
	{Name: "lone-vip", Scope: OnCluster, Weight: 1, Takes: 6 * second, Nodes: 3, Variants: []Variant{
		{Name: "typo", Args: `set vip %vip% --nodes %node%,lb9; set vip %vip% --nodes ""`},
	}},
	{Name: "rotate-key", Scope: OnCluster, Weight: 1, Takes: 6 * second, Variants: []Variant{
		{Name: "whole", Args: "cluster key install --file %id%.key; cluster key use %new%; cluster key remove %old%"},
	}},
	{Name: "upgrade", Scope: OnCluster, Takes: 12 * second, Variants: []Variant{{Name: "rolling", Args: "node upgrade %node%"}}},
	{Name: "wait", Scope: OnCluster, Takes: 5 * second},
	{Name: "chore", Scope: OnCluster, Weight: 12, Takes: 5 * second, Variants: chores},
	{Name: "node-fault", Scope: OnCluster, Weight: 14, Takes: 8 * second, Fault: true, Variants: []Variant{
		{Name: "kill", Lasts: 4 * second},
		{Name: "kill-all", Lasts: 2 * second},
		{Name: "freeze", Lasts: 4 * second},
		{Name: "unplug", Lasts: 8 * second},
		{Name: "partition", Lasts: 12 * second},
		{Name: "lose-packets", Lasts: 10 * second},
		{Name: "cut-backends", Lasts: 12 * second},
		{Name: "fill-disk", Lasts: 12 * second},
		{Name: "starve", Lasts: 10 * second},
	}},
	{Name: "service-fault", Scope: OnCluster, Weight: 2, Takes: 4 * second, Fault: true, Variants: []Variant{
		{Name: "provider", Lasts: 10 * second},
		{Name: "hook", Lasts: 6 * second},
		{Name: "spare", Lasts: 10 * second},
	}},

	{Name: "backup", Scope: Alone, Takes: second, Variants: []Variant{{Name: "save", Args: "snapshot save lb.backup --force"}}},
	{Name: "restore", Scope: Alone, Weight: 4, Takes: 4 * second, Variants: []Variant{
		{Name: "whole", Args: "snapshot restore lb.backup --yes --key-file backup.key --force"},
		{Name: "keep", Args: "snapshot restore lb.backup --yes --key-file backup.key --keep token"},
	}},
	{Name: "rebuild-cluster", Scope: Alone, Weight: 2, Takes: 6 * second, Variants: []Variant{{
		Name: "from-backup",
		Args: "snapshot save now.backup --force; snapshot restore empty.backup --yes --key-file empty.key --force; snapshot restore now.backup --yes --key-file cluster.key --force",
	}}},
	{Name: "export", Scope: Alone, Weight: 4, Takes: 3 * second, Variants: []Variant{
		{Name: "sites", Args: "export --sites; apply --file export.yaml --prune"},
		{Name: "objects", Args: "export; apply --file export.yaml"},
	}},
	{Name: "end-sessions", Scope: Alone, Weight: 3, Takes: 2 * second, Variants: []Variant{
		{Name: "all", Args: "set provider company --end-sessions"},
		{Name: "undone", Args: "set provider company --end-sessions; rollback %index%"},
	}},
	{Name: "maintenance-all", Scope: Alone, Weight: 1, Takes: 3 * second, Variants: []Variant{{Name: "briefly", Args: "maintenance on --all; maintenance off --all"}}},
}

// chores lists commands that concern no client.
var chores = []Variant{
	{Name: "leader", Args: "cluster transfer-leader"},
	{Name: "listener", Args: "add listener %id% --port 8081 --protocol http; set listener %id% --port 8082 --host other.test; delete listener %id%"},
	{Name: "listener-tls", Args: "add listener %id% --port 8444 --protocol https --http3 --certificate proxy --proxy-protocol-from 192.0.2.9; delete listener %id%"},
	{Name: "listener-shared", Args: "add listener %id% --port 80 --host other.test; delete listener %id%"},
	{
		Name: "vip",
		Args: "add vip 10.0.0.200 --id %id% --interface eth0 --mode neighbour --declared-ports-only; add listener %id% --address 10.0.0.200 --port 8083;" +
			"delete listener %id%; delete vip %id%",
	},
	{Name: "vip-lease", Args: "set vip %vip% --lease 2s"},
	{Name: "vip-claim", Args: "set vip %vip% --without-quorum claim"},
	{Name: "vip-keep", Args: "set vip %vip% --without-quorum keep"},
	{Name: "notifier", Args: "test notifier hook; set notifier hook --level note; add notifier %id% --url-file hook.txt --level critical; delete notifier %id%"},
	{
		Name: "token",
		Args: "token create %id% --role viewer --description test --expires-in 1h; token set %id% --role operator --pool spare --expires-at 2099-01-01T00:00:00Z;" +
			"token rotate %id%; token delete %id%",
	},
	{Name: "provider", Args: "set provider company --session-lifetime 6h --groups-claim groups --scope email --scope groups --trust-unverified-email"},
	{
		Name: "provider-roles",
		Args: "set provider company --admin-group root --admin-email root@example.com --admin-domain root.example --admin-everyone=false" +
			" --operator-email ops@example.com --operator-domain ops.example --operator-everyone=false" +
			" --viewer-group guests --viewer-email eve@example.com --viewer-domain example.net --viewer-everyone=false",
	},
	{Name: "provider-other", Args: "add provider %id% --issuer " + Issuer + " --client-id other --client-secret-file secret.txt --ca-file ca.pem --check=false; delete provider %id%"},
	{Name: "proxies", Args: `set settings --trusted-proxies 192.0.2.9; set settings --trusted-proxies ""`},
	{Name: "fence", Args: "set settings --fence-after 1h --undo-failed-changes=false; node reload %node%; set settings --fence-after 0s"},
	{Name: "network", Args: "add network %id% --addresses 192.0.2.0/24; delete network %id%"},
	{
		Name: "certificate",
		Args: "add certificate %id% --cert-file proxy.pem --key-file proxy.key --host other.test --hosts-only; set certificate %id% --host else.test;" +
			"delete certificate %id%",
	},
	{Name: "issuer", Args: "add issuer %id% --directory local; set issuer %id% --email ops@example.com; delete issuer %id% --force"},
	{
		Name: "route",
		Args: "add frontend %id% --host other.test; add route %id% --host other.test --scheme http --client 192.0.2.0/24 --path /x --path-type exact --method GET" +
			" --header X-Beta=1 --query v=2 --priority 5 --split spare=1 --split gate=1 --split-by client_ip; set route %id% --split spare=1; delete route %id%; delete frontend %id%",
	},
	{
		Name: "route-redirect",
		Args: "add route %id% --host other.test --redirect 302 --redirect-scheme https --redirect-host else.test --redirect-port 8443 --redirect-path /x" +
			" --redirect-strip-query --redirect-always; maintenance on --route %id%; maintenance off --route %id%; delete route %id%",
	},
	{Name: "frontend", Args: "add frontend %id% --host other.test --tag big; maintenance on --frontend %id%; maintenance off --frontend %id%; delete frontend %id%"},
	{Name: "stream", Args: "add stream %id% --port 7100 --last-port 7103 --same-port --address 10.0.0.200 --proxy-protocol-from 192.0.2.9 --pool spare; delete stream %id%"},
	{Name: "stream-udp", Args: "add stream %id% --protocol udp --port 7100 --responses 1 --pool spare; delete stream %id%"},
	{Name: "invite", Args: "node invite"},
}

// Setup lists the commands that run before the first step.
var Setup = []string{
	"add issuer local --directory local",
	"add backend " + GateAddress + " --pool gate",
	"add backend " + SpareAddress + " --pool spare",
	"add certificate proxy --cert-file proxy.pem --key-file proxy.key",
	"add route plain --host " + PlainHost + " --pool spare",
	"add route inner --host " + InnerHost + " --allow 10.0.0.0/29 --respond 200 --respond-body " + InnerHost,
	"add listener inside --port 8079",
	"add notifier hook --url " + HookURL,
	"add provider company --issuer " + Issuer + " --client-id lbnode --client-secret-file secret.txt --ca-file ca.pem --operator-group staff",
}
