package info

import "strconv"

// Exchange is one exchange.
type Exchange struct {
	Name       string    `json:"name"`
	VHost      string    `json:"vhost"`
	Type       string    `json:"type"`
	Durable    bool      `json:"durable"`
	AutoDelete bool      `json:"auto_delete"`
	Internal   bool      `json:"internal"`
	Arguments  Arguments `json:"arguments"`
	Policy     string    `json:"policy,omitempty"`
}

// Binding is one binding. The default exchange's name is "".
type Binding struct {
	VHost           string    `json:"vhost"`
	Source          string    `json:"source"`
	Destination     string    `json:"destination"`
	DestinationKind string    `json:"destination_type" msgpack:"destination_kind"` // queue or exchange
	RoutingKey      string    `json:"routing_key"`
	Arguments       Arguments `json:"arguments"`
}

// VHost is one virtual host. ClusterState is its state on each running node.
type VHost struct {
	Name             string     `json:"name"`
	Description      string     `json:"description"`
	Tags             Tags       `json:"tags"`
	DefaultQueueType string     `json:"default_queue_type"`
	Tracing          bool       `json:"tracing"`
	Protected        bool       `json:"protected_from_deletion"`
	ClusterState     []NodeText `json:"-" msgpack:"cluster_state"`
	// Quota is nil if the virtual host has no max-bytes limit, or the node has not counted its bytes yet.
	Quota *Quota `json:"quota,omitempty" msgpack:"quota,omitempty"`
}

// Quota reports how many bytes the queues of a virtual host use, and their limit.
type Quota struct {
	Used    int64 `json:"used_bytes"`
	Limit   int64 `json:"max_bytes"`
	Blocked bool  `json:"blocked"`
	// Near is set if the usage is close enough to the limit for a warning.
	Near bool `json:"near"`
}

// Reason returns the text that is sent to blocked publishers.
func (q Quota) Reason() string {
	return "the queues of this vhost hold more than its max-bytes of " + strconv.FormatInt(q.Limit, 10)
}

// Policy is one policy or operator policy.
type Policy struct {
	VHost      string `json:"vhost"`
	Name       string `json:"name"`
	Pattern    string `json:"pattern"`
	ApplyTo    string `json:"apply-to" msgpack:"apply_to"` // queues, exchanges or all
	Definition JSON   `json:"definition"`                  // an object; in lists with sorted keys and without spaces
	Priority   int64  `json:"priority"`
}

// User is one user.
type User struct {
	Name         string           `json:"name"`
	PasswordHash string           `json:"password_hash"`               // base64; empty: the user cannot log in with a password
	Algorithm    string           `json:"hashing_algorithm,omitempty"` // of PasswordHash, by RabbitMQ's name
	Tags         Tags             `json:"tags"`
	Limits       map[string]int64 `json:"limits"`
}

// Permission is what a user may do in a virtual host: regular expressions for names of queues and exchanges.
type Permission struct {
	User      string `json:"user"`
	VHost     string `json:"vhost"`
	Configure string `json:"configure"`
	Write     string `json:"write"`
	Read      string `json:"read"`
}

// TopicPermission is what a user may do with a topic exchange: regular expressions for routing keys.
type TopicPermission struct {
	User     string `json:"user"`
	VHost    string `json:"vhost"`
	Exchange string `json:"exchange"`
	Write    string `json:"write"`
	Read     string `json:"read"`
}

// Parameter is a runtime parameter. Global ones have no component and no virtual host.
type Parameter struct {
	Component string `json:"component,omitempty"`
	VHost     string `json:"vhost,omitempty"`
	Name      string `json:"name"`
	Value     JSON   `json:"value"`
}
