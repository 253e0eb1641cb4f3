package info

// Shovel is a shovel as the node that runs it sees it. Addresses have neither passwords nor options; they are absent while there is no
// connection, as in RabbitMQ.
type Shovel struct {
	Node      string `json:"node"`
	Timestamp string `json:"timestamp"` // of the last change of the state: 2006-01-02 15:04:05
	Name      string `json:"name"`
	VHost     string `json:"vhost"`
	Type      string `json:"type"`  // dynamic
	State     string `json:"state"` // starting, running, blocked, terminated
	// Reason says why the shovel ended, or why its last attempt failed.
	Reason       string `json:"reason,omitempty"`
	Messages     uint64 `json:"messages_moved"` // since this node began to run it
	SrcURI       string `json:"src_uri,omitempty"`
	SrcProtocol  string `json:"src_protocol,omitempty"`
	DestProtocol string `json:"dest_protocol,omitempty"`
	DestURI      string `json:"dest_uri,omitempty"`
	SrcQueue     string `json:"src_queue,omitempty"`
	SrcExchange  string `json:"src_exchange,omitempty"`
	SrcKey       string `json:"src_exchange_key,omitempty"`
	DestQueue    string `json:"dest_queue,omitempty"`
	DestExchange string `json:"dest_exchange,omitempty"`
	DestKey      string `json:"dest_exchange_key,omitempty"`
	SrcAddress   string `json:"src_address,omitempty"`
	DestAddress  string `json:"dest_address,omitempty"`
}

// FederationLink leads from an upstream to a queue or an exchange, as the node that runs it sees it.
type FederationLink struct {
	Node             string `json:"node"`
	Queue            string `json:"queue,omitempty"`
	Exchange         string `json:"exchange,omitempty"`
	UpstreamQueue    string `json:"upstream_queue,omitempty"`
	UpstreamExchange string `json:"upstream_exchange,omitempty"`
	ConsumerTag      string `json:"consumer_tag,omitempty"`
	Type             string `json:"type"` // queue, exchange
	VHost            string `json:"vhost"`
	Upstream         string `json:"upstream"`
	ID               string `json:"id"`
	Status           string `json:"status"` // starting, running, error
	Error            string `json:"error,omitempty"`
	URI              string `json:"uri,omitempty"` // without user, password and options
	Timestamp        string `json:"timestamp"`     // of the last change: 2006-01-02 15:04:05
	Messages         uint64 `json:"messages_moved"`
	// ConnectionName is the name that the link gives its connections. Channel is the channel on which it publishes in this cluster.
	ConnectionName string   `json:"-" msgpack:"-"`
	Channel        *Channel `json:"-" msgpack:"channel,omitempty"`
}
