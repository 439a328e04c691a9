package vip

import (
	"encoding/json"
	"net/netip"
	"time"
)

// Beat is the heartbeat that each node sends to every other member several times per second. It carries the node's
// status, its lease requests and its released leases.
type Beat struct {
	Ready bool   `json:"ready"`         // the node can take client traffic
	Why   string `json:"why,omitempty"` // why the node is not ready
	Entry Entry  `json:"entry,omitzero"`

	// Impaired is the reason why an otherwise ready node should serve clients only as a last resort. Version 0.2.0
	// ignores this field, so the sender also sets Ready to false while a healthier node exists. Receivers that
	// understand Impaired set Ready back to true.
	Impaired string    `json:"impaired,omitempty"`
	Isolated bool      `json:"isolated,omitempty"` // the node is impaired because clients cannot reach it
	Networks []Network `json:"networks,omitempty"`

	Gate   string            `json:"gate,omitempty"`   // why the node cannot hold any address; empty if it can
	Unable map[string]string `json:"unable,omitempty"` // why the node cannot hold each virtual IP, keyed by ID; "" if it can
	Lasts  time.Duration     `json:"lasts,omitempty"`  // maximum time from a lease request until the node's kernel stops using the address

	Asks     []Claim `json:"asks,omitempty"`     // leases that the node requests or renews
	Released []Claim `json:"released,omitempty"` // leases that the node has permanently given up

	Holds   map[string]string `json:"holds,omitempty"`   // MAC address (interface name for anycast) of each virtual IP in use
	Lingers map[string]int    `json:"lingers,omitempty"` // open connection count for each virtual IP that moved to another node
	Kept    []string          `json:"kept,omitempty"`    // virtual IPs that the node holds without a quorum

	Slow bool `json:"slow,omitempty"` // the next heartbeat is sent after slowInterval
}

// Entry is a node's public addresses and ports, which are used in DNS responses. The leader commits it; see
// [state.Node].
type Entry struct {
	Addresses []string `json:"addresses,omitempty"`
	HTTP      uint16   `json:"http,omitempty"` // HTTP port, or 0 if there is none
	HTTPS     uint16   `json:"https,omitempty"`
	DNS       bool     `json:"dns,omitempty"` // the node runs a name server for the cluster's zones
}

// Claim identifies one assignment of an address to a holder. Epoch is the log index of that assignment.
type Claim struct {
	Address netip.Addr `json:"address"`
	Epoch   uint64     `json:"epoch"`
}

// reply is the response to a Beat. Grants has one element for each of the beat's Asks, in the same order.
type reply struct {
	Index     uint64     `json:"index,omitempty"` // log index of the newest voter configuration that the responder knows
	Voters    [][]string `json:"voters,omitempty"`
	Grants    []Answer   `json:"grants,omitempty"`
	Bystander bool       `json:"bystander,omitempty"` // the responder is a non-voter without virtual IPs in a large cluster
}

func encode(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil { // encoding these plain structs cannot fail
		panic(err)
	}
	return b
}
