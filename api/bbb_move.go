package api

import "time"

// Forecast says what becomes of the meetings that run on BigBlueButton servers when tenants call this cluster.
type Forecast struct {
	Watching []string          `json:"watching"` // ids of the pools that are only watched
	Meetings []MeetingForecast `json:"meetings"`
	Silent   []SilentServer    `json:"silent"` // whose meetings are not known
}

// MeetingForecast is about one meeting on one server.
type MeetingForecast struct {
	ID        string `json:"id"`       // the tenant's; without a tenant the server's
	Frontend  string `json:"frontend"` // "" = none has it
	Backend   string `json:"backend"`
	Name      string `json:"name"`
	Attendees int    `json:"attendees"`
	Outcome   string `json:"outcome"` // kept, duplicate, unreachable, ended
	Reason    string `json:"reason"`
}

// SilentServer is a BigBlueButton server that did not list its meetings.
type SilentServer struct {
	Backend string `json:"backend"`
	Error   string `json:"error"`
}

// RecordingsInput is all recordings that another balancer has of a tenant.
type RecordingsInput struct {
	Frontend   string           `json:"frontend"` // id or key
	Recordings []RecordingInput `json:"recordings"`
	// Replace lets recordings that the cluster has become more visible, also when it no longer only watches.
	Replace bool `json:"replace,omitempty"`
}

// RecordingInput is a recording whose files stay where they are.
type RecordingInput struct {
	ID           string            `json:"id"`
	MeetingID    string            `json:"meeting_id"` // the tenant's, or the rewritten one
	Name         string            `json:"name,omitempty"`
	Published    bool              `json:"published"`
	Start        time.Time         `json:"start,omitzero"`
	End          time.Time         `json:"end,omitzero"`
	Participants int               `json:"participants,omitempty"`
	Metadata     map[string]string `json:"metadata,omitempty"` // protect and gl-listed say how visible it is while published
	Formats      []RecordingFormat `json:"formats,omitempty"`
}

// RecordingFormat is one way to play a recording.
type RecordingFormat struct {
	Type       string           `json:"type"`
	URL        string           `json:"url"`
	Length     int              `json:"length,omitempty"`     // minutes
	Processing int64            `json:"processing,omitempty"` // ms
	Preview    []RecordingImage `json:"preview,omitempty"`
}

// RecordingImage is a thumbnail.
type RecordingImage struct {
	URL    string `json:"url"`
	Alt    string `json:"alt,omitempty"`
	Width  int    `json:"width,omitempty"`
	Height int    `json:"height,omitempty"`
}

// RecordingsImported counts what became of a tenant's recordings.
type RecordingsImported struct {
	Created    int      `json:"created"`
	Updated    int      `json:"updated"`
	Unchanged  int      `json:"unchanged"`
	Withdrawn  int      `json:"withdrawn"`   // unpublished, since an earlier import had them and this one has not
	KeptHidden int      `json:"kept_hidden"` // of the updated and unchanged: less visible here than the import says
	Refused    []string `json:"refused"`     // which were left out, and why
}
