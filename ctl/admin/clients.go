package admin

import (
	"time"

	"warren/dataplane/base/info"
)

// Requests about clients, over the whole cluster.
const (
	// These lists end with CodeTimeout if some node did not answer.
	ListConnections List[None, info.Connection]     = "list_connections"
	ListChannels    List[None, info.Channel]        = "list_channels"
	ListConsumers   List[ObjectName, info.Consumer] = "list_consumers" // of a virtual host; a Name may narrow it to one queue
	// ClientsOfNode lists the connections and channels of the node asked alone, a few in each row, and without
	// their properties.
	ClientsOfNode List[None, NodeClients] = "clients_of_node"
	// CloseConnections closes connections with 320 and the reason, and returns how many.
	CloseConnections Query[CloseQuery, uint64] = "close_connections"
)

// CloseQuery selects the connections to close: the one with PID, those of a User, those of a VHost (with ByHost), or all. Here restricts
// them to the node that is asked. Delay is the pause between two closes, and Limit, if not 0, the most to close.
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
