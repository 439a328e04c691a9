package api

// Network is a named list of addresses.
type Network struct {
	ID string `json:"id" ref:"ObjectID"`
	// IP addresses and CIDR ranges. Responses list them sorted and without duplicates.
	Addresses []string `json:"addresses" max:"50000" example:"192.0.2.7,10.0.0.0/8"`
	// What the network is for.
	Description string `json:"description" max:"256"`
	// The ID of the source that owns the object. Empty if the object belongs to the operator.
	Owner string `json:"owner"`

	CreateIndex uint64 `json:"create_index"`
	ModifyIndex uint64 `json:"modify_index"`
}

// NetworkInput is the writable form of [Network].
type NetworkInput struct {
	// A short name that other objects and commands use for the network.
	ID string `json:"id,omitempty"`
	// IP addresses and CIDR ranges. They replace the stored list.
	Addresses   []string `json:"addresses,omitempty"`
	Description string   `json:"description,omitempty"`
	// In a patch, addresses or ranges to add. Unlike replacing the whole list, this preserves concurrent changes.
	Add []string `json:"add,omitempty" max:"50000"`
	// In a patch, addresses or ranges to remove. Entries that are not in the stored list are ignored.
	Remove []string `json:"remove,omitempty" max:"50000"`
}
