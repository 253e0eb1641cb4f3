// Package consumerloss finds out which messages are lost if a command closes the connections of consumers. A rolling upgrade, the
// retirement of nodes and a planned switch to the standby site call [Plan.Losses] first, so that the operator must accept such a loss in
// advance.
//
// Closing a consumer requeues its unacknowledged messages. They may then expire at once or overflow their queue, and an exclusive or
// auto-delete queue may be deleted with its backlog. A queue's ReturnLoss is its master's prediction of what such a requeue would destroy.
// A cluster is sealed when it admits no clients because of a switch to the standby site.
package consumerloss

import (
	"context"
	"fmt"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/message/field"
)

// Loss counts the messages that one cause would destroy, and lists the queues concerned.
type Loss struct {
	Messages uint64
	// Remedy tells the operator how to avoid the loss. It is the beginning of a sentence.
	Remedy string

	cause  string
	queues []admin.QueueName
}

func (l *Loss) add(q *info.Queue, messages uint64) {
	if messages > 0 {
		l.queues = append(l.queues, admin.QueueName{VHost: q.VHost, Name: q.Name})
		l.Messages += messages
	}
}

// String describes the loss for an operator. The loss must have at least one message.
func (l Loss) String() string {
	return fmt.Sprintf("up to %d messages are dropped because %s (queues: %d, such as '%s' in vhost '%s')",
		l.Messages, l.cause, len(l.queues), l.queues[0].Name, l.queues[0].VHost)
}

// Losses has a Loss for each cause. Plan.Losses spells the causes out.
type Losses struct{ Deletion, Transient, Exclusive, Restart, Overflow, Expiry, Pause, Stranded Loss }

// addDeleted counts the backlog of an auto-delete queue that loses its last consumer. byMove says that the move of its master cancels
// that consumer.
func (all *Losses) addDeleted(q *info.Queue, byMove bool) {
	loss := &all.Deletion
	if !q.Durable {
		loss = &all.Transient
	}
	if !HasBacklog(q) {
		return
	}
	loss.add(q, q.Messages)
	if byMove {
		loss.Remedy = "Let them get empty, consume without x-cancel-on-ha-failover at a node that stays up"
	}
}

// HasBacklog says whether the deletion of an auto-delete queue counts as a loss. In a transient queue only ready messages count, because
// even a subscriber that keeps up always has a few unacknowledged ones.
func HasBacklog(q *info.Queue) bool {
	if q.Durable {
		return q.Messages > 0
	}
	return q.MessagesReady > 0
}

// Plan describes a command that closes the connections of all consumers on Nodes. Closing one node after the other does not avoid the
// losses, since the consumers gather on the remaining nodes.
type Plan struct {
	Nodes []string
	// WillBeSealed means that the cluster will be sealed, so that durable queues accept dead letters beyond their length limits.
	WillBeSealed bool
	// Restarts means that the nodes stop and start, one after the other.
	Restarts bool
	// Pause is how long all consumers stay disconnected during a switch to the standby site.
	Pause time.Duration
}

// Losses asks a cluster what the plan would cost now.
func (p Plan) Losses(ctx context.Context, n admin.Node) (Losses, error) {
	all := Losses{
		Deletion:  Loss{cause: "auto-delete queues lose their last consumers", Remedy: "Let them get empty, consume at a node that stays up"},
		Transient: Loss{cause: "transient auto-delete queues lose their last consumers", Remedy: "Let them get empty"},
		Overflow:  Loss{cause: "full queues get back what their consumers hold", Remedy: "Let them get shorter, route their dead letters to a queue with room"},
		Expiry: Loss{
			cause: "consumers hold them beyond their time to live", Remedy: "Let the consumers finish, route the dead letters to a queue with room",
		},
		Exclusive: Loss{cause: "exclusive queues end with their connections", Remedy: "Let them get empty"},
		Restart:   Loss{cause: "they or their queues are transient, and have no mirror", Remedy: "Mirror the queues by a policy, let them get empty"},
		Pause: Loss{
			cause: "their time to live is within the pause of about " + admin.FormatDuration(p.Pause), Remedy: "Let the queues get empty, add a dead letter exchange",
		},
		Stranded: Loss{cause: "they expire into queues that are not durable", Remedy: "Let the queues get empty, route their dead letters to durable ones"},
	}
	vhosts, err := admin.ListVHosts.All(ctx, n, admin.ObjectName{})
	for i := 0; err == nil && i < len(vhosts); i++ {
		err = p.addVHostLosses(ctx, n, vhosts[i].Name, &all)
	}
	return all, err
}

// addVHostLosses adds the losses of one virtual host to all.
func (p Plan) addVHostLosses(ctx context.Context, n admin.Node, vhost string, all *Losses) error {
	var queues, consumed []*info.Queue
	err := admin.ListQueues.Each(ctx, n, admin.QueueQuery{VHost: vhost, Figures: true}, func(q info.Queue) error {
		// addTransientLosses reports whether the whole queue disappears. Such a queue is not examined further.
		if ends := q.Messages > 0 && p.addTransientLosses(&q, all); !ends {
			queues = append(queues, &q)
		}
		return nil
	})
	for _, q := range queues {
		if q.Messages > 0 && q.Consumers+q.MessagesUnacknowledged > 0 {
			consumed = append(consumed, q)
		}
		// ReturnLoss is the master's prediction of what the queue would destroy if its unacknowledged messages were requeued.
		if q.ReturnLoss == nil {
			q.ReturnLoss = &info.ReturnLoss{}
		}
	}
	if err == nil {
		err = p.addDeadLetterLosses(ctx, n, queues, all)
	}
	for i := 0; err == nil && i < len(consumed); i++ {
		err = p.addRequeueLosses(ctx, n, consumed[i], all)
	}
	return err
}

// expired counts the unacknowledged messages of q that would expire as soon as the consumers on the plan's nodes requeue them.
func (p Plan) expired(q *info.Queue) (messages uint64) {
	for _, node := range p.Nodes {
		messages += q.ReturnLoss.Expired[node]
	}
	return messages
}

// addRequeueLosses adds the losses that closing the consumers of q causes: requeued messages expire or overflow the queue, or the queue is
// auto-deleted.
func (p Plan) addRequeueLosses(ctx context.Context, n admin.Node, q *info.Queue, all *Losses) error {
	all.Expiry.add(q, p.expired(q))
	if !q.AutoDelete && q.ReturnLoss.Overflow == 0 {
		return nil
	}
	consumers, err := admin.ListConsumers.All(ctx, n, admin.ObjectName{VHost: q.VHost, Name: q.Name})
	if err != nil {
		return err
	}
	consumers = slices.DeleteFunc(consumers, func(c info.Consumer) bool { return c.Queue != q.Name })
	closed := func(c info.Consumer) bool { return slices.Contains(p.Nodes, c.Channel.Node) }
	masterMoves := q.Mirrored && slices.Contains(p.Nodes, q.Node)
	cancelled := func(c info.Consumer) bool {
		return masterMoves && !closed(c) && field.TableOf(c.Arguments)["x-cancel-on-ha-failover"] == true
	}
	stays := func(c info.Consumer) bool { return !closed(c) && !cancelled(c) }
	if q.AutoDelete && len(consumers) > 0 && !slices.ContainsFunc(consumers, stays) {
		all.addDeleted(q, slices.ContainsFunc(consumers, cancelled))
	}
	// If the queue has no consumer, its unacknowledged messages were fetched with basic.get, possibly through one of the plan's nodes.
	if len(consumers) == 0 || slices.ContainsFunc(consumers, func(c info.Consumer) bool { return c.Ack && closed(c) }) {
		all.Overflow.add(q, q.ReturnLoss.Overflow)
	}
	return nil
}
