// Package loss predicts which messages an operation would lose. A tool describes the queues, and the messages that would arrive in them or
// expire there. [Topology.Predict] follows the resulting dead letters, and reports where messages are lost. The package does no I/O: the
// tool supplies the facts and words the result (docs/reference/rules/messages.md, What commands foresee).
//
// For example, disconnecting a consumer requeues its 1,000 messages into a queue with a length limit of 100. The queue dead-letters the
// excess, which is lost if the dead letter exchange has no binding, or if its target is full and refuses publishes.
package loss

import (
	"slices"
	"strings"

	"warren/dataplane/exchange"
)

// Name names a queue.
type Name struct{ VHost, Name string }

// Address is where messages are published. Without HasKey, each message keeps its own routing key.
type Address struct {
	VHost, Exchange, Key string
	HasKey               bool
}

// Amount counts messages, and the bytes of their bodies.
type Amount struct{ Messages, Bytes int64 }

// Unbounded stands for a number that is not known. It is above every limit in use.
const Unbounded = 1 << 50

// Plus adds two amounts, up to Unbounded.
func (a Amount) Plus(b Amount) Amount {
	return Amount{min(a.Messages+b.Messages, Unbounded), min(a.Bytes+b.Bytes, Unbounded)}
}

// Limits are the length limits of a queue; nil is none.
type Limits struct{ MaxLength, MaxBytes *int64 }

// Exceeded reports whether an amount is beyond the limits.
func (l Limits) Exceeded(by Amount) bool {
	least, _ := l.excess(by)
	return least.Messages > 0
}

// excess returns lower and upper bounds for the part of an amount that exceeds the limits. Only bounds are possible, because the sizes of
// single messages are unknown.
func (l Limits) excess(of Amount) (least, most Amount) {
	if l.MaxLength != nil && of.Messages > *l.MaxLength {
		least.Messages = of.Messages - *l.MaxLength
		most = Amount{least.Messages, of.Bytes}
	}
	if l.MaxBytes != nil && of.Bytes > *l.MaxBytes {
		least, most = Amount{max(least.Messages, 1), of.Bytes - *l.MaxBytes}, of // at least one message must go, and at worst all of them
	}
	return least, most
}

// Queue describes a queue for a prediction.
type Queue struct {
	Limits
	// RejectsPublish is set if the full queue refuses new messages. Otherwise it drops or dead-letters old ones to make room.
	RejectsPublish bool
	// Current is the amount that counts against the limits before the operation.
	Current Amount
	// Expires is set if all arriving messages expire in the queue, within the period that the tool considers.
	Expires bool
	// DeadLetters is where dead letters are published, or nil without a dead letter exchange. With KeepsLetters (at-least-once
	// dead-lettering), a dead letter waits in this queue until another accepts it.
	DeadLetters  *Address
	KeepsLetters bool
	// Keys are all routing keys that the queue's messages can have; nil if they can have any.
	Keys []string
	// Shovels are where shovels may publish the queue's messages.
	Shovels []Address
}

// BoundBy updates Keys for a binding to the queue. A binding that is not for one literal key makes Keys nil. Keys must start with the
// queue's name, for the default exchange.
func (q *Queue) BoundBy(exchangeType, key string) {
	literal := exchangeType == exchange.Direct || (exchangeType == exchange.Topic && !strings.ContainsAny(key, "*#"))
	if !literal {
		q.Keys = nil
	} else if q.Keys != nil && !slices.Contains(q.Keys, key) {
		q.Keys = append(q.Keys, key)
	}
}

// Topology provides the queues and bindings through lookup functions, so that a prediction pays only for the queues that it touches.
type Topology struct {
	// Queue returns nil for a queue that does not exist, or that does not outlast the operation.
	Queue func(Name) *Queue
	// Reach is exchange.Table.Reach of the address's virtual host. It returns the queues that a message may reach, with true where that is
	// certain.
	Reach func(Address) map[string]bool
}

// Arrival is an operation's effect on one queue: messages are published or requeued to it or, if DeadLettered is set, are dead-lettered from it. A
// publish that the queue refuses is no loss, because the publisher still has the message.
type Arrival struct {
	Queue Name
	Amount
	DeadLettered bool
}

// Cause is the reason why messages are lost at a queue.
type Cause uint8

// The causes. Expired and Overflow are losses only if no queue receives the dead letters.
const (
	Expired  Cause = iota // the messages expire, or are those of a DeadLettered arrival
	Overflow              // the queue is too long
	Refused               // the full queue refuses the dead letters of another
)

// Loss says that at most Messages messages are lost at Queue, because of the arrival at Origin.
type Loss struct {
	Queue, Origin Name
	Cause         Cause
	Messages      int64
	// Certain is set if messages will be lost at the queue, provided that the facts are right. Otherwise the loss is only possible.
	Certain bool
	// ByRouting marks a loss that depends on routing: the dead letters have a route for some keys or headers, perhaps for all that actually
	// occur.
	ByRouting bool
}

// Inflow is the most that a queue receives from other queues. From is the first queue that passed messages to it.
type Inflow struct {
	Queue, From Name
	Amount
}

// Outcome is the result of a prediction. In Inflows, a queue comes after its From.
type Outcome struct {
	Losses  []Loss
	Inflows []*Inflow
}

// Risks returns the losses for which a tool refuses the operation. It omits those with ByRouting, which nearly every dead letter exchange
// has.
func (o Outcome) Risks() []Loss {
	return slices.DeleteFunc(slices.Clone(o.Losses), func(l Loss) bool { return l.ByRouting })
}
