package api

import "time"

// The limits of the confirm_within parameter of POST /apply and POST /txn.
const (
	MinConfirm = time.Second
	MaxConfirm = 24 * time.Hour
)

// Pending is a configuration change that will be rolled back unless it is confirmed in time.
type Pending struct {
	Index   uint64    `json:"index" min:"1"` // The log index of the change. Pass it as the index parameter of POST /apply/confirm.
	Time    time.Time `json:"time"`
	Actor   string    `json:"actor"`
	Summary string    `json:"summary"`
	// The summary with the names of sites instead of their IDs, if that makes a difference.
	NamedSummary string    `json:"named_summary,omitempty"`
	ConfirmBy    time.Time `json:"confirm_by"` // When the change will be rolled back unless it is confirmed.
	// The time left to confirm, according to the responding node's clock. 0s means that the deadline has passed.
	Remaining string         `json:"remaining"`
	Objects   []ObjectChange `json:"objects"`
}

// ConfirmResult is the response of POST /apply/confirm.
type ConfirmResult struct {
	Index     uint64 `json:"index" min:"1"`     // The log index of the confirmation.
	Confirmed uint64 `json:"confirmed" min:"1"` // The log index of the confirmed change.
}
