package parameter

import (
	"encoding/json"
	"fmt"
	"time"
)

// Defaults, as RabbitMQ has them.
const (
	DefaultPrefetch       = 1000
	DefaultReconnectDelay = 5 * time.Second
	maxPrefetch           = 65535
)

// Shovel moves messages from one end to the other.
type Shovel struct {
	Source, Destination End
	// Prefetch is how many messages may be in flight, from 1 to 65535.
	Prefetch     int
	ConsumerArgs map[string]any
	// AckMode is on-confirm, on-publish or no-ack.
	AckMode string
	// DropUnroutable: a message that the destination cannot route is dropped, as in RabbitMQ, instead of being kept at the source.
	DropUnroutable bool
	// ReconnectDelay is the wait after a failure. With 0, the shovel ends at its first failure.
	ReconnectDelay time.Duration
	// Count is the number of messages after which the shovel ends; a negative Count means never. With WholeQueue, it ends after the
	// messages that were in the queue when it started.
	Count      int64
	WholeQueue bool
	// Properties override the properties of each message.
	Properties        map[string]any
	AddForwardHeaders bool
	AddTimestamp      bool
	Sections          Sections // values set in each message for an AMQP 1.0 destination
}

// End is the source or the destination of a shovel: a queue, or an exchange with a routing key. A destination may omit both queue and
// exchange, and may omit the key; messages then keep their own exchange or key. Values of arguments are strings, numbers (json.Number),
// bools, nil, lists and maps.
type End struct {
	URIs        []URI
	Queue       *string
	QueueArgs   map[string]any
	Exchange    *string
	Key         *string
	Predeclared bool // the queue must exist, and is not declared
	// Address is set if the end uses AMQP 1.0. Of the other fields, only URIs applies then.
	Address string
	// Declarations are made on each new connection. Only static shovels have them.
	Declarations []Declaration
}

// Declaration is an AMQP method: queue.declare, exchange.declare, queue.bind or exchange.bind. A binding leads from Source to Name.
type Declaration struct {
	Method, Name, Type, Source, Key                   string
	Passive, Durable, Exclusive, AutoDelete, Internal bool
	Arguments                                         map[string]any
}

// StaticShovel is a shovel of a node's configuration file.
type StaticShovel struct {
	Name string
	Shovel
}

// shovelJSON is the value of a shovel's parameter, with RabbitMQ's keys.
type shovelJSON struct {
	SrcURI         json.RawMessage `json:"src-uri"`
	SrcQueue       *string         `json:"src-queue"`
	SrcQueueArgs   object          `json:"src-queue-args"`
	SrcExchange    *string         `json:"src-exchange"`
	SrcKey         *string         `json:"src-exchange-key"`
	SrcPredeclared bool            `json:"src-predeclared"`
	ConsumerArgs   object          `json:"src-consumer-args"`

	DestURI         json.RawMessage `json:"dest-uri"`
	DestQueue       *string         `json:"dest-queue"`
	DestQueueArgs   object          `json:"dest-queue-args"`
	DestExchange    *string         `json:"dest-exchange"`
	DestKey         *string         `json:"dest-exchange-key"`
	DestPredeclared bool            `json:"dest-predeclared"`
	DestUnroutable  string          `json:"dest-unroutable"`

	SrcAddress  string `json:"src-address"`
	DestAddress string `json:"dest-address"`
	Sections

	AckMode        string   `json:"ack-mode"`
	ReconnectDelay *float64 `json:"reconnect-delay"`

	// Each of these settings also has an older name from RabbitMQ 3.6.
	Prefetch        *float64        `json:"src-prefetch-count"`
	OldPrefetch     *float64        `json:"prefetch-count"`
	DeleteAfter     json.RawMessage `json:"src-delete-after"`
	OldDeleteAfter  json.RawMessage `json:"delete-after"`
	Properties      object          `json:"dest-publish-properties"`
	OldProperties   object          `json:"publish-properties"`
	ForwardHeaders  *bool           `json:"dest-add-forward-headers"`
	OldForward      bool            `json:"add-forward-headers"`
	TimestampHeader *bool           `json:"dest-add-timestamp-header"`
	OldTimestamp    bool            `json:"add-timestamp-header"`
}

// object is a JSON object. An empty JSON list decodes as an empty object.
type object map[string]any

// UnmarshalJSON implements json.Unmarshaler.
func (o *object) UnmarshalJSON(text []byte) error {
	v, err := decode(text)
	if err != nil {
		return err
	}
	*o, _ = v.(map[string]any)
	return nil
}

// ParseShovel reads a shovel that Check has accepted.
func ParseShovel(value string) (Shovel, error) {
	var j shovelJSON
	if err := json.Unmarshal([]byte(value), &j); err != nil {
		return Shovel{}, fmt.Errorf("read the parameter: %w", err)
	}
	s := Shovel{
		Source:       End{Queue: j.SrcQueue, QueueArgs: j.SrcQueueArgs, Exchange: j.SrcExchange, Key: j.SrcKey, Predeclared: j.SrcPredeclared},
		Destination:  End{Queue: j.DestQueue, QueueArgs: j.DestQueueArgs, Exchange: j.DestExchange, Key: j.DestKey, Predeclared: j.DestPredeclared},
		ConsumerArgs: j.ConsumerArgs, AckMode: j.AckMode, ReconnectDelay: reconnectDelay(j.ReconnectDelay),
		Prefetch: prefetch(firstNonNil(j.Prefetch, j.OldPrefetch)), AddForwardHeaders: *firstNonNil(j.ForwardHeaders, &j.OldForward),
		AddTimestamp: *firstNonNil(j.TimestampHeader, &j.OldTimestamp), Properties: j.Properties, Count: -1, Sections: j.Sections,
		DropUnroutable: j.DestUnroutable == "drop",
	}
	if s.Properties == nil {
		s.Properties = j.OldProperties
	}
	if s.AckMode == "" {
		s.AckMode = "on-confirm"
	}
	after := j.DeleteAfter
	if after == nil {
		after = j.OldDeleteAfter
	}
	switch string(after) {
	case "", `"never"`:
	case `"queue-length"`:
		s.WholeQueue = true
	default:
		if err := json.Unmarshal(after, &s.Count); err != nil {
			return s, fmt.Errorf("read src-delete-after: %w", err)
		}
	}
	var err error
	if s.Source.URIs, err = parseURIList(j.SrcURI); err != nil {
		return s, fmt.Errorf("src-uri: %w", err)
	}
	if s.Destination.URIs, err = parseURIList(j.DestURI); err != nil {
		return s, fmt.Errorf("dest-uri: %w", err)
	}
	s.Source.setAMQP10Address(j.SrcAddress)
	s.Destination.setAMQP10Address(j.DestAddress)
	return s, nil
}

// ShovelForRabbitMQ returns a shovel's value without dest-unroutable, which RabbitMQ would refuse. RabbitMQ's shovels always drop
// unroutable messages.
func ShovelForRabbitMQ(value []byte) []byte {
	var keys map[string]json.RawMessage
	if json.Unmarshal(value, &keys) != nil || keys["dest-unroutable"] == nil {
		return value
	}
	delete(keys, "dest-unroutable")
	shorter, _ := json.Marshal(keys) // all values are JSON already
	return shorter
}

func firstNonNil[T any](first, second *T) *T {
	if first != nil {
		return first
	}
	return second
}

func reconnectDelay(seconds *float64) time.Duration {
	if seconds == nil {
		return DefaultReconnectDelay
	}
	return time.Duration(min(*seconds, 86400) * float64(time.Second))
}

// prefetch returns the prefetch count for a setting. A missing setting gives the default. 0, which RabbitMQ takes for no limit, gives the
// protocol's maximum.
func prefetch(n *float64) int {
	switch {
	case n == nil:
		return DefaultPrefetch
	case *n < 1:
		return maxPrefetch
	}
	return int(min(*n, maxPrefetch))
}
