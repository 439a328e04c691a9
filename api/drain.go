package api

import "time"

// Drain controls how a backend is drained when it is taken out of service. It is reset when the backend becomes ready
// again.
type Drain struct {
	// An RFC 3339 time, which each node compares with its own clock. Empty means no deadline.
	Deadline string `json:"deadline" example:"2026-01-02T15:04:05Z"`
	// Whether requests that still run at the deadline are kept or closed.
	OnDeadline string `json:"on_deadline" enum:"keep,close"`
	// Whether sticky sessions are kept on a stopped backend or released to other backends.
	Sticky string `json:"sticky" enum:"keep,release"`
}

// DrainInput is the writable form of [Drain].
type DrainInput struct {
	Deadline   string `json:"deadline,omitempty"`
	OnDeadline string `json:"on_deadline,omitempty"`
	Sticky     string `json:"sticky,omitempty"`
}

// The values of on_deadline and sticky.
const (
	DrainKeep    = "keep"
	DrainClose   = "close"   // on_deadline
	DrainRelease = "release" // sticky
)

// MaxDrainDeadline bounds ?deadline= as a duration.
const MaxDrainDeadline = 30 * 24 * time.Hour

// Settings are the settings of the whole cluster.
type Settings struct {
	// Always "cluster".
	ID string `json:"id" enum:"cluster"`
	// How long a node keeps sending new requests to backends without contact with a leader: 1s to 24h, or 0s for no limit.
	FenceAfter string `json:"fence_after" example:"5s"`

	// Responds to the requests of all routes with 503. A PUT that omits it leaves it unchanged.
	Maintenance Maintenance `json:"maintenance"`
	// The URL at which tenants, browsers and BigBlueButton servers reach the cluster. Empty selects the URL of their
	// request.
	PublicURL string `json:"public_url" example:"https://bbb.example.org"`
	// How long former secrets of tenants and BigBlueButton servers stay valid for earlier recordings and callbacks.
	OldSecretsFor string `json:"old_secrets_for" example:"720h0m0s"`
	// The host that plays recordings whose files are not in the cluster. Empty selects the host in their metadata.
	PlaybackURL string `json:"playback_url" example:"https://play.example.org"`
	// The BigBlueButton player for uploaded recordings. The recording's ID is appended. Empty selects the player alongside
	// the files.
	PlayerURL string `json:"player_url" example:"https://play.example.org/playback/presentation/2.3"`

	// 0 if the settings were never written, so all defaults apply.
	CreateIndex uint64 `json:"create_index"`
	ModifyIndex uint64 `json:"modify_index"`
}

// SettingsInput is the writable form of [Settings].
type SettingsInput struct {
	ID         string `json:"id,omitempty"`
	FenceAfter string `json:"fence_after,omitempty"`

	Maintenance *MaintenanceInput `json:"maintenance,omitempty"`
	PublicURL   string            `json:"public_url,omitempty"`

	OldSecretsFor string `json:"old_secrets_for,omitempty"`
	PlaybackURL   string `json:"playback_url,omitempty"`
	PlayerURL     string `json:"player_url,omitempty"`
}
