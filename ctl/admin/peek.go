package admin

import "warren/dataplane/base/info"

// PeekQuery asks for Count messages of a queue without consuming them, skipping the first Offset. Each body is cut to Truncate bytes. For a
// stream, Offset is the stream offset of the first message.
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
	Unacknowledged bool      `msgpack:"unacknowledged"` // a client holds the message
	Exchange       string    `msgpack:"exchange"`
	RoutingKey     string    `msgpack:"routing_key"`
	Properties     info.JSON `msgpack:"properties"`
	Body           []byte    `msgpack:"body"`
	Size           int       `msgpack:"size"`
	Returns        int       `msgpack:"returns"` // how often it was requeued, in a quorum queue
}
