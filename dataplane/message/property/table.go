package property

import (
	"warren/dataplane/message/field"
)

// Table returns the properties of a message as its consumer sees them, by the names and with the types of RabbitMQ's firehose.
func Table(properties []byte) (field.Table, error) {
	table := field.Table{}
	if len(properties) == 0 {
		return table, nil
	}
	p, err := Decode(Visible(properties))
	if err != nil {
		return nil, err
	}
	for _, f := range []struct {
		flag  uint16
		name  string
		value any
	}{
		{ContentType, "content_type", p.ContentType}, {ContentEncoding, "content_encoding", p.ContentEncoding},
		{Headers, "headers", p.Headers}, {DeliveryMode, "delivery_mode", int32(p.DeliveryMode)},
		{Priority, "priority", int32(p.Priority)}, {CorrelationID, "correlation_id", p.CorrelationID},
		{ReplyTo, "reply_to", p.ReplyTo}, {Expiration, "expiration", p.Expiration}, {MessageID, "message_id", p.MessageID},
		{Timestamp, "timestamp", int32(p.Timestamp)}, {Type, "type", p.Type}, {UserID, "user_id", p.UserID},
		{AppID, "app_id", p.AppID}, {ClusterID, "cluster_id", p.ClusterID},
	} {
		if p.Present&f.flag != 0 {
			table[f.name] = f.value
		}
	}
	return table, nil
}
