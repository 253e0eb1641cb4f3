package harm

import (
	"fmt"
	"slices"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/exchange/loss"
	"warren/metadata/state"
)

// This file has the rules for undeleted queues. Their messages have aged in the tombstone, so those with a time to live are dead-lettered as
// soon as the queue is back.

// dueAtUndeletion returns the messages that an undeleted queue may pass on at once: all of them if it has a time to live, or if it holds
// delayed messages. Single messages may have a time to live of their own. That is assumed if the queue's target is still deleted, unless the
// target is the queue in which the messages of a cycle of retries wait.
func (c *comparison) dueAtUndeletion(q *queueChange) loss.Amount {
	letters := q.has.DeadLetters
	if q.tombstone == nil || !letters.On || letters.Released {
		return loss.Amount{}
	}
	if !q.had.TTL.Set && !letters.Due {
		target := c.deletedTarget(q)
		if target == nil || declare.SettingsFromRecord(target).TTL.Set {
			return loss.Amount{}
		}
	}
	f := c.figuresOf(q.after)
	if !f.Known {
		return unboundedAmount
	}
	return loss.Amount{Messages: int64(f.Messages), Bytes: int64(f.MessageBytes)}
}

// deletedTarget returns a deleted queue to which the dead letters of an undeleted queue went, if they have no route now. Otherwise it returns nil.
func (c *comparison) deletedTarget(q *queueChange) *state.Queue {
	if routeOfLetters(c.after, c.reachAfter, q.after) != noRoute {
		return nil
	}
	to := q.has.DeadLetters
	fromExchange := func(b *state.Binding) bool { return b.Source == to.Exchange }
	for _, t := range slices.Backward(c.after.Tombstones()) {
		for _, d := range t.Queues {
			isTarget := (to.Exchange == "" && to.Key == d.Queue.Name) || slices.ContainsFunc(d.Bindings, fromExchange)
			if t.Vhost == q.after.Vhost && isTarget {
				return d.Queue
			}
		}
	}
	return nil
}

// explainDueLoss returns the detail and the remedy for the due messages of an undeleted queue that have no route.
func (c *comparison) explainDueLoss(q *queueChange) (detail, remedy string) {
	detail = ", because they may be due and have no route: " + c.whyNoRoute(q.after.Vhost, q.has.DeadLetters)
	if _, exists := c.before.Vhost(q.after.Vhost); !exists {
		return detail, "add the virtual host and that route, and undelete the queues one by one"
	}
	if target := c.deletedTarget(q); target != nil {
		return detail, fmt.Sprintf("undelete queue '%s' first", target.Name)
	}
	return detail, "declare and bind their target first"
}

// compareDeliveryLimit finds an undeleted queue whose messages may exceed a delivery limit that they did not have.
func (c *comparison) compareDeliveryLimit(q *queueChange) {
	if !tighter(q.had.DeliveryLimit, q.has.DeliveryLimit) {
		return
	}
	if messages := messagesIn(q.before, c.nodes, c.figuresOf(q.after)); messages != 0 {
		c.addForQueue(info.Effect{
			Kind: info.EffectDrops, Cause: q.cause, Verb: "drop", Lead: "of", Detail: ", if they exceed the delivery-limit of its new policy",
			Remedy: "set a policy of a higher priority without that limit for this name first",
		}, q.after, messages)
	}
}
