package admin

import (
	"time"

	"warren/dataplane/base/info"
)

// Requests about clients, over the whole cluster.
const (
	// These lists end with CodeTimeout if some node did not answer.
	ListConnections List[None, info.Connection] = "list_connections"
	ListChannels    List[None, info.Channel]    = "list_channels"
	ListConsumers   List[Named, info.Consumer]  = "list_consumers" // of a virtual host; a Name may narrow it to one queue
	// ClientsOfNode lists the connections and channels of the node asked alone, a few in each row, and without
	// their properties.
	ClientsOfNode List[None, NodeClients] = "clients_of_node"
	// CloseConnections closes connections with 320 and the reason, and returns how many.
	CloseConnections Query[CloseQuery, uint64] = "close_connections"
)

// CloseQuery selects connections: the one PID, or those of a user, of a vhost (ByHost), or all. Here: only those of the node asked.
// Delay is the pause between two; Limit, if not 0, how many at most.
type CloseQuery struct {
	PID    info.PID      `msgpack:"pid"`
	User   string        `msgpack:"user"`
	VHost  string        `msgpack:"vhost"`
	ByHost bool          `msgpack:"by_host"`
	Here   bool          `msgpack:"here"`
	Delay  time.Duration `msgpack:"delay"`
	Limit  uint64        `msgpack:"limit"`
	Reason string        `msgpack:"reason"`
}
