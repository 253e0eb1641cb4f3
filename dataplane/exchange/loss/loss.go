// Package loss predicts which messages an operation would lose. A tool describes the queues, and the messages that would
// arrive in them or die there; [Topology.Predict] follows the dead letters, and says where messages end. The package is
// pure: the facts and the wording are the tool's (docs/reference/rules/messages.md, What commands foresee).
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

// excess is how much of an amount has to go, at least and at most. The sizes of single messages are not known.
func (l Limits) excess(of Amount) (least, most Amount) {
	if l.MaxLength != nil && of.Messages > *l.MaxLength {
		least.Messages = of.Messages - *l.MaxLength
		most = Amount{least.Messages, of.Bytes}
	}
	if l.MaxBytes != nil && of.Bytes > *l.MaxBytes {
		least, most = Amount{max(least.Messages, 1), of.Bytes - *l.MaxBytes}, of
	}
	return least, most
}

// Queue is what a prediction knows of a queue.
type Queue struct {
	Limits
	// Refuses says that the full queue refuses messages. Otherwise messages die to make room.
	Refuses bool
	// Holds is what counts against the limits before the operation.
	Holds Amount
	// Expires says that all messages which arrive expire in the queue, within the time that the tool looks ahead.
	Expires bool
	// DeadLetters is nil without a dead letter exchange. With KeepsLetters, a letter waits until a queue takes it.
	DeadLetters  *Address
	KeepsLetters bool
	// Keys are all routing keys that the queue's messages can have; nil if they can have any.
	Keys []string
	// Shovels are where shovels may publish the queue's messages.
	Shovels []Address
}

// BoundBy adds to Keys what a binding to the queue lets in. Keys begins with the queue's name, for the default exchange.
func (q *Queue) BoundBy(exchangeType, key string) {
	literal := exchangeType == exchange.Direct || (exchangeType == exchange.Topic && !strings.ContainsAny(key, "*#"))
	if !literal {
		q.Keys = nil
	} else if q.Keys != nil && !slices.Contains(q.Keys, key) {
		q.Keys = append(q.Keys, key)
	}
}

// Topology has the queues and bindings. They are looked up, so that a prediction costs only as much as it touches.
type Topology struct {
	// Queue returns nil for a queue that does not exist, or that does not outlast the operation.
	Queue func(Name) *Queue
	// Reach is exchange.Table.Reach of the address's virtual host.
	Reach func(Address) map[string]bool
}

// Arrival is what an operation does to a queue: messages are published to it or return to it, or they are Dying there.
// A publish that the queue refuses is no loss, since the publisher still has the message.
type Arrival struct {
	Queue Name
	Amount
	Dying bool
}

// Cause is why messages leave the queue at which they are lost.
type Cause uint8

// The causes. After Expired and Overflow, no queue gets the dead letters.
const (
	Expired  Cause = iota // the messages expire, or are those of a Dying arrival
	Overflow              // the queue is too long
	Refused               // the full queue refuses the dead letters of another
)

// Loss is the end of up to so many Messages at a Queue, because of the arrival at Origin.
type Loss struct {
	Queue, Origin Name
	Cause         Cause
	Messages      int64
	// Certain says that messages are lost at the queue if the facts are right. Any other loss is possible.
	Certain bool
	// ByRouting marks a possible loss of dead letters that have a route for some keys or headers, and perhaps for all that occur.
	ByRouting bool
}

// Visit is how much a queue gets at most. From is the queue that has passed messages to it first.
type Visit struct {
	Queue, From Name
	Amount
}

// Outcome is a prediction. A Visit stands behind that of its From.
type Outcome struct {
	Losses []Loss
	Visits []*Visit
}

// Risks are the losses for which a tool refuses. It leaves out those ByRouting, which nearly every dead letter exchange has.
func (o Outcome) Risks() []Loss {
	return slices.DeleteFunc(slices.Clone(o.Losses), func(l Loss) bool { return l.ByRouting })
}
