package api

// LoadInput is the body of POST /backends/{id}/load, which reports a backend's load.
type LoadInput struct {
	Load      float64 `json:"load" min:"0" max:"1000000000"` // For least_load, in any unit that all backends of the pool share.
	Meetings  *int    `json:"meetings,omitempty" min:"0"`    // For a BigBlueButton server. Send it together with attendees.
	Attendees *int    `json:"attendees,omitempty" min:"0"`   // For a BigBlueButton server. Send it together with meetings.
}
