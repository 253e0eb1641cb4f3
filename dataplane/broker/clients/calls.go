package clients

import (
	"time"

	"warren/dataplane/base/info"
)

// What nodes ask each other about clients. The names are never used for anything else.
const (
	callList  = "clients.info"
	callClose = "clients.close"
	callCount = "clients.count"
)

// listPage is how many connections one call between nodes lists.
const listPage = 100

// Client is a client's connection and what is on it.
type Client struct {
	Connection info.Connection `msgpack:"connection"`
	Channels   []info.Channel  `msgpack:"channels"`  // without their Connection; nil in lists of connections
	Consumers  []info.Consumer `msgpack:"consumers"` // of all channels, in lists of consumers
}

// Detail says how much of each connection a list shows.
type Detail uint8

// Details of a list.
const (
	Connections Detail = iota + 1
	Channels
	Consumers
)

// listQuestion asks for connections with numbers above After, in their order.
type listQuestion struct {
	Detail Detail `msgpack:"d"`
	Vhost  string `msgpack:"v"` // with Consumers
	After  uint64 `msgpack:"a"`
}

// Selection selects connections: the one of that Number and Incarnation, those of a user, of a virtual host (ByVhost), or all.
// Limit, if not 0, is how many at most, Delay the pause between two. Reason is what the clients are told.
type Selection struct {
	Incarnation uint64        `msgpack:"i"`
	Number      uint64        `msgpack:"n"`
	User        string        `msgpack:"u"`
	Vhost       string        `msgpack:"v"`
	ByVhost     bool          `msgpack:"b"`
	Limit       uint64        `msgpack:"l"`
	Delay       time.Duration `msgpack:"d"`
	Reason      string        `msgpack:"r"`
	// asSpelled leaves out the users of a directory who have spelled User in another way. It is not sent to other nodes.
	asSpelled bool
}

// countQuestion asks how many connections and channels a user and a virtual host have on a node.
type countQuestion struct {
	User  string `msgpack:"u"`
	Vhost string `msgpack:"v"`
}

type counts struct {
	OfVhost  int64 `msgpack:"v"` // connections
	OfUser   int64 `msgpack:"u"` // connections
	Channels int64 `msgpack:"c"` // of the user
}
