package api

import (
	"encoding/json"
	"time"
)

// Source lets a program, such as lbagent or lbkube, manage its own objects within limits.
type Source struct {
	ID string `json:"id" ref:"ObjectID"`
	// What the source is for.
	Description string `json:"description" max:"256"`
	// The hosts that the source may serve: exact names, *.suffix, or * for all hosts. Empty means none.
	Hosts []string `json:"hosts" max:"1000" example:"*.apps.example.org"`
	// The IP addresses, CIDR ranges and ranges such as 10.0.0.200-10.0.0.250 that the source may use for virtual IPs,
	// listeners and streams. Empty means none.
	Addresses []string `json:"addresses" max:"1000" example:"10.0.0.200-10.0.0.250"`
	// The ports and port ranges that the source's listeners and streams may open. Empty means none.
	Ports []string `json:"ports" max:"1000" example:"80,443,5000-5999"`
	// The IP addresses, CIDR ranges, first-last ranges and host names (exact or *.suffix) that the source's backends and
	// jwks_url fields may have. Empty means any IP address except loopback and link-local addresses, and no host names.
	BackendAddresses []string `json:"backend_addresses" max:"1000" example:"10.244.0.0/16"`
	// The objects of other owners that the source may refer to or share hosts with, as kind/id.
	Uses []string `json:"uses" max:"1000" example:"issuer/letsencrypt"`
	// The maximum number of objects, and of groups, that the source may have. The default is 10000.
	MaxObjects int `json:"max_objects" min:"0"`
	// How long a writer may be silent before its groups are removed, provided that another writer is active. 0s means never.
	ExpireAfter string `json:"expire_after" ref:"Duration" default:"0s"`

	// The number of objects that the source owns, excluding draining backends.
	Objects int `json:"objects" min:"0"`
	// The number of groups that the source has.
	Groups int `json:"groups" min:"0"`
	// The programs that write the source's groups.
	Writers []Writer `json:"writers"`
	// The first 100 problems of the source's writers and groups, such as invalid groups and held removals.
	Problems []string `json:"problems"`

	CreateIndex uint64 `json:"create_index"`
	ModifyIndex uint64 `json:"modify_index"`
}

// SourceInput is the writable form of [Source].
type SourceInput struct {
	ID          string   `json:"id,omitempty"` // A short name that tokens and commands use for the source.
	Description string   `json:"description,omitempty"`
	Hosts       []string `json:"hosts,omitempty"`
	Addresses   []string `json:"addresses,omitempty"`
	Ports       []string `json:"ports,omitempty"`
	Uses        []string `json:"uses,omitempty"`
	MaxObjects  int      `json:"max_objects,omitempty"`
	ExpireAfter string   `json:"expire_after,omitempty"`

	BackendAddresses []string `json:"backend_addresses,omitempty"`
}

// The values of the objects parameter, which decides what happens to the objects of a deleted source.
const (
	ObjectsKeep  = "keep"  // the objects stay and belong to the operator
	ObjectsPrune = "prune" // the objects are removed; backends drain first
)

// The values of [Problem.Code] that concern sources. Their HTTP status is 409.
const (
	CodeOwned     = "owned"      // the object or group belongs to another owner
	CodeLeaseHeld = "lease_held" // another process holds the writer's lease
	CodeLeaseLost = "lease_lost" // the epoch is outdated; take the lease again
)

// DefaultLeaseTTL is the duration of a writer's lease unless the writer asks for another.
const DefaultLeaseTTL = 15 * time.Second

// Writer is a program that writes groups of a source, such as the agent on one Docker host.
type Writer struct {
	Name string `json:"name"`
	// The process that took the lease last.
	Holder string `json:"holder"`
	// The number that the holder must send with each write. It increases whenever the lease is taken.
	Epoch uint64 `json:"epoch"`
	// When the lease was last taken or renewed.
	Renewed time.Time `json:"renewed"`
	// When another process may take the lease.
	Expires time.Time `json:"expires"`
	// The failure that the writer reports, such as an unreachable platform. Empty if there is none.
	Error string `json:"error"`
}

// Lease is the body of PUT /sources/{id}/writers/{name}, which takes, renews or releases a writer's lease.
type Lease struct {
	// A name for the calling process.
	Holder string `json:"holder"`
	// The epoch of the lease to renew, or 0 to take the lease.
	Epoch uint64 `json:"epoch,omitempty"`
	// The duration of the lease, at most 1m. The default is 15s, and 0s releases the lease.
	TTL string `json:"ttl,omitempty"`
	// Why the writer cannot read its platform. Empty if the writer works.
	Error string `json:"error,omitempty"`
}

// Group is a set of objects that a writer replaces as a whole, such as the objects for one container.
type Group struct {
	Name string `json:"name"`
	// The name of the writer that the group belongs to.
	Writer string `json:"writer"`
	// The version that the writer sent with the last accepted write. It is hidden from viewers.
	Version string `json:"version"`
	// The log index of the last accepted write.
	Index uint64 `json:"index"`
	// The objects that the group declares, as kind/id.
	Objects []string `json:"objects"`
	// The address of each of the group's virtual IPs, by ID.
	Addresses map[string]string `json:"addresses"`
	// The declared objects for which another group's different declaration is in force, as kind/id.
	Conflicts []string `json:"conflicts"`
	// The group's ports that are not yet open on every live node, and its virtual IPs that no node holds.
	Waiting []string `json:"waiting"`
	// The error that the writer reported, or the reason why the last write was rejected.
	Error string `json:"error"`
	// When the group went missing from the writer's list. It is null unless the group's removal is being held back.
	HeldSince *time.Time `json:"held_since"`
}

// GroupWrite is the body of PUT /sources/{id}/groups/{name}.
type GroupWrite struct {
	// The name of the writer.
	Writer string `json:"writer"`
	// The epoch of the writer's lease.
	Epoch uint64 `json:"epoch"`
	// Any text that lets the writer recognize this content later, such as a hash.
	Version string `json:"version,omitempty" max:"128"`
	// The group's objects. If omitted, the group keeps its current objects.
	Objects *GroupObjects `json:"objects,omitempty"`
	// Why the writer could not translate the group, or a part of the group.
	Error string `json:"error,omitempty"`
	// The names that error messages use for parts of the objects, by JSON Pointer. For example, /objects/routes/0/match/host
	// can have the name of the label that sets the host. The longest pointer that contains the invalid field applies.
	FieldNames map[string]string `json:"field_names,omitempty"`
}

// GroupObjects lists the objects of a group in the same form as PUT, each with its ID. A virtual IP whose address is
// empty, ipv4 or ipv6 gets an address from the source's range. A listener or stream refers to that address as vip:ID.
type GroupObjects struct {
	Backends     []json.RawMessage `json:"backends,omitempty"`
	Pools        []json.RawMessage `json:"pools,omitempty"`
	Routes       []json.RawMessage `json:"routes,omitempty"`
	Frontends    []json.RawMessage `json:"frontends,omitempty"`
	Networks     []json.RawMessage `json:"networks,omitempty"`
	VIPs         []json.RawMessage `json:"vips,omitempty"`
	Listeners    []json.RawMessage `json:"listeners,omitempty"`
	Streams      []json.RawMessage `json:"streams,omitempty"`
	Certificates []json.RawMessage `json:"certificates,omitempty"`
}

// GroupList is the body of POST /sources/{id}/writers/{name}/prune.
type GroupList struct {
	// The epoch of the writer's lease.
	Epoch uint64 `json:"epoch"`
	// The names of all groups that the writer still has.
	Keep []string `json:"keep"`
}

// PruneResult reports which groups were removed.
type PruneResult struct {
	// The log index of the change.
	Index uint64 `json:"index"`
	// The names of the removed groups.
	Removed []string `json:"removed"`
	// The names of the groups whose removal is held back, because more than half of the writer's groups went missing at once.
	Held []string `json:"held"`
}
