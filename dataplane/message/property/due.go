package property

import (
	"fmt"
	"math"
	"strconv"

	"warren/dataplane/message"
	"warren/dataplane/message/field"
)

// ReleasedAfterDelay returns a message as it is released after an x-delayed-message exchange has held it for delay milliseconds. As in RabbitMQ's plugin,
// x-delay becomes negative, so that no exchange delays the message again. Its time to live starts at the end of the delay, which m.Expiry
// holds.
func ReleasedAfterDelay(m *message.Message, delay int64) (message.Message, error) {
	p, err := Decode(m.Properties)
	if err != nil {
		return message.Message{}, fmt.Errorf("release a delayed message: %w", err)
	}
	if p.Headers == nil {
		p.Headers = field.Table{}
	}
	if delay <= math.MaxInt32 {
		p.Headers["x-delay"] = int32(-delay)
	} else {
		p.Headers["x-delay"] = -delay
	}
	out := *m
	// Delivery mode 2 means persistent.
	out.Persistent, out.Expiry = p.Present&DeliveryMode != 0 && p.DeliveryMode == 2, 0
	if p.Present&Expiration != 0 {
		if ttl, err := strconv.ParseInt(p.Expiration, 10, 64); err == nil { // validated when the message was published
			out.Expiry = m.Expiry.Add(ttl)
		}
	}
	if out.Properties, err = Append(nil, p); err != nil {
		return message.Message{}, fmt.Errorf("release a delayed message: %w", err)
	}
	return out, nil
}
