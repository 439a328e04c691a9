package api

// ClusterKeys lists the keys that the members hold. The keys themselves never leave the nodes.
type ClusterKeys struct {
	Generation uint64       `json:"generation"` // Increases with every change. 0 means that the keys come from the key files.
	Keys       []ClusterKey `json:"keys"`       // The active key is first.
	Silent     []string     `json:"silent"`     // Members that did not respond.
}

// ClusterKey is one key.
type ClusterKey struct {
	ID     string   `json:"id"`      // A fingerprint of 8 hex digits.
	InUse  bool     `json:"in_use"`  // Whether the responding node uses the key.
	Nodes  []string `json:"nodes"`   // Members that accept the key.
	UsedBy []string `json:"used_by"` // Members that send with the key.
}

// InstallKeyInput is the optional body of POST /cluster/keys.
type InstallKeyInput struct {
	Key string `json:"key,omitempty" secret:"true"` // A key from `lbnode keygen`. If omitted, the cluster generates one.
}

// KeyChange reports which members have a change of the keys. An unconfirmed member adopts the change when it reconnects.
type KeyChange struct {
	ID          string   `json:"id"` // The key's ID.
	Confirmed   []string `json:"confirmed"`
	Unconfirmed []string `json:"unconfirmed"`
}
