package api

// BackendBBB holds the settings of a BigBlueButton server. Its secrets are never shown; the backend's bbb_secrets counts
// them.
type BackendBBB struct {
	AgentRef     string `json:"agent_ref"`             // The token subject of the agent that reports for the server.
	MaxMeetings  int    `json:"max_meetings" min:"0"`  // The server gets no new meetings once it has this many. 0 means no limit.
	MaxAttendees int    `json:"max_attendees" min:"0"` // The server gets no new meetings once it has this many attendees. 0 means no limit.
}

// BackendBBBInput is the writable form of [BackendBBB].
type BackendBBBInput struct {
	// The first secret signs calls. The others are accepted during a rotation. A PUT that omits them keeps the stored
	// secrets.
	Secrets      []string `json:"secrets,omitempty" max:"8" secret:"true"`
	AgentRef     string   `json:"agent_ref,omitempty" max:"64"`
	MaxMeetings  int      `json:"max_meetings,omitempty" max:"1000000"`
	MaxAttendees int      `json:"max_attendees,omitempty" max:"1000000"`
}

// IsBBB says that the pool's backends are BigBlueButton servers.
func (p Pool) IsBBB() bool { return p.Type == "bbb" || p.Health.Type == "bbb" }

// PoolBBB controls how meetings are placed in a pool of BigBlueButton servers.
type PoolBBB struct {
	// How long a server must have been failing before its meetings can be created elsewhere.
	MoveAfter string `json:"move_after" ref:"Duration"`
	// How often each node asks each server for its meetings.
	Poll string `json:"poll" ref:"Duration"`
	// A young meeting counts as having at least this many attendees.
	YoungAttendees int `json:"young_attendees" min:"1"`
	// How long a meeting counts as having at least young_attendees attendees.
	YoungFor string `json:"young_for" ref:"Duration"`
	// Another balancer manages the servers, so the cluster changes nothing on them by itself. The first call of a tenant
	// ends this mode.
	Watching bool `json:"watching"`
	// Only this cluster creates meetings on the servers, so it need not search all of them before it creates a meeting.
	Exclusive bool `json:"exclusive"`
}

// PoolBBBInput is the writable form of [PoolBBB].
type PoolBBBInput struct {
	MoveAfter      string `json:"move_after,omitempty"`
	Poll           string `json:"poll,omitempty"`
	YoungAttendees int    `json:"young_attendees,omitempty" min:"0" max:"1000000"`
	YoungFor       string `json:"young_for,omitempty"`
	Watching       bool   `json:"watching,omitempty"`
	Exclusive      bool   `json:"exclusive,omitempty"`
}

// Presentation is the document that meetings start with.
type Presentation struct {
	URL   string `json:"url"`   // Empty means no default presentation.
	Force bool   `json:"force"` // Whether to use it even if the call includes a presentation.
}

// FrontendBBB holds the settings of a BigBlueButton tenant. Its additional secrets are never shown; the frontend's
// bbb_secrets counts them.
type FrontendBBB struct {
	// Whether all calls of the tenant are rejected.
	Disabled bool `json:"disabled"`
	// The account that the tenant belongs to.
	AccountRef          string       `json:"account_ref"`
	DefaultPresentation Presentation `json:"default_presentation" inline:"true"`
	// The limit on attendees across all meetings of the tenant. 0 means no limit.
	AttendeesLimit int `json:"attendees_limit" min:"0"`
	// Parameters for create calls that omit them.
	CreateDefault map[string]string `json:"create_default"`
	// Parameters that replace those of create calls.
	CreateOverride map[string]string `json:"create_override"`
	// Parameters for join calls that omit them.
	JoinDefault map[string]string `json:"join_default"`
	// Parameters that replace those of join calls.
	JoinOverride map[string]string `json:"join_override"`
	// The visibility of all recordings. Empty keeps each recording's own.
	RecordingVisibility string `json:"recording_visibility" enum:",unpublished,published,protected,public,public_protected"`
	// The limit on concurrent meetings. 0 means no limit.
	MeetingQuota int `json:"meeting_quota" min:"0"`
	// The limit on attendees per meeting. 0 means no limit.
	AttendeeQuota int `json:"attendee_quota" min:"0"`
	// The longest duration of a meeting, in whole minutes. 0s means no limit.
	MaxDuration string `json:"max_duration" ref:"Duration"`
	// Whether meeting IDs are sent to servers unchanged, instead of being made unique to the tenant.
	SharedIDs bool `json:"shared_ids"`
}

// FrontendBBBInput is the writable form of [FrontendBBB].
type FrontendBBBInput struct {
	// Accepted in addition to the frontend's secret, which signs. A PUT that omits them keeps the stored secrets.
	Secrets             []string          `json:"secrets,omitempty" max:"8" secret:"true"`
	Disabled            bool              `json:"disabled,omitempty"`
	AccountRef          string            `json:"account_ref,omitempty" max:"64"`
	DefaultPresentation *Presentation     `json:"default_presentation,omitempty"`
	AttendeesLimit      int               `json:"attendees_limit,omitempty" max:"1000000"`
	CreateDefault       map[string]string `json:"create_default,omitempty"`
	CreateOverride      map[string]string `json:"create_override,omitempty"`
	JoinDefault         map[string]string `json:"join_default,omitempty"`
	JoinOverride        map[string]string `json:"join_override,omitempty"`
	RecordingVisibility string            `json:"recording_visibility,omitempty" enum:"-"`
	MeetingQuota        int               `json:"meeting_quota,omitempty" max:"1000000"`
	AttendeeQuota       int               `json:"attendee_quota,omitempty" max:"1000000"`
	MaxDuration         string            `json:"max_duration,omitempty"`
	SharedIDs           bool              `json:"shared_ids,omitempty"`
}
