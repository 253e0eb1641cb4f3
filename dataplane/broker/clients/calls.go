package clients

import (
	"time"

	"warren/dataplane/base/info"
)

// These are the calls by which nodes ask each other about their clients. The names must never be reused for anything else.
const (
	callList  = "clients.info"
	callClose = "clients.close"
	callCount = "clients.count"
)

// listPage is how many connections one call between nodes lists.
const listPage = 100

// Client describes a client's connection with its channels and consumers.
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

// listQuestion asks a node for its next page of connections: those whose numbers are above After, in ascending order.
type listQuestion struct {
	Detail Detail `msgpack:"d"`
	Vhost  string `msgpack:"v"` // used only if Detail is Consumers
	After  uint64 `msgpack:"a"`
}

// Selection selects connections to close: the one with this Number and Incarnation, those of User, those of Vhost if ByVhost is set, or
// else all. Limit, unless 0, is the maximum number to close, and Delay is the pause between two. Reason is sent to the clients.
type Selection struct {
	Incarnation uint64        `msgpack:"i"`
	Number      uint64        `msgpack:"n"`
	User        string        `msgpack:"u"`
	Vhost       string        `msgpack:"v"`
	ByVhost     bool          `msgpack:"b"`
	Limit       uint64        `msgpack:"l"`
	Delay       time.Duration `msgpack:"d"`
	Reason      string        `msgpack:"r"`
	// asSpelled requires an exact match of User. Otherwise the users of a directory service also match if they logged in with another
	// spelling. The field is not sent to other nodes.
	asSpelled bool
}

// countQuestion asks how many connections and channels a user and a virtual host have on a node.
type countQuestion struct {
	User  string `msgpack:"u"`
	Vhost string `msgpack:"v"`
}

// counts is the answer to a countQuestion.
type counts struct {
	OfVhost  int64 `msgpack:"v"` // connections
	OfUser   int64 `msgpack:"u"` // connections
	Channels int64 `msgpack:"c"` // of the user
}
