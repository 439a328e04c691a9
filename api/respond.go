package api

// Respond makes the node send a fixed response instead of forwarding the request. Access lists, logins and rate limits
// still apply.
type Respond struct {
	// The response's status code, from 200 to 599. 0 disables the fixed response.
	Status int `json:"status" min:"0" max:"599"`
	// The response's headers, by name. Content-Type defaults to plain text.
	Headers map[string]string `json:"headers"`
	// The response's body, up to 64 KiB of text.
	Body string `json:"body"`
}

// RespondInput is the writable form of [Respond].
type RespondInput struct {
	Status  int               `json:"status,omitempty"`
	Headers map[string]string `json:"headers,omitempty"`
	Body    string            `json:"body,omitempty"`
}
