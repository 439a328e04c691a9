package api

import "time"

// Forecast predicts what happens to the running BigBlueButton meetings when tenants switch to this cluster.
type Forecast struct {
	Watching []string          `json:"watching"` // The IDs of the pools that are only watched.
	Meetings []MeetingForecast `json:"meetings" inline:"true"`
	Silent   []SilentServer    `json:"silent" inline:"true"` // The servers that did not list their meetings.
}

// MeetingForecast is the prediction for one meeting on one server.
type MeetingForecast struct {
	// The tenant's meeting ID, or the server's if the meeting has no tenant.
	ID string `json:"id"`
	// Empty if the meeting has no tenant.
	Frontend  string `json:"frontend"`
	Backend   string `json:"backend"`
	Name      string `json:"name"`
	Attendees int    `json:"attendees"`
	Outcome   string `json:"outcome" enum:"kept,duplicate,unreachable,ended"`
	Reason    string `json:"reason"`
}

// SilentServer is a BigBlueButton server that did not list its meetings.
type SilentServer struct {
	Backend string `json:"backend"`
	Error   string `json:"error"`
}

// RecordingsInput lists all recordings that another balancer has for a tenant.
type RecordingsInput struct {
	// The frontend's ID or key.
	Frontend   string           `json:"frontend"`
	Recordings []RecordingInput `json:"recordings"`
	// Lets stored recordings become more visible, even if the cluster is no longer only watching.
	Replace bool `json:"replace,omitempty"`
}

// RecordingInput is a recording whose files stay where they are.
type RecordingInput struct {
	ID string `json:"id"`
	// The tenant's meeting ID, or the rewritten ID.
	MeetingID    string    `json:"meeting_id"`
	Name         string    `json:"name,omitempty"`
	Published    bool      `json:"published" required:"false"`
	Start        time.Time `json:"start,omitzero"`
	End          time.Time `json:"end,omitzero"`
	Participants int       `json:"participants,omitempty"`
	// The keys protect and gl-listed set the visibility of a published recording.
	Metadata map[string]string `json:"metadata,omitempty"`
	Formats  []RecordingFormat `json:"formats,omitempty" inline:"true"`
}

// RecordingFormat is one way to play a recording.
type RecordingFormat struct {
	Type       string           `json:"type"`
	URL        string           `json:"url"`
	Length     int              `json:"length,omitempty"`     // In minutes.
	Processing int64            `json:"processing,omitempty"` // In milliseconds.
	Preview    []RecordingImage `json:"preview,omitempty" inline:"true"`
}

// RecordingImage is a thumbnail.
type RecordingImage struct {
	URL    string `json:"url" required:"false"`
	Alt    string `json:"alt,omitempty"`
	Width  int    `json:"width,omitempty"`
	Height int    `json:"height,omitempty"`
}

// RecordingsImported counts the results of importing a tenant's recordings.
type RecordingsImported struct {
	Created    int      `json:"created"`
	Updated    int      `json:"updated"`
	Unchanged  int      `json:"unchanged"`
	Withdrawn  int      `json:"withdrawn"`   // Unpublished because an earlier import had them and this import does not.
	KeptHidden int      `json:"kept_hidden"` // Updated or unchanged recordings that stay less visible than the import specifies.
	Refused    []string `json:"refused"`     // The recordings that were skipped, each with the reason.
}
