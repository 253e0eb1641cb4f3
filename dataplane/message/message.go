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
	// Hops counts how often the broker has dead-lettered the message since a client last published or rejected it, up to MaxHops. It serves
	// to detect cycles of dead letter exchanges; see property.WouldCycle.
	Hops uint8
	// FansOut is set if the message's copies for all its target queues take much memory on this node; see WithFanOut. Package origin then
	// sends the message to only a few of the queues at a time. The flag is neither sent nor stored.
	FansOut bool
	// Expiry is when the message expires, on the cluster's steady clock, which does not jump when a machine's clock is set; 0 means never.
	// It is an absolute time, so that all copies of a queue agree on it (docs/design/mirroring.md).
	Expiry clock.Even
}

// MaxHops is the value at which Hops stops counting, because it is stored in six bits.
const MaxHops = 63

// fanOutBytes is the total size of a message's copies from which FansOut is set.
const fanOutBytes = 256 << 10

// WithFanOut returns the message with FansOut set for the given number of target queues.
func (m Message) WithFanOut(queues int) Message {
	m.FansOut = queues > 2 && queues*(len(m.Body)+len(m.Properties)) >= fanOutBytes
	return m
}
