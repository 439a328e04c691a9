package vip

import (
	"encoding/json"
	"net/netip"
	"time"
)

// Beat is what each node tells every other one, several times a second: how it is, and what it asks for and gives back.
type Beat struct {
	Ready bool   `json:"ready"`         // clients may be sent to it
	Why   string `json:"why,omitempty"` // it is not
	Entry Entry  `json:"entry,omitzero"`

	Gate   string            `json:"gate,omitempty"`   // why it can hold no address at all; "" = it can
	Unable map[string]string `json:"unable,omitempty"` // by vip: why it cannot hold that one; "" = it can
	Lasts  time.Duration     `json:"lasts,omitempty"`  // how long after it has asked its kernel ends a lease

	Asks     []Claim `json:"asks,omitempty"`     // to hold them, or to go on doing so
	Released []Claim `json:"released,omitempty"` // it answers for them no more, and will not again

	Holds   map[string]string `json:"holds,omitempty"`   // by vip, held or lingering: the MAC that has it; for anycast the interface
	Lingers map[string]int    `json:"lingers,omitempty"` // by vip that it held: connections that it still serves
	Kept    []string          `json:"kept,omitempty"`    // vips that it holds though no majority of the voters answers

	Slow bool `json:"slow,omitempty"` // the next beat comes after slowInterval
}

// Entry is where clients reach a node from outside, for answers of DNS. The leader commits it: see [state.Node].
type Entry struct {
	Addresses []string `json:"addresses,omitempty"`
	HTTP      uint16   `json:"http,omitempty"` // port that takes it; 0 = none
	HTTPS     uint16   `json:"https,omitempty"`
	DNS       bool     `json:"dns,omitempty"` // the node answers for the cluster's zones
}

// Claim is a holder's right to an address, as the state gave it.
type Claim struct {
	Address netip.Addr `json:"address"`
	Epoch   uint64     `json:"epoch"`
}

// reply is a node's answer to a beat. Grants are those for Asks, in their order.
type reply struct {
	Index     uint64     `json:"index,omitempty"` // of the newest set of voters in its log
	Voters    [][]string `json:"voters,omitempty"`
	Grants    []Answer   `json:"grants,omitempty"`
	Bystander bool       `json:"bystander,omitempty"` // see Keeper.bystander
}

func encode(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil { // plain structs: nothing in them can fail
		panic(err)
	}
	return b
}
