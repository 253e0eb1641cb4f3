package management

import (
	"context"
	"maps"
	"time"

	amqp "github.com/rabbitmq/amqp091-go"
)

// Limits of a request that moves messages: clients repeat it for more, as fast as they choose.
const (
	mostMoved    = 500
	longestMoved = 10 * time.Second
)

// publisher publishes on a channel, one message at a time.
type publisher struct {
	ch       *amqp.Channel
	returned chan amqp.Return
	closed   chan *amqp.Error
}

func newPublisher(ch *amqp.Channel) (*publisher, error) {
	p := &publisher{ch, ch.NotifyReturn(make(chan amqp.Return, 1)), ch.NotifyClose(make(chan *amqp.Error, 1))}
	return p, ch.Confirm(false)
}

// publish waits until the message is confirmed, and reports whether it reached a queue.
func (p *publisher) publish(ctx context.Context, exchange, key string, m amqp.Publishing) (routed bool, err error) {
	confirm, err := p.ch.PublishWithDeferredConfirmWithContext(ctx, exchange, key, true, false, m)
	if err != nil {
		return false, err
	}
	select {
	case <-confirm.Done():
	case e := <-p.closed:
		if e != nil {
			return false, badRequest("%d %s", e.Code, e.Reason)
		}
	case <-ctx.Done():
		return false, ctx.Err()
	}
	select {
	case <-p.returned: // it precedes the confirm
		return false, nil
	default:
		return confirm.Acked(), nil
	}
}

// moved says how many messages left a queue, and how many stayed because there was no queue for them.
type moved struct {
	Moved  int `json:"moved"`
	Stayed int `json:"stayed"`
}

// move moves the oldest messages of a queue to another one, or, if none is named, each dead letter back to the queue that it came from. A
// message leaves the queue when the other one has confirmed it. If the node fails in between, it is in both.
func (r *request) move() (any, error) {
	b, err := r.body()
	if err != nil {
		return nil, err
	}
	count, to := int64(mostMoved), ""
	if b.has("count") {
		count, err = b.number("count")
	}
	if err == nil {
		to, err = b.text("to")
	}
	switch {
	case err != nil:
		return nil, err
	case count < 1 || count > mostMoved:
		return nil, badRequest("count must be from 1 to %d, not %d", mostMoved, count)
	case to == r.path["name"]:
		return nil, badRequest("the messages are in queue '%s' already", to)
	}
	var result moved
	err = r.withChannel(func(ch *amqp.Channel) error {
		p, err := newPublisher(ch)
		if err != nil {
			return err
		}
		for end := time.Now().Add(longestMoved); count > 0 && time.Now().Before(end); count-- {
			d, ok, err := ch.Get(r.path["name"], false)
			if err != nil || !ok {
				return err
			}
			gone, err := r.moveOne(p, d, to)
			if err != nil {
				return err
			}
			if !gone { // it goes back to its place when the channel is closed
				result.Stayed++
				continue
			}
			if err := d.Ack(false); err != nil {
				return err
			}
			result.Moved++
		}
		return nil
	})
	return result, err
}

func (r *request) moveOne(p *publisher, d amqp.Delivery, to string) (bool, error) {
	if to == "" {
		to = originOf(d.Headers)
	}
	if to == "" || to == r.path["name"] {
		return false, nil
	}
	m := amqp.Publishing{
		Headers: maps.Clone(d.Headers), ContentType: d.ContentType, ContentEncoding: d.ContentEncoding, DeliveryMode: d.DeliveryMode, Priority: d.Priority,
		CorrelationId: d.CorrelationId, ReplyTo: d.ReplyTo, Expiration: d.Expiration, MessageId: d.MessageId, Timestamp: d.Timestamp, Type: d.Type,
		AppId: d.AppId, Body: d.Body,
	}
	delete(m.Headers, "CC") // it was routed to these queues when it was published
	if d.UserId == r.user.Name {
		m.UserId = d.UserId // a node refuses those of others
	}
	return p.publish(r.Context(), "", to, m)
}

// originOf returns the queue that a dead letter came from last; "" for other messages.
func originOf(headers amqp.Table) string {
	deaths, _ := headers["x-death"].([]any)
	if len(deaths) == 0 {
		return ""
	}
	last, _ := deaths[0].(amqp.Table)
	queue, _ := last["queue"].(string)
	return queue
}
