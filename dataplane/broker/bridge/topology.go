package bridge

import (
	"encoding/json"
	"errors"
	"fmt"
	"maps"

	amqp "github.com/rabbitmq/amqp091-go"

	"warren/dataplane/info"
)

// EnsureQueue finds a queue, or declares a durable one unless it has to be there already.
func EnsureQueue(c *amqp.Connection, name string, predeclared bool, args map[string]any) (amqp.Queue, error) {
	ch, err := c.Channel()
	if err != nil {
		return amqp.Queue{}, err
	}
	q, err := ch.QueueDeclarePassive(name, true, false, false, false, nil)
	if err == nil {
		return q, ch.Close()
	}
	var refused *amqp.Error
	if !errors.As(err, &refused) || refused.Code != amqp.NotFound || predeclared {
		return q, fmt.Errorf("inspect queue '%s': %w", name, err)
	}
	if ch, err = c.Channel(); err != nil { // the refusal has closed the first one
		return q, err
	}
	if q, err = ch.QueueDeclare(name, true, false, false, false, Table(args)); err != nil {
		return q, fmt.Errorf("declare queue '%s': %w", name, err)
	}
	return q, ch.Close()
}

// Table makes arguments of a decoded JSON object. Whole numbers become longs, others doubles.
func Table(object map[string]any) amqp.Table {
	t := amqp.Table{}
	for name, v := range object {
		t[name] = field(v)
	}
	return t
}

func field(v any) any {
	switch v := v.(type) {
	case json.Number:
		if n, err := v.Int64(); err == nil {
			return n
		}
		f, _ := v.Float64() // JSON's numbers are Go's
		return f
	case []any:
		list := make([]any, len(v))
		for i, e := range v {
			list[i] = field(e)
		}
		return list
	case map[string]any:
		return Table(v)
	}
	return v
}

// Arguments are those of a declaration or a binding as the AMQP client takes them.
func Arguments(args info.Arguments) amqp.Table {
	t := amqp.Table{}
	for _, a := range args {
		t[a.Name] = argument(a.Value)
	}
	return t
}

func argument(v info.Value) any {
	switch v.Kind {
	case info.KindTable:
		return Arguments(v.Table)
	case info.KindArray:
		list := make([]any, len(v.List))
		for i, e := range v.List {
			list[i] = argument(e)
		}
		return list
	case info.KindBool:
		return v.Bool
	case info.KindDouble:
		return v.Float
	case info.KindLongStr:
		return v.Text
	case info.KindLong:
		return v.Int
	}
	return nil
}

// Copy is a delivery as it is published again: the same body and properties.
func Copy(d *amqp.Delivery) amqp.Publishing {
	return amqp.Publishing{
		Headers: d.Headers, ContentType: d.ContentType, ContentEncoding: d.ContentEncoding, DeliveryMode: d.DeliveryMode, Priority: d.Priority,
		CorrelationId: d.CorrelationId, ReplyTo: d.ReplyTo, Expiration: d.Expiration, MessageId: d.MessageId, Timestamp: d.Timestamp,
		Type: d.Type, UserId: d.UserId, AppId: d.AppId, Body: d.Body,
	}
}

// SetHeader gives a message a header without changing the table that it came with.
func SetHeader(p *amqp.Publishing, name string, v any) {
	if p.Headers == nil {
		p.Headers = amqp.Table{}
	} else {
		p.Headers = maps.Clone(p.Headers)
	}
	p.Headers[name] = v
}
