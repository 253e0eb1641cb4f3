package exchange

import "fmt"

// Exchange types.
const (
	Direct  = "direct"
	Fanout  = "fanout"
	Topic   = "topic"
	Headers = "headers"
	// ConsistentHash is the type of RabbitMQ's consistent-hash plugin. The binding key is a weight (see Weight).
	ConsistentHash = "x-consistent-hash"
	// ModulusHash spreads routing keys evenly over the bindings, whatever their keys are.
	ModulusHash = "x-modulus-hash"
	// Random is the type of RabbitMQ's random exchange plugin. Each message goes to one of the bindings, whatever their keys are (see
	// Scratch.Pick).
	Random = "x-random"
	// LocalRandom is like Random, but chooses among the queues that Message.Local accepts. RabbitMQ has it since 4.0.
	LocalRandom = "x-local-random"
)

// ValidType tells whether Declare knows the exchange type.
func ValidType(typ string) bool {
	switch typ {
	case Direct, Fanout, Topic, Headers, ConsistentHash, ModulusHash, Random, LocalRandom, Delayed, History:
		return true
	}
	return false
}

// Exchange describes an exchange for routing. The string argument "alternate-exchange" names the exchange that gets the messages which this
// one cannot route.
type Exchange struct {
	Name string
	Type string
	Args map[string]any
}

// Binding ties a destination, a queue or an exchange, to a source exchange. It is identified by all its fields.
type Binding struct {
	Source      string
	Destination string
	ToExchange  bool // Destination is an exchange, not a queue
	Key         string
	Args        map[string]any
	// SkipsReserved makes a binding of a topic exchange ignore the keys that are Reserved.
	SkipsReserved bool
}

// Reserved reports whether a key begins with $. MQTT hides such keys from filters that begin with a wildcard.
func Reserved(key string) bool { return key != "" && key[0] == '$' }

func (b Binding) target() target { return target{b.Destination, b.ToExchange} }

// Message holds the parts of a message that routing needs.
type Message struct {
	Exchange string
	// Key is the routing key; More are further keys of the same message (CC and BCC).
	Key  string
	More []string
	// Headers returns the message's headers. It is called at most once per Route, and only if an exchange needs them. A nil function means
	// no headers.
	Headers func() map[string]any
	// Property gives message_id, correlation_id or timestamp as text, "" if it is not there.
	Property func(name string) string
	// Local reports whether a queue's master is on the node that routes the message. If it is nil, no queue is local.
	Local func(queue string) bool
}

// UnknownExchangeError is returned by Bind and Route for an exchange that is not in the table.
type UnknownExchangeError struct{ Name string }

func (e *UnknownExchangeError) Error() string { return fmt.Sprintf("no exchange %q", e.Name) }

// UnknownTypeError is returned by Declare for a type that ValidType refuses.
type UnknownTypeError struct{ Type string }

func (e *UnknownTypeError) Error() string { return fmt.Sprintf("unknown exchange type %q", e.Type) }
