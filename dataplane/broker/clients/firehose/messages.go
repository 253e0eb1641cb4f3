package firehose

import (
	"warren/dataplane/broker/cluster/events"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/metadata/state"
)

// Channel is the client's channel on which a traced message was published or delivered.
type Channel struct {
	VHost, Connection, User string
	Number                  uint16
}

// Published traces a publish, which went to the queues that are named.
func (p *Publisher) Published(ch Channel, m message.Message, queues []string) {
	p.trace(ch, m, "publish."+m.Exchange, "routed_queues", fieldArray(queues))
}

// Delivered traces a delivery from a queue.
func (p *Publisher) Delivered(ch Channel, m message.Message, queue string, redelivered bool) {
	flag := int32(0)
	if redelivered {
		flag = 1
	}
	p.trace(ch, m, "deliver."+queue, "redelivered", flag)
}

// maxRoutingKey is the length of AMQP's short strings.
const maxRoutingKey = 255

// trace queues a copy of m for the trace exchange, with the routing key key and one further header.
func (p *Publisher) trace(ch Channel, m message.Message, key, header string, value any) {
	if m.Exchange == state.TraceExchange {
		return // tracing the trace would cause a loop
	}
	p.enqueue(pending{vhost: ch.VHost, size: int64(len(m.Body) + len(m.Properties)), build: func() (message.Message, error) {
		properties, err := property.Table(m.Properties)
		if err != nil {
			return m, err
		}
		cc, bcc, _ := property.ExtraKeys(m.Properties) // the publish was refused if they are malformed
		encoded, err := property.Append(nil, property.List{Present: property.Headers, Headers: door.Table{
			"exchange_name": m.Exchange, "routing_keys": fieldArray([]string{m.RoutingKey}, cc, bcc), "properties": properties,
			"node": p.cfg.Node, "vhost": ch.VHost, "connection": ch.Connection, "channel": int32(ch.Number), "user": ch.User, header: value,
		}})
		return message.Message{Exchange: state.TraceExchange, RoutingKey: key[:min(len(key), maxRoutingKey)], Properties: encoded, Body: m.Body}, err
	}})
}

func fieldArray(lists ...[]string) []any {
	array := []any{}
	for _, list := range lists {
		for _, s := range list {
			array = append(array, s)
		}
	}
	return array
}

// WantsEvents implements events.Exchange.
func (p *Publisher) WantsEvents(shared bool) bool {
	return len(p.cfg.Routes.EventVhosts()) > 0 && (!shared || p.cfg.IsLeader())
}

// PublishEvent implements events.Exchange.
func (p *Publisher) PublishEvent(e events.Event) {
	build := func() (message.Message, error) {
		headers := door.Table{"timestamp_in_ms": e.At.UnixMilli()}
		for _, f := range e.Fields {
			headers[f.Name] = headerValue(f.Value)
		}
		encoded, err := property.Append(nil, property.List{
			Present: property.Headers | property.DeliveryMode | property.Timestamp,
			Headers: headers, DeliveryMode: 2, Timestamp: door.Timestamp(e.At.Unix()),
		})
		return message.Message{Exchange: state.EventExchange, RoutingKey: e.Name, Properties: encoded, Persistent: true}, err
	}
	var size int64
	for _, f := range e.Fields {
		if t, isTable := f.Value.(events.Table); isTable { // only a table can be large
			size += int64(t.Bytes)
		}
	}
	for _, vhost := range p.cfg.Routes.EventVhosts() {
		p.enqueue(pending{vhost: vhost, size: size, build: build})
	}
}
