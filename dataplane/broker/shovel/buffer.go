package shovel

import (
	"context"
	"fmt"
	"maps"
	"reflect"
	"time"

	"warren/dataplane/amqp"
	"warren/dataplane/broker/bridge"
	"warren/metadata/parameter"
)

// BufferPrefix begins the name of the queue in which a shovel from an exchange has its messages wait.
const BufferPrefix = "shovel: "

// bufferExpiry removes the buffer of a shovel that was cleared while its source could not be reached.
const bufferExpiry = 7 * 24 * time.Hour

func (s *shovel) buffer() string {
	return bridge.FitName(fmt.Sprintf("%s%s -> %s:%s", BufferPrefix, s.key.Name, s.Cluster, s.key.VHost))
}

func bindingOf(source parameter.End, queue string) amqp.Binding {
	b := amqp.Binding{Source: *source.Exchange, Destination: queue}
	if source.Key != nil {
		b.RoutingKey = *source.Key
	}
	return b
}

// bindBuffer binds a queue to the source exchange. A user who may declare only queues that the broker names gets an exclusive one, as with
// RabbitMQ's shovels.
func (s *shovel) bindBuffer(ch *amqp.OutboundChannel) (q amqp.QueueInfo, err error) {
	if s.Buffered {
		q, err = s.declareBuffer()
	}
	if amqp.Refused(err, amqp.AccessRefused) {
		s.progress.Warn("shovel may not declare a durable queue, and loses what waits when it is interrupted", err)
	}
	if !s.Buffered || amqp.Refused(err, amqp.AccessRefused) {
		q, err = ch.QueueDeclare(amqp.QueueDeclare{Exclusive: true})
	}
	if err != nil {
		return q, err
	}
	if err := ch.QueueBind(bindingOf(s.Source, q.Name), false); err != nil {
		return q, fmt.Errorf("bind to exchange '%s': %w", *s.Source.Exchange, err)
	}
	return q, nil
}

// declareBuffer makes a quorum queue in this cluster, where it has to outlast the shovel's own node, unless those are switched off.
func (s *shovel) declareBuffer() (amqp.QueueInfo, error) {
	args := map[string]any{"x-expires": bufferExpiry.Milliseconds()}
	maps.Copy(args, s.Source.QueueArgs)
	if s.from.URI.Local {
		replicated := map[string]any{"x-queue-type": "quorum"}
		maps.Copy(replicated, args)
		if q, err := s.from.EnsureQueue(s.buffer(), false, replicated); !amqp.Refused(err, amqp.PreconditionFailed) {
			return q, err
		}
	}
	return s.from.EnsureQueue(s.buffer(), false, args)
}

// clean deletes the buffer of a shovel that is gone or has another source, and removes the binding of one that has another key.
func (s *shovel) clean(ctx context.Context) error {
	var now parameter.End
	if p := s.Find(s.key.VHost, s.key.Name); p != nil {
		next, err := parameter.ParseShovel(p.Value)
		if now = next.Source; err != nil || reflect.DeepEqual(now, s.Source) {
			return nil
		}
	}
	c, err := s.dial(ctx, s.Source.URIs)
	if amqp.Refused(err, amqp.NotAllowed) {
		return nil // the virtual host is gone
	}
	if err != nil {
		return fmt.Errorf("queue '%s': %w", s.buffer(), err)
	}
	defer c.Close()
	used := now.Exchange != nil
	if used {
		if used, err = s.Dialer.LeadsTo(ctx, now.URIs, "/", c); err != nil {
			return fmt.Errorf("queue '%s': %w", s.buffer(), err)
		}
	}
	switch was := bindingOf(s.Source, s.buffer()); {
	case !used:
		err = c.DeleteQueue(s.buffer())
	case !reflect.DeepEqual(was, bindingOf(now, s.buffer())):
		err = c.Do(func(ch *amqp.OutboundChannel) error { return ch.QueueUnbind(was) })
	}
	if amqp.Refused(err, amqp.AccessRefused) {
		return nil // then it was never declared
	}
	return err
}
