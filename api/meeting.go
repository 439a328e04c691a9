package api

import "time"

// Meeting is a BigBlueButton meeting of a tenant.
type Meeting struct {
	ID         string    `json:"id"`                            // The tenant's meeting ID.
	Frontend   string    `json:"frontend"`                      // The tenant's ID.
	Name       string    `json:"name"`                          // Empty until the server has listed the meeting.
	Backend    string    `json:"backend"`                       // The ID of the server that hosts the meeting.
	ServerID   string    `json:"server_id"`                     // The meeting ID on the server.
	InternalID string    `json:"internal_id"`                   // The ID that the server assigned. Empty until it is known.
	State      string    `json:"state" enum:"reserved,created"` // A meeting is reserved until the server confirms that it was created.
	Created    time.Time `json:"created"`                       // When the meeting was first reserved.
	Recording  bool      `json:"recording"`                     // Whether the meeting may be recorded.
	Running    bool      `json:"running"`                       // Whether a user has joined.
	Attendees  int       `json:"attendees" min:"0"`             // As last listed by the server, including moderators.
	Moderators int       `json:"moderators" min:"0"`
}

// The states of a meeting.
const (
	MeetingReserved = "reserved"
	MeetingCreated  = "created"
)

// MeetingsEnded is the result of ending meetings.
type MeetingsEnded struct {
	// Meetings that their servers have ended, now or earlier.
	Ended int `json:"ended" min:"0"`
	// Meetings that were forgotten while their servers did not respond. They are ended when the servers respond again.
	Later int `json:"later" min:"0"`
	// The error of the first server that did not respond.
	Error string `json:"error"`
}
