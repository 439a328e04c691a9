package api

import "time"

// Invitation lets one host join the cluster. It is the response to POST /cluster/invitations.
type Invitation struct {
	// The command to run as root on the new host. Its token can be exchanged for the cluster key once.
	Command string `json:"command"`
	// When the token expires. It also ends if the responding node restarts or reloads.
	ExpiresAt time.Time `json:"expires_at"`
}
