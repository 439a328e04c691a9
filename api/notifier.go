package api

// Notifier is a webhook or a mail server that receives the cluster's events. Its URL is a secret and is never shown.
type Notifier struct {
	ID string `json:"id" ref:"ObjectID"`
	// The recipients of email. Required for a mail server, and empty for a webhook.
	To []string `json:"to"`
	// The sender of email. The default is the URL's user name if that is an email address, and otherwise the first recipient.
	From string `json:"from"`
	// The lowest level of the events to send. The default is note, which sends all events.
	Level string `json:"level" enum:"note,warning,critical"`

	CreateIndex uint64 `json:"create_index"`
	ModifyIndex uint64 `json:"modify_index"`
}

// NotifierInput is the writable form of [Notifier].
type NotifierInput struct {
	// A short name for the notifier.
	ID string `json:"id,omitempty" nullable:"true" ref:"-"`
	// The http or https URL of a webhook, or a mail server as smtp://USER:PASSWORD@HOST:PORT or smtps://. If omitted, the
	// stored URL is kept.
	URL   string   `json:"url,omitempty" secret:"true" nullable:"true"`
	To    []string `json:"to,omitempty" nullable:"true"`
	From  string   `json:"from,omitempty" nullable:"true"`
	Level string   `json:"level,omitempty" nullable:"true" enum:"-"`
}
