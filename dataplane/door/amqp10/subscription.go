package amqp10

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/url"

	"warren/dataplane/door"
	"warren/dataplane/message/amqp10wire"
)

// This file implements subscriptions. A receiver whose address names an exchange gets a queue that is bound to it. The queue of a durable
// subscription is named after the client's container and link, and lasts until the client closes the link.

const (
	subscriptionPrefix = "amqp10-subscription-"
	// argumentAddress is the queue argument that records the address of a durable subscription.
	argumentAddress = "x-amqp10-address"

	expiresNever    amqp10wire.Symbol = "never"
	expiresWithLink amqp10wire.Symbol = "link-detach"
)

// subscriptionQueue returns the queue name of a durable subscription. It contains the beginnings of the container's and the link's names
// for operators, and a hash that makes it unique.
func (l *consumer) subscriptionQueue() string {
	container, _ := l.session.client.Info.Details["container_id"].(string)
	sum := sha256.Sum256(fmt.Appendf(nil, "%q%q", container, l.name))
	return fmt.Sprintf("%s%.64s-%.64s-%x", subscriptionPrefix, url.PathEscape(container), url.PathEscape(l.name), sum[:8])
}

// subscribe binds a durable or a temporary queue for the link, and updates the source to say how long the subscription lasts.
func (l *consumer) subscribe(source *amqp10wire.Terminus, from address) (q door.QueueDetails, err error) {
	reason := "only a durable source with the expiry policy 'never' outlasts its link"
	if source.Durable > 0 && source.ExpiryPolicy == expiresNever {
		q, err = l.subscribeDurably(source.Address, from)
		if !hasCode(err, door.AccessRefused) { // after a refusal, the user's permissions may still allow a temporary queue
			return q, err
		}
		reason = err.Error()
	}
	if source.Durable > 0 || source.ExpiryPolicy == expiresNever {
		l.session.client.Log.Warn("durable subscription ends with its link", "link", l.shortName(), "reason", reason)
	}
	source.Durable, source.ExpiryPolicy = 0, expiresWithLink
	if err = l.declareTemporary(); err == nil {
		err = l.bind(from)
	}
	return door.QueueDetails{}, err
}

func (l *consumer) bind(from address) error {
	return l.session.channel.QueueBind(l.session.ctx, l.bindingTo(from))
}

func (l *consumer) bindingTo(from address) door.Binding {
	return door.Binding{Destination: l.queue, Source: from.exchange, RoutingKey: from.key}
}

// deleteForReplacement deletes the subscription so that one with a new address can replace it. It first binds the old queue to that address, to check
// that the address exists and may be read.
func (l *consumer) deleteForReplacement(from address) error {
	if err := l.bind(from); err != nil {
		return err
	}
	if err := l.unsubscribe(); err != nil {
		return errors.Join(err, l.session.channel.QueueUnbind(l.session.ctx, l.bindingTo(from)))
	}
	l.session.client.Log.Info("durable subscription replaced with one to another address; its messages are deleted", "queue", l.queue)
	return nil
}

// subscribeDurably resumes a durable subscription, or creates it. As JMS requires, an existing subscription with another address is
// replaced.
func (l *consumer) subscribeDurably(text string, from address) (door.QueueDetails, error) {
	s := l.session
	l.queue = l.subscriptionQueue()
	q, err := s.channel.Links().FindQueue(s.ctx, l.queue, false) // false: without counting messages and consumers
	stored, _ := q.Arguments[argumentAddress].(string)
	before, _ := parseAddress(stored) // an unreadable address counts as a different one
	switch {
	case err == nil && before == from:
		err = l.bind(from)
		l.durable = err == nil
		return q, err
	case err == nil:
		err = l.deleteForReplacement(from)
	case hasCode(err, door.NotFound):
		err = nil
	}
	if err == nil {
		_, err = s.channel.QueueDeclare(s.ctx, door.QueueDeclare{Name: l.queue, Durable: true, Arguments: door.Table{argumentAddress: text}})
	}
	if err != nil {
		return q, err
	}
	if err := l.bind(from); err != nil {
		_ = l.unsubscribe() // if this fails, the leftover queue has no binding and does not grow
		return q, err
	}
	l.durable = true
	return s.channel.Links().FindQueue(s.ctx, l.queue, false)
}

// storedSource returns the source of an existing durable subscription, for an attach without a source. JMS sends such an attach to find the
// subscription that it wants to end.
func (l *consumer) storedSource() (*amqp10wire.Terminus, error) {
	q, err := l.session.channel.Links().FindQueue(l.session.ctx, l.subscriptionQueue(), false)
	if hasCode(err, door.NotFound) {
		return nil, amqp10wire.Errorf(amqp10wire.NotFound, "a receiver needs a source, and this container has no durable subscription %q", l.shortName())
	}
	text, _ := q.Arguments[argumentAddress].(string)
	return &amqp10wire.Terminus{Kind: amqp10wire.KindSource, Address: text, Durable: 1, ExpiryPolicy: expiresNever}, err
}

// unsubscribe deletes the subscription's queue, unless another link receives from it.
func (l *consumer) unsubscribe() error {
	l.session.flush()
	_, err := l.session.channel.QueueDelete(l.session.ctx, door.QueueDelete{Name: l.queue, IfUnused: true})
	return err
}

// answerDetach handles a client's detach. A detach that closes the link also deletes its durable subscription.
func (s *session) answerDetach(l link, request *amqp10wire.Detach) {
	answer := &amqp10wire.Detach{Handle: request.Handle, Closed: request.Closed}
	if c, receives := l.(*consumer); receives && c.durable && request.Closed && request.Error == nil {
		s.endLink(l)
		if err := c.unsubscribe(); err != nil {
			answer.Error = toWireError(err)
		}
	}
	s.detach(l, answer)
}
