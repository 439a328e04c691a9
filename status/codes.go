package status

import (
	"time"

	"github.com/lbnode/lbnode/api"
)

const (
	downDelay    = 9 * time.Second // so that restarts and elections go unreported
	rollingDelay = time.Minute     // for states that the nodes pass through while they are restarted in turn
)

// poolTroubles lists the findings that a pool without usable backends replaces.
var poolTroubles = []*Code{BackendsFailing, PoolOnBackups, PoolTooFewUp, PoolFallenBack, Errors, Unanswered}

// The cluster and its members.
var (
	NoCluster = declare(Code{
		Name: "no_cluster", Level: api.LevelCritical,
		Summary: "The node has not joined a cluster",
	})
	NoLeader = declare(Code{
		Name: "no_leader", Level: api.LevelCritical, Delay: downDelay, Down: true,
		Summary: "The cluster has no leader and cannot accept changes",
	})
	VotersDown = declare(Code{
		Name: "voters_down", Level: api.LevelWarning, Delay: downDelay, Down: true,
		Summary: "Voters are down. Each has its own event",
	})
	NodeDown = declare(Code{
		Name: "node_down", Level: api.LevelWarning, Delay: downDelay, Down: true,
		Summary: "A node without a vote is down",
	})
	ActingAlone = declare(Code{
		Name: "acting_alone", Level: api.LevelWarning, Delay: downDelay, Down: true,
		Summary: "A node without a leader follows its own health checks and DNS lookups",
	})
	SingleVoter = declare(Code{
		Name: "single_voter", Level: api.LevelNote, NoEvents: true,
		Summary: "The cluster has only one voter",
	})
	TwoVoters = declare(Code{
		Name: "two_voters", Level: api.LevelNote, NoEvents: true,
		Summary: "The cluster has only two voters",
	})
	VersionsDiffer = declare(Code{
		Name: "versions_differ", Level: api.LevelNote, NoEvents: true,
		Summary: "The nodes run different versions",
	})
	Stale = declare(Code{
		Name: "stale", Level: api.LevelWarning, NoEvents: true,
		Summary: "The node has not caught up with the leader",
	})
	StateDiffers = declare(Code{
		Name: "state_differs", Level: api.LevelCritical,
		Summary: "A node's replicated state differs from that of the others",
	})
	NodeDrained = declare(Code{
		Name: "node_drained", Level: api.LevelNote, Delay: rollingDelay,
		Summary: "A node is drained",
	})
	MoreFindings = declare(Code{
		Name: "more_findings", Level: api.LevelWarning,
		Summary: "Over 500 findings are open, and the rest get no events. This code appears only in events",
	})
	NodeImpaired = declare(Code{
		Name: "node_impaired", Level: api.LevelWarning, Requests: FailedRequests,
		Summary: "A node is cut off from backends or clients. Critical if it holds a virtual IP",
	})
	NodeCloned = declare(Code{
		Name: "node_cloned", Level: api.LevelCritical,
		Summary: "Two processes run as the same node",
	})
	UDPBlocked = declare(Code{
		Name: "udp_blocked", Level: api.LevelWarning,
		Summary: "A node reaches most other nodes over TCP, but not over UDP",
	})
	JoinIgnored = declare(Code{
		Name: "join_ignored", Level: api.LevelNote,
		Summary: "A node ignores `--join`, because it has a cluster of its own",
	})
)

// Pools.
var (
	BackendsFailing = declare(Code{
		Name: "backends_failing", Level: api.LevelWarning, Role: Weakness, Requests: FailedRequests,
		Summary:  "Some backends of a pool are down",
		Explains: []*Code{PoolOnBackups},
	})
	PoolOnBackups = declare(Code{
		Name: "pool_on_backups", Level: api.LevelWarning, Role: Weakness, Requests: FailedRequests,
		Summary: "A pool has only backup backends left",
	})
	PoolTooFewUp = declare(Code{
		Name: "pool_too_few_up", Level: api.LevelWarning, Role: Weakness, Requests: FailedRequests,
		Summary:  "A pool has fewer usable backends than `expected_up`",
		Explains: []*Code{BackendsFailing, PoolOnBackups},
	})
	PoolTooManyUp = declare(Code{
		Name: "pool_too_many_up", Level: api.LevelWarning,
		Summary: "A pool has more usable backends than `expected_up`",
	})
	PoolFallenBack = declare(Code{
		Name: "pool_fallen_back", Level: api.LevelWarning, Role: Weakness, Requests: FailedRequests,
		Summary:  "A pool's requests go to its fallback pool",
		Explains: []*Code{BackendsFailing, PoolOnBackups, PoolTooFewUp},
	})
	PoolFailing = declare(Code{
		Name: "pool_failing", Level: api.LevelCritical, Role: Outage, Requests: FailedRequests,
		Summary:  "All backends of a pool are down, and are tried anyway",
		Explains: poolTroubles,
	})
	PoolUnusable = declare(Code{
		Name: "pool_unusable", Level: api.LevelCritical, Role: Outage, Requests: FailedRequests,
		Summary:  "A pool that is in use has no usable backend",
		Explains: poolTroubles,
	})
	PoolEmpty = declare(Code{
		Name: "pool_empty", Level: api.LevelCritical, Role: Outage, Requests: FailedRequests,
		Summary:  "A pool that is in use has no backends. A warning if a source owns the pool",
		Explains: poolTroubles,
	})
	PoolOverloaded = declare(Code{
		Name: "pool_overloaded", Level: api.LevelWarning, Role: Outage, Requests: AllRequests,
		Summary:  "A pool is [overloaded](../guides/overload.md) and has a limit. Critical if most requests of established visitors are refused",
		Explains: []*Code{Unanswered},
	})
	PoolChecksCookies = declare(Code{
		Name: "pool_checks_cookies", Level: api.LevelNote, NoEvents: true, Requests: AllRequests,
		Summary: "A pool's [cookie check](../guides/overload.md) is active",
	})
	DiscoveryFailing = declare(Code{
		Name: "discovery_failing", Level: api.LevelWarning,
		Summary:  "A pool's DNS lookups fail",
		Explains: []*Code{DiscoveryIncomplete},
	})
	DiscoveryIncomplete = declare(Code{
		Name: "discovery_incomplete", Level: api.LevelWarning,
		Summary: "A pool's DNS lookup yielded only some backends",
	})
	FallbackCycle = declare(Code{
		Name: "fallback_cycle", Level: api.LevelNote,
		Summary: "Stored fallback pools form a cycle",
	})
)

// Traffic.
var (
	Errors = declare(Code{
		Name: "errors", Level: api.LevelWarning, Role: Symptom, Requests: FailedRequests,
		Summary:  "Requests [fail](findings.md#failed-requests). Critical from half of them",
		Explains: []*Code{Unanswered, BackendSlow, BackendDiffers},
	})
	Unanswered = declare(Code{
		Name: "unanswered", Level: api.LevelWarning, Role: Symptom, Requests: AllRequests,
		Summary:  "Requests get no complete response. Critical from half of them",
		Explains: []*Code{BackendSlow, BackendDiffers},
	})
	BackendSlow = declare(Code{
		Name: "backend_slow", Level: api.LevelWarning, Role: Symptom, Requests: AllRequests,
		Summary:  "A backend is far slower than another in its pool",
		Explains: []*Code{BackendDiffers},
	})
	BackendDiffers = declare(Code{
		Name: "backend_differs", Level: api.LevelWarning, Role: Symptom, Requests: AllRequests,
		Summary: "A backend gives far more 4xx statuses than another in its pool",
	})
	RateLimitShared = declare(Code{
		Name: "rate_limit_shared", Level: api.LevelWarning, Merged: true,
		Summary: "A [rate limit](actions.md#rate-limits) that all clients share rejects many of them",
	})
	JWKSFailing = declare(Code{
		Name: "jwks_failing", Level: api.LevelCritical, FromNodes: true, Requests: FailedRequests,
		Summary: "Nodes cannot fetch a JWT issuer's keys. A warning while they have older keys",
	})
)

// Changes and their writers.
var (
	Unconfirmed = declare(Code{
		Name: "unconfirmed", Level: api.LevelNote,
		Summary: "A change will be rolled back unless it is confirmed",
	})
	ChangeFailing = declare(Code{
		Name: "change_failing", Level: api.LevelWarning, Role: Cause,
		Summary: "Clients get [much worse responses](changes.md#verdicts) since a change. Critical if most requests fail without being refused",
	})
	ChangeUndone = declare(Code{
		Name: "change_undone", Level: api.LevelWarning,
		Summary: "The cluster has undone a change that made requests fail, within the last five minutes",
	})
	Maintenance = declare(Code{
		Name: "maintenance", Level: api.LevelNote,
		Summary: "A route, a frontend or everything is in maintenance",
	})
	PathUnguarded = declare(Code{
		Name: "path_unguarded", Level: api.LevelWarning, NoEvents: true,
		Summary: "A [path from an older version](../runbooks/upgrade.md#settle-the-guards-of-paths) lacks the access list or login of the enclosing path. A note until all nodes are upgraded",
	})
	PathGuardUnclear = declare(Code{
		Name: "path_guard_unclear", Level: api.LevelNote, NoEvents: true,
		Summary: "A [path from an older version](../runbooks/upgrade.md#settle-the-guards-of-paths) may have lost its own access list, login or rate limit, or may have an outdated copy",
	})
	GuardBypassed = declare(Code{
		Name: "guard_bypassed", Level: api.LevelWarning, NoEvents: true,
		Summary: "A protected file or backend path has a [second URL](warnings.md#second-urls) that admits more clients. A note unless anyone gets the files of a whole protected route, and the open route is not marked as public",
	})
	RolloutPaused = declare(Code{
		Name: "rollout_paused", Level: api.LevelWarning,
		Summary: "A rollout waits for an operator",
	})
	SourceFailing = declare(Code{
		Name: "source_failing", Level: api.LevelWarning,
		Summary: "A source's writer cannot read its platform",
	})
	SourceSilent = declare(Code{
		Name: "source_silent", Level: api.LevelWarning,
		Summary:  "A source's writer has stopped reporting",
		Explains: []*Code{SourceFailing},
	})
	SourceHeld = declare(Code{
		Name: "source_removals_held", Level: api.LevelWarning,
		Summary: "A writer lost most of its groups at once, so their removal is held back",
	})
	GroupInvalid = declare(Code{
		Name: "source_group_invalid", Level: api.LevelWarning,
		Summary: "A source's group has an error",
	})
	GroupConflicts = declare(Code{
		Name: "source_group_conflict", Level: api.LevelWarning,
		Summary: "Two groups declare the same object differently",
	})
)

// Ports and certificates.
var (
	PortFailed = declare(Code{
		Name: "port_failed", Level: api.LevelCritical, FromNodes: true,
		Summary: "Nodes cannot open the port of a listener or stream. A warning if other nodes can",
	})
	PortConflict = declare(Code{
		Name: "port_conflict", Level: api.LevelCritical,
		Summary: "Stored streams claim the same port",
	})
	NoTLSListener = declare(Code{
		Name: "no_tls_listener", Level: api.LevelWarning,
		Summary: "A node has certificates but no HTTPS port",
	})
	CertificateRefused = declare(Code{
		Name: "certificate_refused", Level: api.LevelWarning,
		Summary: "A certificate could not be issued",
	})
	CertificateExpires = declare(Code{
		Name: "certificate_expires", Level: api.LevelWarning,
		Summary: "A certificate has less than a fifth of its lifetime left",
	})
	CertificateExpired = declare(Code{
		Name: "certificate_expired", Level: api.LevelCritical,
		Summary:  "A certificate has expired. A warning if others cover its names",
		Explains: []*Code{CertificateExpires},
	})
	CertificateNotYetValid = declare(Code{
		Name: "certificate_not_yet_valid", Level: api.LevelCritical,
		Summary: "A certificate is not valid yet",
	})
	CertificateMissing = declare(Code{
		Name: "certificate_missing", Level: api.LevelWarning, Merged: true,
		Summary: "A host [lacks a certificate](findings.md#missing-certificates). Critical if it requires HTTPS and handshakes fail",
	})
	CertificateUnusable = declare(Code{
		Name: "certificate_unusable", Level: api.LevelCritical, Merged: true,
		Summary:  "A node cannot load a stored certificate",
		Explains: []*Code{CertificateMissing},
	})
)

// Virtual IPs.
var (
	VIPWithoutHolder = declare(Code{
		Name: "vip_without_holder", Level: api.LevelCritical, First: true,
		Summary:  "No node holds a virtual IP",
		Explains: []*Code{VIPCannotFailOver},
	})
	VIPTwoHolders = declare(Code{
		Name: "vip_two_holders", Level: api.LevelCritical, First: true,
		Summary:  "Several nodes hold a virtual IP",
		Explains: []*Code{VIPCannotFailOver},
	})
	VIPConflict = declare(Code{
		Name: "vip_conflict", Level: api.LevelCritical, First: true,
		Summary: "Another host answers for a virtual IP",
	})
	VIPCannotFailOver = declare(Code{
		Name: "vip_cannot_fail_over", Level: api.LevelWarning,
		Summary: "A virtual IP has only one eligible node. A note if the cause is a cluster of two voters",
	})
	VIPHookFailed = declare(Code{
		Name: "vip_hook_failed", Level: api.LevelCritical,
		Summary: "A node's `vip-hook` failed",
	})
	VIPWithoutLease = declare(Code{
		Name: "vip_without_lease", Level: api.LevelWarning,
		Summary: "A node holds a virtual IP without a majority of the voters",
	})
	VIPFilterOff = declare(Code{
		Name: "vip_filter_off", Level: api.LevelWarning,
		Summary: "A node cannot use its kernel filter",
	})
	VIPPortsOpen = declare(Code{
		Name: "vip_ports_open", Level: api.LevelWarning,
		Summary: "A node cannot close the undeclared ports of a virtual IP",
	})
	VIPCannotClaim = declare(Code{
		Name: "vip_cannot_claim", Level: api.LevelWarning,
		Summary: "A node with `vip-hook` treats `claim` as `keep`",
	})
	VIPMisconfigured = declare(Code{
		Name: "vip_misconfigured", Level: api.LevelWarning,
		Summary: "No node matches a virtual IP's interface or nodes",
	})
)

// A node's resources.
var (
	DiskFull = declare(Code{
		Name: "disk_full", Level: api.LevelWarning,
		Summary: "A node's disk is full",
	})
	DiskStalled = declare(Code{
		Name: "disk_stalled", Level: api.LevelWarning,
		Summary: "A node's disk does not respond",
	})
	FilesUnavailable = declare(Code{
		Name: "files_unavailable", Level: api.LevelWarning, Merged: true,
		Summary: "A node lacks the directory that a route serves, or may not read it",
	})
	FilesMissing = declare(Code{
		Name: "files_missing", Level: api.LevelWarning, FromNodes: true,
		Summary: "A directory [lacks the files](../guides/files.md#when-a-release-goes-wrong) that its clients ask for",
	})
	FilesDiffer = declare(Code{
		Name: "files_differ", Level: api.LevelWarning, FromNodes: true,
		Summary: "The nodes have served [different releases](../guides/files.md#when-a-release-goes-wrong) of a directory for two minutes",
	})
	DiskFailing = declare(Code{
		Name: "disk_failing", Level: api.LevelCritical,
		Summary:  "A node's disk fails or is read-only",
		Explains: []*Code{DiskStalled},
	})
	LogDamaged = declare(Code{
		Name: "log_damaged", Level: api.LevelCritical,
		Summary:  "A node's Raft log is damaged",
		Explains: []*Code{DiskStalled, DiskFailing},
	})
	DescriptorsScarce = declare(Code{
		Name: "descriptors_scarce", Level: api.LevelCritical,
		Summary: "A node refuses traffic for lack of file descriptors",
	})
	SourcePortsScarce = declare(Code{
		Name: "source_ports_scarce", Level: api.LevelCritical,
		Summary: "A node cannot connect to a backend for lack of [source ports](limits.md#source-ports)",
	})
	MemoryScarce = declare(Code{
		Name: "memory_scarce", Level: api.LevelCritical,
		Summary: "A node refuses clients for lack of memory",
	})
	MemoryTight = declare(Code{
		Name: "memory_tight", Level: api.LevelWarning,
		Summary: "A node's configuration takes most of its [memory](../internals/scale.md#memory)",
	})
	HandshakesRefused = declare(Code{
		Name: "handshakes_refused", Level: api.LevelCritical,
		Summary: "A node refuses TLS clients for lack of CPU time",
	})
	LinkSlow = declare(Code{
		Name: "link_slow", Level: api.LevelWarning,
		Summary: "Packets wait in a queue on a node's [network link](../guides/sizing.md#network)",
	})
	CPUSaturated = declare(Code{
		Name: "cpu_saturated", Level: api.LevelWarning,
		Summary: "Requests wait for a node's CPU",
	})
)

// A node's settings, processes and outputs.
var (
	SettingsNotApplied = declare(Code{
		Name: "settings_not_applied", Level: api.LevelWarning,
		Summary: "A node's settings file differs from the settings in use",
	})
	SettingsDiffer = declare(Code{
		Name: "settings_differ", Level: api.LevelWarning, Delay: rollingDelay, FromNodes: true,
		Summary: "The nodes [disagree](findings.md#settings-that-must-agree) about a setting that decides how clients are treated",
	})
	ReloadFailed = declare(Code{
		Name: "reload_failed", Level: api.LevelWarning,
		Summary: "A reload or upgrade failed, and the node kept its previous version and settings",
	})
	OldProcesses = declare(Code{
		Name: "old_processes", Level: api.LevelNote, NoEvents: true,
		Summary: "A process from before a reload or upgrade still has connections",
	})
	OldProcessEnded = declare(Code{
		Name: "old_process_ended", Level: api.LevelWarning,
		Summary: "The limit on old processes has closed connections",
	})
	BackupFailing = declare(Code{
		Name: "backup_failing", Level: api.LevelWarning,
		Summary: "A node's scheduled backup failed",
	})
	LogBlocked = declare(Code{
		Name: "log_blocked", Level: api.LevelWarning,
		Summary: "A node cannot write its log",
	})
	TracesFailing = declare(Code{
		Name: "traces_failing", Level: api.LevelNote,
		Summary: "A node cannot export traces",
	})
	NotifierFailing = declare(Code{
		Name: "notifier_failing", Level: api.LevelWarning,
		Summary: "A node cannot send to a notifier",
	})
	LoginFailing = declare(Code{
		Name: "login_failing", Level: api.LevelWarning,
		Summary: "A node cannot log users in at an OpenID Connect provider",
	})
	CallbackURLUnconfirmed = declare(Code{
		Name: "callback_url_unconfirmed", Level: api.LevelNote,
		Summary: "BigBlueButton servers may refuse to call the callback URLs",
	})
)

// Bugs in lbnode.
var (
	ApplyStopped = declare(Code{
		Name: "apply_stopped", Level: api.LevelCritical,
		Summary: "A node has stopped applying changes",
	})
	CrashLoop = declare(Code{
		Name: "crash_loop", Level: api.LevelCritical,
		Summary: "A node applies no changes after repeated crashes",
	})
	CompileFailed = declare(Code{
		Name: "compile_failed", Level: api.LevelCritical,
		Summary: "A node cannot compile the configuration",
	})
	EventLoopStalled = declare(Code{
		Name: "event_loop_stalled", Level: api.LevelCritical,
		Summary: "Event loops of a node's proxy make no progress",
	})
	Panic = declare(Code{
		Name: "panic", Level: api.LevelWarning,
		Summary: "A node has recovered from a panic",
	})
)
