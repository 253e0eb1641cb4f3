package admin

import "warren/dataplane/base/info"

// PeekQuery asks for Count messages after the first Offset, with Truncate bytes of each body at most. In a stream, Offset is that of the
// first message.
type PeekQuery struct {
	VHost    string `msgpack:"vhost"`
	Name     string `msgpack:"name"`
	Offset   int    `msgpack:"offset"`
	Count    int    `msgpack:"count"`
	Truncate int    `msgpack:"truncate"`
}

// PeekedMessage is a message that is still in its queue. Properties are a JSON object as the HTTP API has it. Size is that of the whole body.
type PeekedMessage struct {
	Position       uint64    `msgpack:"position"`
	Redelivered    bool      `msgpack:"redelivered"`
	Unacknowledged bool      `msgpack:"unacknowledged"` // a client has it
	Exchange       string    `msgpack:"exchange"`
	RoutingKey     string    `msgpack:"routing_key"`
	Properties     info.JSON `msgpack:"properties"`
	Body           []byte    `msgpack:"body"`
	Size           int       `msgpack:"size"`
	Returns        int       `msgpack:"returns"` // how often it was given back, in a quorum queue
}
