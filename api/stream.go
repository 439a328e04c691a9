package api

import (
	"net"
	"strconv"
)

// Stream forwards the TCP connections or UDP datagrams of a port to a pool. Every node opens the port.
type Stream struct {
	ID       string `json:"id" ref:"ObjectID"`
	Protocol string `json:"protocol" enum:"tcp,udp"` // The transport protocol. The default is tcp.
	// The local IP address to listen on, such as a virtual IP. Empty means all addresses.
	Address string `json:"address" example:"10.0.0.100"`
	Port    int    `json:"port" min:"1" max:"65535"` // The port to listen on, or the first port of a range.
	// The last port of a range of up to 1024 ports. The default, 0, opens a single port.
	LastPort int `json:"last_port" min:"0" max:"65535"`
	// Whether to connect to backends on the port that the client used, instead of the port in the backend's address.
	SamePort bool `json:"same_port"`

	// The TLS server names to match, each an exact name or *.suffix. A stream without sni and alpn gets the connections that
	// no other stream on the port matches.
	SNI []string `json:"sni" max:"1000" example:"db.example.com"`
	// The TLS application protocols to match. The client must offer at least one of them.
	ALPN []string `json:"alpn" max:"32" example:"postgresql"`
	// The protocol that clients speak before they start TLS. Empty means that clients start with TLS or do not use it.
	StartTLS string `json:"starttls" enum:",postgres"`
	// Whether to decrypt connections with the cluster's certificates. By default, TLS is passed through to the backend.
	TerminateTLS bool `json:"terminate_tls"`

	BackendPool string  `json:"backend_pool"` // The pool that gets the connections.
	Split       []Share `json:"split"`        // Several pools that share the connections by weight. Use it instead of backend_pool.
	// How connections are assigned to the pools of a split. The default is random.
	SplitBy string `json:"split_by" enum:",random,client_ip"`
	// The load-balancing algorithm. The default is the pool's. With consistent_hash, the client's IP address is hashed.
	Algorithm string `json:"algorithm" ref:"RouteAlgorithm"`
	// The number of other backends to try if a backend cannot be reached. Unless it is 0, a TCP connection also waits for
	// backends that restart, for one second plus one per retry. The default is 2.
	Retries int `json:"retries" min:"0" max:"10"`

	Access Access `json:"access"`
	// The IP addresses and CIDR ranges of proxies whose TCP connections begin with a PROXY protocol header.
	ProxyProtocolFrom []string `json:"proxy_protocol" max:"1000"`

	// The maximum number of TCP connections or UDP sessions on each node. The default, 0, means no limit for TCP and 10,000
	// sessions for UDP.
	MaxConnections int `json:"max_connections" min:"0" max:"1000000"`
	// The maximum number of TCP connections or UDP sessions of one client IP address on each node. The default, 0, means
	// no limit.
	MaxConnectionsPerClient int            `json:"max_connections_per_client" min:"0" max:"1000000"`
	Timeouts                StreamTimeouts `json:"timeouts"`
	// For UDP, the number of responses to each datagram, such as 1 for DNS. A session ends when all responses have arrived.
	// With 0, each datagram is balanced separately. With the default, -1, a session lasts until the idle timeout.
	Responses int `json:"responses" min:"-1" max:"1000"`

	// The state of the ports on each node, as last reported to the responding node.
	NodeStates []PortState `json:"node_states"`

	// The ID of the source that owns the object. Empty if the object belongs to the operator.
	Owner string `json:"owner"`

	CreateIndex uint64 `json:"create_index"`
	ModifyIndex uint64 `json:"modify_index"`
}

// The values of [Stream.Protocol].
const (
	StreamTCP = "tcp"
	StreamUDP = "udp"
)

// HostPort returns the stream's address and ports, such as "10.0.0.1:53" or ":6000-6010".
func (s Stream) HostPort() string {
	ports := strconv.Itoa(s.Port)
	if s.LastPort != 0 {
		ports += "-" + strconv.Itoa(s.LastPort)
	}
	return net.JoinHostPort(s.Address, ports)
}

// StreamTimeouts holds the timeouts of a [Stream].
type StreamTimeouts struct {
	// The timeout for a TCP connection to one backend or, for UDP, for resolving its name. The default is 2s.
	Connect string `json:"connect" ref:"Duration"`
	// The maximum time without data in either direction. The default is 1h for TCP and 1m for UDP. For TCP, 0s means no
	// limit.
	Idle string `json:"idle" ref:"Duration"`
}

// StreamInput is the writable form of [Stream].
type StreamInput struct {
	ID       string `json:"id,omitempty"` // A short name for the stream in commands, logs and metrics.
	Protocol string `json:"protocol,omitempty"`
	Address  string `json:"address,omitempty"`
	Port     int    `json:"port,omitempty"`
	LastPort int    `json:"last_port,omitempty"`
	SamePort bool   `json:"same_port,omitempty"`

	SNI          []string `json:"sni,omitempty"`
	ALPN         []string `json:"alpn,omitempty"`
	StartTLS     string   `json:"starttls,omitempty"`
	TerminateTLS bool     `json:"terminate_tls,omitempty"`

	BackendPool string  `json:"backend_pool,omitempty"`
	Split       []Share `json:"split,omitempty"`
	SplitBy     string  `json:"split_by,omitempty"`
	Algorithm   string  `json:"algorithm,omitempty"`
	Retries     *int    `json:"retries,omitempty"`

	Access            *AccessInput `json:"access,omitempty"`
	ProxyProtocolFrom []string     `json:"proxy_protocol,omitempty"`

	MaxConnections          int                  `json:"max_connections,omitempty"`
	MaxConnectionsPerClient int                  `json:"max_connections_per_client,omitempty"`
	Timeouts                *StreamTimeoutsInput `json:"timeouts,omitempty"`
	Responses               *int                 `json:"responses,omitempty"`
}

// StreamTimeoutsInput is the writable form of [StreamTimeouts].
type StreamTimeoutsInput struct {
	Connect string `json:"connect,omitempty"`
	Idle    string `json:"idle,omitempty"`
}
