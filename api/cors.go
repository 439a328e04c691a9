package api

// CORS lets scripts from other origins call the route. The node responds to preflight requests and replaces the backends'
// CORS headers.
type CORS struct {
	// The allowed origins, such as https://app.example.com, https://*.example.com, http://localhost:* or *. Empty leaves CORS
	// to the backends.
	Origins []string `json:"origins" max:"100"`
	// The allowed methods, in addition to GET, HEAD and POST. Empty allows all methods.
	Methods []string `json:"methods" max:"100"`
	// The request headers that scripts may set. Empty allows all headers.
	Headers []string `json:"headers" max:"100"`
	// The response headers that scripts may read, in addition to those that browsers always expose.
	Expose []string `json:"expose" max:"100"`
	// Whether browsers may send cookies and logins. It cannot be combined with the origin *.
	Credentials bool `json:"credentials"`
	// How long browsers may cache a preflight response, up to 24h. The default, 0s, leaves the choice to the browser.
	MaxAge string `json:"max_age" ref:"Duration"`
}

// CORSInput is the writable form of [CORS].
type CORSInput struct {
	Origins     []string `json:"origins,omitempty"`
	Methods     []string `json:"methods,omitempty"`
	Headers     []string `json:"headers,omitempty"`
	Expose      []string `json:"expose,omitempty"`
	Credentials bool     `json:"credentials,omitempty"`
	MaxAge      string   `json:"max_age,omitempty"`
}
