package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"

	"warren/ctl/admin"
	"warren/dataplane/broker/masters"
	"warren/dataplane/info"
	"warren/dataplane/message/property"
	"warren/dataplane/stream"
	"warren/metadata/state"
)

func (a queueAdmin) peek(ctx context.Context, p admin.PeekQuery) ([]admin.PeekedMessage, error) {
	if p.Offset < 0 || p.Count < 0 || p.Truncate < 0 {
		return nil, admin.Errorf(admin.CodeBadRequest, "offset, count and truncate must not be negative")
	}
	q, err := a.queue(p.VHost, p.Name)
	if err != nil {
		return nil, err
	}
	messages, err := a.n.Masters.Peek(ctx, q, p.Offset, p.Count, p.Truncate)
	if errors.Is(err, masters.ErrPeekTooLarge) {
		return nil, admin.Errorf(admin.CodeBadRequest, "%v", err)
	} else if err != nil {
		return nil, admin.Errorf(admin.CodeUnavailable, "%v", err)
	}
	out := make([]admin.PeekedMessage, len(messages))
	size := 0
	for i, m := range messages {
		out[i] = admin.PeekedMessage{
			Position: m.Position, Redelivered: m.Delivered, Unacknowledged: m.Taken, Exchange: m.Exchange, RoutingKey: m.RoutingKey, Body: m.Body, Size: m.Size,
			Returns: m.Returns,
		}
		if q.Type == state.Stream {
			m.Properties = (&stream.Record{Position: m.Position, Properties: m.Properties}).Message().Properties
		}
		if out[i].Properties, err = propertiesJSON(m.Properties); err != nil {
			return nil, fmt.Errorf("message %d of queue '%s' in vhost '%s': %w", m.Position, p.Name, p.VHost, err)
		}
		if size += len(out[i].Properties); size > admin.MaxAnswer {
			return nil, admin.Errorf(admin.CodeBadRequest, "the messages' properties have more than %d MiB as JSON; lower count", admin.MaxAnswer>>20)
		}
	}
	return out, nil
}

// propertiesJSON writes the properties that a message has, by RabbitMQ's names.
func propertiesJSON(encoded []byte) (info.JSON, error) {
	p, err := property.Decode(property.Visible(encoded))
	if err != nil {
		return "", err
	}
	out := map[string]any{}
	for _, one := range []struct {
		flag  uint16
		name  string
		value any
	}{
		{property.ContentType, "content_type", p.ContentType}, {property.ContentEncoding, "content_encoding", p.ContentEncoding},
		{property.Headers, "headers", p.Headers.Describe()}, {property.DeliveryMode, "delivery_mode", p.DeliveryMode},
		{property.Priority, "priority", p.Priority}, {property.CorrelationID, "correlation_id", p.CorrelationID},
		{property.ReplyTo, "reply_to", p.ReplyTo}, {property.Expiration, "expiration", p.Expiration}, {property.MessageID, "message_id", p.MessageID},
		{property.Timestamp, "timestamp", p.Timestamp}, {property.Type, "type", p.Type}, {property.UserID, "user_id", p.UserID},
		{property.AppID, "app_id", p.AppID}, {property.ClusterID, "cluster_id", p.ClusterID},
	} {
		if p.Present&one.flag != 0 {
			out[one.name] = one.value
		}
	}
	text, err := json.Marshal(out)
	return info.JSON(text), err
}
