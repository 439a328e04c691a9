package api

import "time"

// Block bars an IP address or a CIDR range from all sites and streams until it ends.
type Block struct {
	// The address, with "-" for ":" and "_" for "/". An ID that would start with "-" starts with "0-".
	ID string `json:"id" ref:"ObjectID"`
	// The IP address or CIDR range.
	Address string `json:"address" example:"192.0.2.0/24"`
	// When the block ends.
	Until time.Time `json:"until"`
	// Why the address is blocked. Clients do not see it.
	Reason string `json:"reason" max:"256"`

	CreateIndex uint64 `json:"create_index"`
	ModifyIndex uint64 `json:"modify_index"`
}

// BlockInput is the writable form of [Block].
type BlockInput struct {
	Address string `json:"address"`
	// How long the block lasts, from 1s to 8760h. If the address is already blocked for longer, nothing changes.
	For    string `json:"for" example:"1h"`
	Reason string `json:"reason,omitempty"`
}
