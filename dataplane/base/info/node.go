package info

// Node is one member of the cluster. A Voter votes in the Raft group that replicates the metadata. A Witness votes too, but stores no
// messages.
type Node struct {
	Name        string `json:"name"`
	Address     string `json:"address"` // inter-node, host:port
	Version     string `json:"version"`
	Status      string `json:"status"` // running, draining, stopped, down
	Incarnation uint64 `json:"incarnation"`
	Voter       bool   `json:"voter"`
	Witness     bool   `json:"witness"`
	Leader      bool   `json:"leader"` // of the metadata's Raft group
	Zone        string `json:"zone,omitempty"`
}

// Running reports whether the node takes part in the cluster.
func (n Node) Running() bool { return n.Status == "running" || n.Status == "draining" }

// Listener is one listening socket of a node.
type Listener struct {
	Node      string `json:"node"`
	Interface string `json:"ip_address" msgpack:"interface"` // as RabbitMQ writes it: 127.0.0.1, [::]
	Port      uint16 `json:"port"`
	Protocol  string `json:"protocol"` // clustering, amqp, amqp/ssl
	Purpose   string `json:"purpose"`
}
