package api

import (
	"net"
	"strconv"
)

// Listener is a port on which every node accepts HTTP or HTTPS.
type Listener struct {
	ID string `json:"id" ref:"ObjectID"`
	// The IP address to listen on, such as a virtual IP. Empty means all addresses of a node.
	Address string `json:"address" example:"10.0.0.100"`
	// The TCP port to listen on.
	Port int `json:"port" min:"1" max:"65535"`
	// The protocol that clients use. The default is https if the port is 443 or if certificates or http3 is set, and otherwise http.
	Protocol string `json:"protocol" enum:"http,https"`
	// The hosts that the listener serves, such as www.example.org or *.example.org. Empty means all hosts. If several
	// listeners share a port, a request belongs to the listener with the most specific host.
	Hosts []string `json:"hosts" max:"1000" example:"shop.example.org"`
	// The IDs of the certificates that the listener may present. Empty means all certificates.
	Certificates []string `json:"certificates" max:"1000"`
	// The IP addresses and CIDR ranges of peers that send a PROXY protocol header. The list applies to all listeners
	// that share the socket, in addition to each node's --proxy-protocol-from.
	ProxyProtocol []string `json:"proxy_protocol" max:"1000" example:"10.0.0.0/8"`
	// Whether the listener also serves HTTP/3, on the UDP port with the same number. Requires the protocol https.
	HTTP3 bool `json:"http3"`

	// The state of the port on each node, as last reported to the responding node.
	NodeStates []PortState `json:"node_states"`

	// The ID of the source that owns the object. Empty if the object belongs to the operator.
	Owner string `json:"owner"`

	CreateIndex uint64 `json:"create_index"`
	ModifyIndex uint64 `json:"modify_index"`
}

// ListenerInput is the writable form of [Listener].
type ListenerInput struct {
	ID            string   `json:"id,omitempty"` // The listener's ID. If omitted, it is derived from the protocol and port.
	Address       string   `json:"address,omitempty"`
	Port          int      `json:"port,omitempty"`
	Protocol      string   `json:"protocol,omitempty"`
	Hosts         []string `json:"hosts,omitempty"`
	Certificates  []string `json:"certificates,omitempty"`
	ProxyProtocol []string `json:"proxy_protocol,omitempty"`
	HTTP3         bool     `json:"http3,omitempty"`
}

// PortState reports whether a node has opened a port, and if not, why.
type PortState struct {
	Node string `json:"node"`
	// The state is pending until the node has applied the latest change, and unknown if the node is down. A node retries
	// a failed port every few seconds.
	State string `json:"state" enum:"listening,pending,failed,unknown"`
	// The address of the node's socket, as host:port. Empty unless the node is listening.
	Address string `json:"address"`
	// Why the node is not listening.
	Why string `json:"why"`
}

// The values of [PortState.State].
const (
	PortListening = "listening"
	PortPending   = "pending"
	PortFailed    = "failed"
	PortUnknown   = "unknown"
)

// Served lists the addresses on which a node accepts clients, as host:port. It covers both listeners and the node's own
// settings. A socket that accepts on all addresses is shown with the node's advertised host.
type Served struct {
	HTTP  []string `json:"http"`
	HTTPS []string `json:"https"`
	// The ports whose sockets accept on all of the node's addresses.
	WildcardPorts []int `json:"wildcard_ports"`
}

// HostPort returns the listener's address and port as host:port. The host is empty if the listener uses all addresses.
func (l Listener) HostPort() string { return net.JoinHostPort(l.Address, strconv.Itoa(l.Port)) }
