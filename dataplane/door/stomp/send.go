package stomp

import (
	"strings"

	"warren/dataplane/door"
	"warren/dataplane/message/property"
)

// maxDeclared is how many declared /queue destinations a connection remembers. Forgotten ones are declared again.
const maxDeclared = 1024

// receipt is a frame's request for a RECEIPT, from its header receipt.
type receipt struct {
	id     string
	wanted bool
}

func receiptOf(f *frame) receipt {
	id, wanted := f.header("receipt")
	return receipt{strings.Clone(id), wanted}
}

// header returns the receipt-id header that ties an ERROR to its frame, if a receipt was requested.
func (r receipt) header() []header {
	if !r.wanted {
		return nil
	}
	return []header{{"receipt-id", r.id}}
}

// destination parses the header destination of a SEND or a SUBSCRIBE.
func (c *conn) destination(f *frame) (destination, error) {
	text, present := f.header("destination")
	if !present {
		return destination{}, softErrorf("Missing destination", "%q must include a 'destination' header\n", f.command)
	}
	if text == c.last.text && text != "" {
		return c.last.destination, nil
	}
	d, err := parseDestination(text, c.cfg.TopicExchange)
	switch {
	case err != nil:
		return d, err
	case d.kind == toTempQueue:
		return d, softErrorf("Invalid destination", "'%s' is not a valid destination for '%s'\n", text, f.command)
	}
	c.last.text, c.last.destination = strings.Clone(text), d
	return d, nil
}

// ensureQueue declares the queue of /queue, unless the connection has done so. Later frames need not repeat its settings.
func (c *conn) ensureQueue(name string, f *frame) error {
	if c.declared[name] != nil {
		return nil
	}
	d, err := declarationOf(toQueue, f)
	if err != nil {
		return err
	}
	d.Name = name
	c.channel.Flush()
	if _, err := c.channel.QueueDeclare(c.ctx, d); err != nil {
		return err
	}
	if c.declared == nil || len(c.declared) == maxDeclared {
		c.declared = map[string]*door.QueueDeclare{}
	}
	c.declared[name] = &d
	return nil
}

// send handles SEND: it publishes the message, or adds it to its transaction.
func (c *conn) send(f *frame) error {
	properties, err := propertiesOf(f)
	if err != nil {
		return err
	}
	to, err := c.destination(f)
	if err != nil {
		return err
	}
	tx, err := c.transactionOf(f)
	if err == nil && to.kind == toQueue {
		err = c.ensureQueue(to.key, f)
	}
	if err == nil {
		err = c.resolveReplyTo(&properties)
	}
	if err != nil {
		return err
	}
	publish, claims, err := publishOf(to, properties, f.body)
	if err != nil {
		return err
	}
	// A mandatory message is returned if its queue is missing, which is how publish finds that out.
	publish.Mandatory = to.kind == toQueue || to.kind == toExistingQueue
	accepted, err := c.channel.Accept(publish, claims)
	if err != nil {
		return err
	}
	m := outboundMessage{accepted, unconfirmed{receipt: receiptOf(f), destination: c.last.text}}
	if tx != nil {
		return c.postponeSend(tx, m)
	}
	return c.publish(&m)
}

// outboundMessage is a message on its way to the broker.
type outboundMessage struct {
	door.AcceptedMessage
	unconfirmed
}

// publish hands a message to the broker. If its queue has been deleted since the connection declared it, publish declares the queue
// again. A message for any other missing queue is refused.
func (c *conn) publish(m *outboundMessage) error {
	if err := c.offer(m); err != nil || !c.out.takeReturned() {
		return err
	}
	to, _ := parseDestination(m.destination, c.cfg.TopicExchange) // validated when the frame arrived
	if d := c.declared[to.key]; d != nil && to.kind == toQueue {
		c.channel.Flush()
		if _, err := c.channel.QueueDeclare(c.ctx, *d); err != nil {
			return err
		}
		if err := c.offer(m); err != nil || !c.out.takeReturned() {
			return err
		}
	}
	// The message was returned, because its queue is missing. A negative confirm reports that to the client as a refusal.
	c.out.Confirm([]uint64{c.out.expect(m.unconfirmed)}, false)
	return nil
}

// offer publishes a message, and waits while the broker applies back-pressure. It asks for a confirm even without a receipt, so that the
// client learns of a refusal.
func (c *conn) offer(m *outboundMessage) error {
	if err := c.await((*outbox).mayPublish, nil); err != nil {
		return err
	}
	wait, err := c.channel.Publish(&m.AcceptedMessage, c.out.expect(m.unconfirmed))
	if err != nil || wait == nil {
		return err
	}
	c.channel.Flush()
	select {
	case <-wait:
		return nil
	case <-c.ctx.Done():
		return door.ErrGone
	}
}

// resolveReplyTo replaces a /temp-queue in reply-to with an exclusive queue of this connection, and subscribes the client to that queue.
func (c *conn) resolveReplyTo(p *property.List) error {
	if !strings.HasPrefix(p.ReplyTo, toTempQueue+"/") {
		return nil
	}
	to, err := parseDestination(p.ReplyTo, c.cfg.TopicExchange)
	if err != nil {
		return err
	}
	// The subscription is named after the temporary destination, so later frames with the same reply-to share the queue.
	id := toTempQueue + "/" + to.key
	if s := c.out.subscription(namedTag + id); s != nil {
		p.ReplyTo = s.queue
		return nil
	}
	c.channel.Flush()
	q, err := c.channel.QueueDeclare(c.ctx, door.QueueDeclare{Exclusive: true, AutoDelete: true})
	if err != nil {
		return err
	}
	p.ReplyTo = q.Name
	return c.consume(&subscription{tag: namedTag + id, queue: q.Name, mode: ackAuto, private: true}, nil, receipt{})
}
