package server

import (
	"context"
	"errors"
	"fmt"

	"warren/ctl/admin"
	"warren/ctl/admin/messagefile"
	"warren/dataplane/broker/bridge/protected"
	"warren/dataplane/broker/queues/queueadmin"
	"warren/dataplane/stream"
	"warren/metadata/state"
)

// peek returns messages of a queue without delivering or removing them.
func (a queueAdmin) peek(ctx context.Context, p admin.PeekQuery) ([]admin.PeekedMessage, error) {
	if p.Offset < 0 || p.Count < 0 || p.Truncate < 0 {
		return nil, admin.Errorf(admin.CodeBadRequest, "offset, count and truncate must not be negative")
	}
	q, err := a.queue(p.VHost, p.Name)
	if err != nil {
		return nil, err
	}
	messages, err := a.n.Masters.Peek(ctx, q, p.Offset, p.Count, p.Truncate)
	if errors.Is(err, queueadmin.ErrPeekTooLarge) {
		return nil, admin.Errorf(admin.CodeBadRequest, "%v", err)
	} else if err != nil {
		return nil, admin.Errorf(admin.CodeUnavailable, "%v", err)
	}
	// During an adoption, a virtual host that is away and not yet moving has its messages in the old cluster.
	var away, moving bool
	a.n.View(func(s *state.State) { away, moving = protected.MessageLocation(s, p.VHost) })
	if away && !moving && len(messages) == 0 {
		return nil, admin.Errorf(admin.CodeUnavailable, "the messages of vhost '%s' are in the old cluster (warren adopt status); look there", p.VHost)
	}
	out := make([]admin.PeekedMessage, len(messages))
	size := 0
	for i, m := range messages {
		out[i] = admin.PeekedMessage{
			Position: m.Position, Redelivered: m.Delivered, Unacknowledged: m.Unacked, Exchange: m.Exchange, RoutingKey: m.RoutingKey, Body: m.Body, Size: m.Size,
			Returns: m.Returns,
		}
		// A consumer of a stream gets each message's offset as a header, so the peeked message shows that header too.
		if q.Type == state.Stream {
			m.Properties = (&stream.Record{Position: m.Position, Properties: m.Properties}).Message().Properties
		}
		if out[i].Properties, err = messagefile.VisibleProperties(m.Properties); err != nil {
			return nil, fmt.Errorf("message %d of queue '%s' in vhost '%s': %w", m.Position, p.Name, p.VHost, err)
		}
		size += len(out[i].Properties)
		if size > admin.MaxAnswer {
			return nil, admin.Errorf(admin.CodeBadRequest, "the messages' properties have more than %d MiB as JSON; lower count", admin.MaxAnswer>>20)
		}
	}
	return out, nil
}
