package api

// ExplainedStream is the stream that matches a connection.
type ExplainedStream struct {
	ID             string `json:"id"`
	ServerName     string `json:"server_name"`   // The name in the client's ClientHello. Empty without TLS.
	TerminateTLS   bool   `json:"terminate_tls"` // Whether the node decrypts the connection.
	ConnectTimeout string `json:"connect_timeout"`
	IdleTimeout    string `json:"idle_timeout"`
	Retries        int    `json:"retries"`
}
