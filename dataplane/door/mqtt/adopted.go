package mqtt

import (
	"strings"

	"warren/dataplane/door"
)

// What a move from RabbitMQ has to know about sessions (docs/design/adoption.md, MQTT).

// WillPrefix begins the name of the queue in which RabbitMQ keeps a client's will during its delay. The message expires into the
// exchange, unless the client comes back and the queue is deleted.
const WillPrefix = "mqtt-will-"

// OptionArguments are those of the binding of a subscription that has the QoS of its queue; id 0 is none.
func OptionArguments(noLocal, retainAsPublished bool, id uint32) door.Table {
	return options{noLocal: noLocal, retainAsPublished: retainAsPublished, id: id}.table(0)
}

// IsOwnArgument reports whether an argument of a binding is one that only Warren's sessions understand.
func IsOwnArgument(name string) bool { return strings.HasPrefix(name, "x-mqtt-") }

// MarksGroup reports whether a binding with this argument is no subscription, but a note, such as that of a shared one.
func MarksGroup(name string) bool {
	return name == argumentShared || name == argumentPaired || name == argumentRetained
}
