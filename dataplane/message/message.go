package message

import "warren/metadata/base/clock"

// Message is one AMQP message. It is immutable once built: its slices may alias a network or file buffer and are shared.
type Message struct {
	Exchange   string
	RoutingKey string
	// Properties is the AMQP 0-9-1 content header's property part: the 16-bit property flags and the property list, just
	// as the publisher sent them.
	Properties []byte
	Body       []byte
	Persistent bool  // delivery-mode 2
	Priority   uint8 // from the properties
	// Hops is how often the broker has dead-lettered it since a client last published or rejected it, up to MaxHops.
	Hops uint8
	// FansOut: it takes much memory in all the queues that this node is sending it to. That is neither sent nor stored.
	FansOut bool
	Expiry  clock.Even // 0: never (mirroring.md: expiry travels as an absolute time)
}

// MaxHops stands for that many Hops or more. They are stored in six bits.
const MaxHops = 63

// fanOutBytes is the size of all its copies from which on a message for several queues fans out.
const fanOutBytes = 256 << 10

// For returns the message as it is sent to each of so many queues.
func (m Message) For(queues int) Message {
	m.FansOut = queues > 2 && queues*(len(m.Body)+len(m.Properties)) >= fanOutBytes
	return m
}
