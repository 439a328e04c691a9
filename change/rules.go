package change

// Writer identifies a way of changing the configuration. Values can be combined into a set.
type Writer uint8

// The writers.
const (
	Object     Writer = 1 << iota // a write to one object, including the start and the control of a rollout
	Txn                           // a transaction
	Document                      // a configuration document
	Site                          // expose and unexpose
	Rollback                      // the undoing of an earlier change
	Restore                       // the restoring of a backup
	Source                        // a source's group of objects
	Unattended                    // a controller on the leader, or the b3scale API; see [UnattendedStore]

	edits     = Object | Txn | Document | Site // the writers that bring new input from an operator
	operators = edits | Rollback | Restore     // the writers that get warnings in the response
)

// rule is one check of a change. It has no effect on a writer that is in neither set.
type rule struct {
	rejects Writer
	check   func(*Change) error
	warns   Writer
	warn    func(*adviser)
}

// rules returns all rules. A change is rejected by the first one that it breaks. A backup is never rejected, because it
// must be possible to restore whatever was once stored. An unattended change is not rejected either, because no operator
// could correct it.
func rules() []rule {
	return []rule{
		// A backup or a source cannot supply a single new issuer.
		{rejects: edits | Rollback, check: (*Change).checkIssuers},
		// Routes that were stored before the limit existed can still be edited, rolled back and restored.
		{rejects: edits | Source, check: (*Change).checkExpressions, warns: operators, warn: (*adviser).adviseExpressions},
		// Version 0.2.0 accepted a node's address in transactions and documents. A source's limits exclude it.
		{rejects: Object, check: (*Change).checkVIPAddresses, warns: operators, warn: (*adviser).adviseVIPAddresses},
		// state.Apply rejects a source's port conflicts.
		{rejects: edits | Rollback, check: (*Change).checkPorts, warns: operators | Unattended, warn: (*adviser).advisePorts},
		{rejects: edits | Rollback | Source, check: (*Change).checkFallbacks},
		{rejects: edits, check: (*Change).checkNotifiers},
		{rejects: Source, check: (*Change).checkNoFiles},

		{warns: operators, warn: (*adviser).adviseExposure},
		{warns: operators, warn: (*adviser).adviseWaysIntoCluster},
		{warns: operators, warn: (*adviser).adviseHiddenPaths},
		{warns: edits | Rollback, warn: (*adviser).advisePaths},
		// A document may be an export, which only recreates such a route.
		{warns: Object | Txn, warn: (*adviser).adviseSecondRoots},
		{warns: operators | Unattended, warn: (*adviser).adviseInheritedGuards},
		{warns: operators | Unattended, warn: (*adviser).advisePublicCaching},
		{warns: edits | Rollback, warn: (*adviser).adviseAliases},
		{warns: operators, warn: (*adviser).adviseMoves},
		{warns: Restore, warn: (*adviser).adviseRestoredVIPs},
		{warns: operators | Unattended, warn: (*adviser).adviseOutages},
		{warns: operators, warn: (*adviser).adviseUnchecked},
		// These writers can bring back an old deadline. The others state one on purpose.
		{warns: Document | Rollback | Restore, warn: (*adviser).advisePassedDeadlines},
		{warns: operators, warn: (*adviser).adviseFiles},
		{warns: edits | Rollback, warn: (*adviser).adviseMasks},
		{warns: edits, warn: (*adviser).adviseEmptyAllow},
		{warns: edits, warn: (*adviser).adviseIneffective},
		{warns: edits | Rollback, warn: (*adviser).adviseTrustedProxies},
		{warns: edits | Rollback, warn: (*adviser).adviseObjects},
		{warns: edits | Rollback, warn: (*adviser).adviseIssuerZones},
		{warns: edits | Rollback, warn: (*adviser).adviseProfileNames},
		// This one comes last, because it could leave no room for the warnings about outages and lost protection.
		{warns: Document, warn: (*adviser).adviseUndone},
	}
}
