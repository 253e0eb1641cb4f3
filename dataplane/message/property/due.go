package property

import (
	"fmt"
	"math"
	"strconv"

	"warren/dataplane/message"
	"warren/dataplane/message/field"
)

// Due is a message that an x-delayed-message exchange held back for delay milliseconds, as it goes on: x-delay is negative from now on, as
// RabbitMQ's plugin has it, so that no exchange delays it again. Its time to live begins when it was due, which is m.Expiry.
func Due(m *message.Message, delay int64) (message.Message, error) {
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
	out.Persistent, out.Expiry = p.Present&DeliveryMode != 0 && p.DeliveryMode == 2, 0
	if p.Present&Expiration != 0 {
		if ttl, err := strconv.ParseInt(p.Expiration, 10, 64); err == nil { // it was checked when it was published
			out.Expiry = m.Expiry.Add(ttl)
		}
	}
	if out.Properties, err = Append(nil, p); err != nil {
		return message.Message{}, fmt.Errorf("release a delayed message: %w", err)
	}
	return out, nil
}
