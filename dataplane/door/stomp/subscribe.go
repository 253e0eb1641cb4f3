package stomp

import (
	"context"
	"errors"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"warren/dataplane/base/info"
	"warren/dataplane/door"
)

// Consumer tags are formed as in RabbitMQ: namedTag followed by the subscription's id or, without an id, unnamedTag followed by its
// destination.
const (
	namedTag   = "T_"
	unnamedTag = "Q_"
)

// The values of the header ack.
const (
	ackAuto       = "auto"
	ackCumulative = "client"
	ackIndividual = "client-individual"
)

// subscription is a consumer of the connection's channel.
type subscription struct {
	tag, queue, mode string
	to               destination
	private          bool // its queue is deleted with it, so unwritten messages need not be kept there

	// Under the outbox's lock.
	starting   bool            // its receipt is not queued yet
	held       []door.Delivery // deliveries that arrived before the receipt was queued
	unackedSet *unackedSet     // its unsettled deliveries; nil before the first
	cancelled  bool            // the broker cancelled it while it was starting
}

func (s *subscription) id() (id string, named bool) { return strings.CutPrefix(s.tag, namedTag) }

func describeTag(tag string) string {
	if id, named := strings.CutPrefix(tag, namedTag); named {
		return fmt.Sprintf("%q", "id='"+id+"'")
	}
	return fmt.Sprintf("%q", "destination='"+strings.TrimPrefix(tag, unnamedTag)+"'")
}

func withoutNUL(text string) string { return strings.ReplaceAll(text, "\x00", "\uFFFD") }

// tagOf returns the consumer tag of the subscription that a SUBSCRIBE or an UNSUBSCRIBE refers to.
func tagOf(f *frame) (string, error) {
	id, named := f.header("id")
	to, addressed := f.header("destination")
	id, to = withoutNUL(id), withoutNUL(to) // a MESSAGE replaces NULs too, and an ACK repeats the tag in that form
	switch {
	case strings.HasPrefix(id, toTempQueue+"/"):
		return "", softErrorf("Invalid id", "%s 'id' may not start with %s/\n", f.command, toTempQueue)
	case len(id) > maxID:
		return "", invalidHeader("id", id, fmt.Sprintf("at most %d bytes long", maxID))
	case named:
		return namedTag + id, nil
	case addressed:
		return unnamedTag + to, nil
	}
	return "", softErrorf("Missing destination or id", "%s must include a 'destination' or 'id' header", f.command)
}

// subscribe handles SUBSCRIBE. A duplicate subscription identifier ends the connection.
func (c *conn) subscribe(f *frame) (err error) {
	s := &subscription{mode: strings.Clone(f.text("ack", ackAuto))}
	if s.to, err = c.destination(f); err != nil {
		return err
	}
	if s.tag, err = tagOf(f); err != nil {
		return err
	}
	if s.mode != ackAuto && s.mode != ackCumulative && s.mode != ackIndividual {
		return invalidHeader("ack", s.mode, "auto, client or client-individual")
	}
	if c.out.subscription(s.tag) != nil {
		why := fmt.Sprintf("A subscription identified by '%s' already exists.", s.tag)
		c.end(door.Errorf(door.NotAllowed, "%s", why), errorFrame("Duplicated subscription identifier", why, receiptOf(f).header()...))
		return door.ErrGone
	}
	args, err := consumerArguments(f)
	if err != nil {
		return err
	}
	if err := c.setPrefetch(f); err != nil {
		return err
	}
	if s.to.hasOwnQueue() {
		return c.subscribeToExchange(s, f, args)
	}
	return c.subscribeToQueue(s, f, args)
}

// setPrefetch applies the header prefetch-count. As in RabbitMQ, it also applies to later subscriptions that lack the header.
func (c *conn) setPrefetch(f *frame) error {
	text, present := f.header("prefetch-count")
	if !present {
		return nil
	}
	n, err := parseClamped("prefetch-count", text, 0, math.MaxUint16)
	if err != nil {
		return err
	}
	c.prefetch = uint16(n)
	c.out.updateStats(func(stats *info.Channel) { stats.Prefetch = c.prefetch })
	return c.channel.Qos(c.ctx, 0) // STOMP has no prefetch for the whole channel
}

// subscribeToQueue consumes from a named queue. Only the queue of a /queue destination is declared if it is missing.
func (c *conn) subscribeToQueue(s *subscription, f *frame, args door.Table) error {
	s.queue = s.to.key
	if s.to.kind != toQueue {
		return c.consume(s, args, receiptOf(f))
	}
	if c.declared[s.queue] != nil && !c.mayExist(s.queue) { // for example, an auto-delete queue after an UNSUBSCRIBE
		delete(c.declared, s.queue)
	}
	if err := c.ensureQueue(s.queue, f); err != nil {
		return err
	}
	return c.consume(s, args, receiptOf(f))
}

// mayExist is false only for a queue that is known to be missing.
func (c *conn) mayExist(queue string) bool {
	_, err := c.channel.QueueDeclare(c.ctx, door.QueueDeclare{Name: queue, Passive: true})
	var e *door.Error
	return !errors.As(err, &e) || e.Code != door.NotFound
}

// subscribeToExchange subscribes to a topic or an exchange. It binds before it consumes, so that a subscriber who may not read the topic
// gets nothing of an existing backlog.
func (c *conn) subscribeToExchange(s *subscription, f *frame, args door.Table) error {
	durable, err := isDurable(f)
	if err != nil {
		return err
	}
	d, err := declarationOf(s.to.kind, f)
	if err != nil {
		return err
	}
	if d.Name, err = subscriptionQueue(s.to, f, durable); err != nil {
		return err
	}
	private := d.Name == ""
	if private {
		d.Name = SubscriptionPrefix + door.RandomName()
	}
	// The queue is deleted after a failure only if it is disposable. One that outlives its consumers may be another client's durable
	// subscription as soon as it exists.
	disposable := private || (d.AutoDelete || d.Exclusive) && !c.mayExist(d.Name)
	if err := c.declareUninterrupted(d); err != nil {
		return err
	}
	s.queue, s.private = d.Name, private && d.AutoDelete
	err = c.channel.QueueBind(c.ctx, door.Binding{Destination: s.queue, Source: s.to.exchange, RoutingKey: s.to.key})
	if err == nil {
		err = c.consume(s, args, receiptOf(f))
	}
	if err != nil && disposable {
		c.deleteFailedQueue(door.QueueDelete{Name: s.queue, IfUnused: !private, IfEmpty: !private})
	}
	return err
}

// declareUninterrupted declares a subscription's queue, and keeps waiting even if the client leaves. The cluster creates the queue regardless, and it
// can be deleted only afterwards.
func (c *conn) declareUninterrupted(d door.QueueDeclare) error {
	ctx, cancel := context.WithCancel(context.WithoutCancel(c.ctx))
	defer cancel()
	stop := context.AfterFunc(c.ctx, func() { time.AfterFunc(c.client.Limits().CloseTimeout, cancel) })
	defer stop()
	_, err := c.channel.QueueDeclare(ctx, d)
	return err
}

// deleteFailedQueue deletes the new queue of a failed subscription, even if the client has left.
func (c *conn) deleteFailedQueue(d door.QueueDelete) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(c.ctx), c.client.Limits().CloseTimeout)
	defer cancel()
	if _, err := c.channel.QueueDelete(ctx, d); err != nil {
		c.client.Log.Warn("queue of a failed subscription stays", "queue", d.Name, "vhost", c.client.Info.VHost, "error", err)
	}
}

// consume starts a subscription. Its messages follow its receipt.
func (c *conn) consume(s *subscription, args door.Table, r receipt) error {
	others := c.out.add(s) // the number of other subscriptions, for the limit on consumers
	err := c.channel.Consume(c.ctx, door.Consume{
		Queue: s.queue, Tag: s.tag, NoAck: s.mode == ackAuto, Prefetch: c.prefetch, Arguments: args, KeepsUnwritten: !s.private,
	}, others)
	if err != nil {
		c.out.remove(s)
		return err
	}
	c.out.start(s, r)
	return nil
}

// unsubscribe handles UNSUBSCRIBE. If the frame marks a topic subscription as durable, its queue is deleted too.
func (c *conn) unsubscribe(f *frame) error {
	tag, err := tagOf(f)
	if err != nil {
		return err
	}
	s := c.out.subscription(tag)
	if s == nil {
		return softErrorf("No subscription found",
			"UNSUBSCRIBE must refer to an existing subscription.\nSubscription to %.600s not found.\n", describeTag(tag))
	}
	durable, err := isDurable(f)
	if err != nil && s.to.kind == toTopic {
		return err
	}
	if err := c.channel.Cancel(c.ctx, tag); err != nil {
		return err
	}
	c.out.remove(s)
	if durable && s.to.kind == toTopic {
		_, err = c.channel.QueueDelete(c.ctx, door.QueueDelete{Name: s.queue})
		return err
	}
	return nil
}

// idSeparator separates the consumer tag, the session and the delivery number in a message's id.
const idSeparator = "@@"

// settlement is an ACK or a NACK.
type settlement struct {
	tag      string
	delivery uint64
	outcome  door.Outcome
}

func (s settlement) unknown() error {
	return door.Errorf(door.PreconditionFailed, "unknown delivery tag %d", s.delivery)
}

// acknowledge handles ACK and NACK, at once or at the commit of their transaction.
func (c *conn) acknowledge(f *frame) error {
	s, err := c.settlementOf(f)
	if err != nil {
		return err
	}
	tx, err := c.transactionOf(f)
	switch {
	case err != nil:
		return err
	case tx != nil:
		return c.postponeSettlement(tx, s)
	}
	return c.settle(s)
}

// settlementOf parses an ACK or a NACK, whose message id consists of the consumer tag, the session and the delivery number.
func (c *conn) settlementOf(f *frame) (s settlement, err error) {
	name := "message-id"
	if c.version == "1.2" {
		name = "id"
	}
	id, present := f.header(name)
	if !present {
		return s, softErrorf("Missing header", "%q must include the %q header\n", f.command, name)
	}
	rest, digits := cutLast(id)
	tag, session := cutLast(rest)
	if s.delivery, err = strconv.ParseUint(digits, 10, 64); err != nil || tag == "" || s.delivery == 0 {
		return s, softErrorf("Invalid header", "%q must include a valid %q header\n", f.command, name)
	}
	// The session must match, because delivery numbers from an earlier connection would refer to other messages here.
	if session != c.session || !c.out.knowsTag(tag) {
		return s, softErrorf("Subscription not found", "Message with id %.600q has no subscription", id)
	}
	s.tag, s.outcome = tag, door.Acked
	if f.command == "ACK" {
		return s, nil
	}
	s.outcome = door.Rejected
	if f.flag("requeue", c.cfg.NackRequeue) {
		s.outcome = door.Requeued
	}
	return s, nil
}

func cutLast(id string) (before, after string) {
	at := strings.LastIndex(id, idSeparator)
	if at < 0 {
		return "", id
	}
	return id[:at], id[at+len(idSeparator):]
}

func (c *conn) settle(s settlement) error {
	tokens := c.out.takeSettled(s.tag, s.delivery)
	if len(tokens) == 0 {
		return s.unknown()
	}
	c.channel.Settle(s.outcome, tokens)
	return nil
}
