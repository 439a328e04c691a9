package api

import "time"

// VIP is a virtual IP address that stays reachable when nodes fail.
type VIP struct {
	ID string `json:"id" ref:"ObjectID"`
	// One IP address.
	Address string `json:"address" example:"10.0.0.100"`
	// The network interface for the address. The default is the interface whose network contains it, or loopback with
	// anycast.
	Interface string `json:"interface" example:"eth0"`
	// The eligible nodes, in order of preference. Empty means all nodes.
	Nodes []string `json:"nodes" max:"64" example:"n1,n2"`

	// With neighbour, one node at a time holds the address on its network. With anycast, every usable node holds it, and a
	// routing daemon on each node announces it.
	Mode string `json:"mode" enum:"neighbour,anycast"`
	// What happens without a majority of voters. With release, no node holds the address, so there are never two holders.
	// With keep, the holder continues until it learns of another holder, so there may be two.
	WithoutQuorum string `json:"without_quorum" enum:"release,keep"`

	// The node that holds the address, if any.
	Holder string `json:"holder"`
	// The previous holder, which still serves its existing connections, if any.
	Last  string    `json:"last"`
	Since time.Time `json:"since"`
	// Why the holder has the address, or why no node has it.
	Why string `json:"why"`

	// The state of every member, as last reported to the responding node.
	NodeStates []VIPNode `json:"node_states" inline:"true"`
	// The last 10 moves, newest first.
	Moves []VIPMove `json:"moves" inline:"true"`

	CreateIndex uint64 `json:"create_index"`
	ModifyIndex uint64 `json:"modify_index"`
}

// How packets find an address.
const (
	VIPNeighbour = "neighbour" // one node at a time answers for it on its network
	VIPAnycast   = "anycast"   // every usable node has it, and a routing daemon beside each tells the routers
)

// What becomes of an address when no majority of the voters is left.
const (
	QuorumRelease = "release" // nobody has it, so that there are never two holders
	QuorumKeep    = "keep"    // its holder goes on until it hears of another one: for as long as it does not, there may be two
)

// VIPMove is one move of a virtual address.
type VIPMove struct {
	Index   uint64    `json:"index"` // The log index of the move.
	Time    time.Time `json:"time"`
	From    string    `json:"from"` // Empty if no node held the address.
	To      string    `json:"to"`   // Empty if no node could hold the address.
	Why     string    `json:"why"`
	Planned bool      `json:"planned"` // Whether the previous holder kept serving its existing connections.
}

// VIPNode reports whether a node holds an address, and if not, why.
type VIPNode struct {
	Node        string `json:"node"`
	Holds       bool   `json:"holds"`
	Able        bool   `json:"able"`                // Whether the node could hold the address.
	Why         string `json:"why"`                 // Why the node does not hold the address.
	Connections int    `json:"connections" min:"0"` // The connections that the node still serves after a planned move.
}

// MoveInput specifies where to move a virtual address.
type MoveInput struct {
	To string `json:"to"` // The new holder.
}

// VIPInput is the writable form of [VIP].
type VIPInput struct {
	ID        string   `json:"id,omitempty"` // Derived from the address if omitted.
	Address   string   `json:"address,omitempty"`
	Interface string   `json:"interface,omitempty"`
	Nodes     []string `json:"nodes,omitempty"`

	Mode          string `json:"mode,omitempty"`
	WithoutQuorum string `json:"without_quorum,omitempty"`
}
