package amqp

// PropertyTable returns the properties of a message as its consumer sees them, by the names and with the types of RabbitMQ's firehose.
func PropertyTable(properties []byte) (Table, error) {
	table := Table{}
	if len(properties) == 0 {
		return table, nil
	}
	p, err := DecodeProperties(visible(properties))
	if err != nil {
		return nil, err
	}
	for _, f := range []struct {
		flag  uint16
		name  string
		value any
	}{
		{PropContentType, "content_type", p.ContentType}, {PropContentEncoding, "content_encoding", p.ContentEncoding},
		{PropHeaders, "headers", p.Headers}, {PropDeliveryMode, "delivery_mode", int32(p.DeliveryMode)},
		{PropPriority, "priority", int32(p.Priority)}, {PropCorrelationID, "correlation_id", p.CorrelationID},
		{PropReplyTo, "reply_to", p.ReplyTo}, {PropExpiration, "expiration", p.Expiration}, {PropMessageID, "message_id", p.MessageID},
		{PropTimestamp, "timestamp", int32(p.Timestamp)}, {PropType, "type", p.Type}, {PropUserID, "user_id", p.UserID},
		{PropAppID, "app_id", p.AppID}, {PropClusterID, "cluster_id", p.ClusterID},
	} {
		if p.Present&f.flag != 0 {
			table[f.name] = f.value
		}
	}
	return table, nil
}
