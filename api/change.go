package api

import (
	"encoding/json"
	"time"
)

// The values of [TxnOp.Op].
const (
	OpCreate = "create" // fails if a different object with the same ID exists
	OpPut    = "put"    // creates or replaces the object
	OpPatch  = "patch"  // applies a JSON Merge Patch (RFC 7396)
	OpDelete = "delete" // deletes the object; a backend drains first unless Force is set
)

// MaxOps is the maximum number of operations in one transaction.
const MaxOps = 1000

// TxnInput is the body of POST /txn. The operations are applied in order, and either all succeed or none does.
type TxnInput struct {
	Ops []TxnOp `json:"ops" min:"1" max:"1000"`
}

// TxnOp is one operation of a transaction.
type TxnOp struct {
	Op string `json:"op" enum:"create,put,patch,delete"`
	// The kind of object, such as backend, pool or route.
	Kind string `json:"kind"`
	// The object's ID. A backend can also be identified by its address if that is unique.
	ID string `json:"id"`
	// The object for create and put, or a merge patch (RFC 7396) for patch. Omitted for delete.
	Value json.RawMessage `json:"value,omitempty"`
	// The modify_index that the object must have. 0 disables the check.
	IfMatch uint64 `json:"if_match,omitempty"`
	// Whether a delete skips draining and proceeds even if other objects refer to the object.
	Force bool `json:"force,omitempty"`
}

// TxnResult is the response of POST /txn.
type TxnResult struct {
	Index     uint64     `json:"index"`      // The log index of the transaction.
	Ops       []OpResult `json:"ops"`        // The result of each operation, in request order.
	ConfirmBy *time.Time `json:"confirm_by"` // When the change will be rolled back unless it is confirmed. Null if it needs no confirmation.
}

// OpResult is the result of one operation.
type OpResult struct {
	Kind        string `json:"kind" ref:"Kind"`
	ID          string `json:"id" ref:"ObjectID"`
	Effect      string `json:"effect" ref:"Effect"` // What happened to the object: created, updated, unchanged or deleted.
	ModifyIndex uint64 `json:"modify_index"`        // The object's current modify_index, or the index of its deletion.
}

// The effects that an operation can have on an object.
const (
	EffectCreated   = "created"
	EffectUpdated   = "updated"
	EffectUnchanged = "unchanged"
	EffectDeleted   = "deleted"
)

// Change is an entry in the configuration history. It lists the changes made by one Raft log entry.
type Change struct {
	Index uint64 `json:"index" min:"1"`
	// When the change was made, according to the clock of the node that received the request.
	Time      time.Time `json:"time"`
	Actor     string    `json:"actor"`
	RequestID string    `json:"request_id"`
	Summary   string    `json:"summary"`
	// The summary with the names of sites instead of their IDs, if that makes a difference.
	NamedSummary string `json:"named_summary,omitempty"`
	// The reason that the operator gave in X-Change-Note, if any.
	Note string `json:"note"`
	// Whether the change was too large to store in full. If so, the entries in objects have no before and after values, and
	// some entries may be missing.
	Truncated bool           `json:"truncated"`
	Objects   []ObjectChange `json:"objects"`
	// The verdict on a change that was to be undone on failure. Other changes have none.
	Verdict *Verdict `json:"verdict,omitempty"`
}

// ObjectChange describes the change to one object. It never contains secrets: secret_set reports whether a secret is
// set, and fields includes /secret if the secret changed.
type ObjectChange struct {
	Kind   string `json:"kind" ref:"Kind"`
	ID     string `json:"id" ref:"ObjectID"`
	Effect string `json:"effect" enum:"created,updated,deleted"`
	// The name to show instead of an ID that was derived from a site's host. The history omits it.
	Name string `json:"name,omitempty"`
	// For an updated object, pointers (RFC 6901) to the fields that differ.
	Fields []string `json:"fields"`
	// For a created or deleted object, JSON pointers to the fields that have non-default values.
	Set []string `json:"set"`
	// The object before the change, as GET returns it, including defaults but excluding read-only fields. Null if it
	// did not exist.
	Before json.RawMessage `json:"before" nullable:"true"`
	// The object after the change, including defaults but excluding read-only fields. Null if it was deleted.
	After json.RawMessage `json:"after" nullable:"true"`
	// Whether the object is a route that has only followed a change of its site or its parent. Beyond the first 2 MiB of a
	// change, such routes have no before and after values.
	Inherited bool `json:"inherited,omitempty"`
}

// Diff lists the configuration changes between two log indexes, or the changes that applying a configuration document
// would make.
type Diff struct {
	From    uint64         `json:"from"` // The log index of the older configuration.
	To      uint64         `json:"to"`   // The log index of the newer configuration.
	Objects []ObjectChange `json:"objects"`
}

// RollbackResult is the response of POST /history/{index}/rollback.
type RollbackResult struct {
	Index uint64     `json:"index"` // The log index of the new change. 0 if there was nothing to undo.
	Ops   []OpResult `json:"ops"`
	Kept  []string   `json:"kept"` // Objects that were not deleted because a draining backend still needs them, as kind/id.
}

// ApplyInput is the body of POST /apply. It lists the desired objects in the same form as PUT, each with its ID. If a
// secret or admin_state is omitted, the stored value is kept; the exception is a deleted backend that is still
// draining, which becomes ready again. With the prune parameter, an empty list deletes all objects of that kind, and an
// omitted (nil) list deletes none.
type ApplyInput struct {
	// The sites, by host name. A site is a backend's address, a list of addresses, or an object with aliases, backends,
	// paths, https, issuer, and fields of its frontend, route and pool. With prune, other sites are removed.
	Sites map[string]json.RawMessage `json:"sites,omitzero"`
	// Whether you accept the terms of service of Let's Encrypt. Required if a site adds that issuer.
	AgreeTOS bool `json:"agree_tos,omitempty"`
	// The contact address for Let's Encrypt. It is used only if a site adds that issuer.
	Email string `json:"email,omitempty"`

	Backends  []json.RawMessage `json:"backends,omitzero"`
	Pools     []json.RawMessage `json:"pools,omitzero"`
	Routes    []json.RawMessage `json:"routes,omitzero"`
	Frontends []json.RawMessage `json:"frontends,omitzero"`
	Networks  []json.RawMessage `json:"networks,omitzero"`
	VIPs      []json.RawMessage `json:"vips,omitzero"`
	Zones     []json.RawMessage `json:"zones,omitzero"`
	Issuers   []json.RawMessage `json:"issuers,omitzero"`
	Listeners []json.RawMessage `json:"listeners,omitzero"`
	Streams   []json.RawMessage `json:"streams,omitzero"`
	Sources   []json.RawMessage `json:"sources,omitzero"`
	Notifiers []json.RawMessage `json:"notifiers,omitzero"`
	Providers []json.RawMessage `json:"providers,omitzero"`
	// The certificates to obtain from issuers. Uploaded certificates are kept, even with prune.
	Certificates []json.RawMessage `json:"certificates,omitzero"`
	// The cluster settings, as in PUT /settings. If omitted, the settings are kept, even with prune.
	Settings json.RawMessage `json:"settings,omitempty"`
	// The certificates that were uploaded with their private keys. A certificate is created or replaced only if secrets
	// contains its certificate and key.
	UploadedCertificates []UploadedCertificate `json:"uploaded_certificates,omitzero"`
	// The secrets that an export omits, by name, such as frontend/shop/secret. Responses name the missing secrets.
	Secrets map[string]string `json:"secrets,omitzero" secret:"true"`
}

// UploadedCertificate stands for an uploaded certificate in an export. The certificate and its key are the secrets
// certificate/ID/certificate and certificate/ID/private_key.
type UploadedCertificate struct {
	ID string `json:"id"`
	// Additional host names to serve the certificate for.
	Hosts []string `json:"hosts,omitempty"`
	// Whether the certificate is served only for hosts.
	HostsOnly bool `json:"hosts_only,omitempty"`
	// The IDs of the only listeners that present the certificate.
	Listeners []string `json:"listeners,omitempty"`
	// Whether those listeners also present the certificate for the names that have no other.
	Fallback bool `json:"fallback,omitempty"`
}

// ApplyResult is the response of POST /apply.
type ApplyResult struct {
	DryRun bool `json:"dry_run"`
	// Whether anything was changed.
	Applied bool `json:"applied"`
	// The log index of the change. If nothing was applied, this is the log index of the current configuration.
	Index uint64 `json:"index"`
	// The objects that changed or would change.
	Objects []ObjectChange `json:"objects"`
	// Pools that were not pruned because they still contain backends that are draining or are not listed in the
	// request, sources that have groups, and the objects that those sources use. Each entry is kind/id.
	Kept []string `json:"kept"`
	// The names of optional secrets that the exported objects had, but that are neither stored nor supplied.
	MissingSecrets []string `json:"missing_secrets,omitempty"`
	// The main hosts of the sites that stay because the request lists other sites, but has no prune parameter.
	UnlistedSites []string `json:"unlisted_sites,omitempty"`
	// When the change will be rolled back unless it is confirmed. Null if it needs no confirmation.
	ConfirmBy *time.Time `json:"confirm_by"`
}
