package mqtt

import (
	"strings"

	"warren/dataplane/door"
)

// This file exports the details of MQTT sessions that are needed to move them from RabbitMQ to Warren (docs/design/adoption.md, MQTT). Such
// a move is an adoption. Warren stores a subscription's options as arguments of its binding, and other facts about a session as marks, so
// the adoption has to create those arguments and to tell them from RabbitMQ's.

// WillPrefix begins the name of the queue in which RabbitMQ keeps a client's will during its delay. The message expires into the
// exchange, unless the client comes back and the queue is deleted.
const WillPrefix = "mqtt-will-"

// OptionArguments returns the binding arguments for a subscription whose QoS is that of its queue. An id of 0 means no subscription
// identifier.
func OptionArguments(noLocal, retainAsPublished bool, id uint32) door.Table {
	return options{noLocal: noLocal, retainAsPublished: retainAsPublished, id: id}.table(0)
}

// IsOwnArgument reports whether an argument of a binding is one that only Warren's sessions understand.
func IsOwnArgument(name string) bool { return strings.HasPrefix(name, "x-mqtt-") }

// MarksGroup reports whether a binding with this argument only records information, such as membership in a shared subscription, and is no
// subscription itself.
func MarksGroup(name string) bool {
	return name == argumentShared || name == argumentPaired || name == argumentRetained
}
