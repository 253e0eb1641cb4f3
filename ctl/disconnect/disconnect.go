// Package disconnect finds out which messages are lost if a command closes the connections of consumers.
package disconnect

import (
	"context"
	"fmt"
	"slices"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/info"
)

// Loss is what some queues lose for one cause.
type Loss struct {
	Messages uint64
	// Remedy avoids it. It is the beginning of a sentence.
	Remedy string

	cause  string
	queues []admin.QueueName
}

func (l *Loss) add(q *info.Queue, messages uint64) {
	if messages > 0 {
		l.queues = append(l.queues, nameOf(q))
		l.Messages += messages
	}
}

// String describes a loss that has messages.
func (l Loss) String() string {
	return fmt.Sprintf("up to %d messages are dropped because %s (queues: %d, such as '%s' in vhost '%s')",
		l.Messages, l.cause, len(l.queues), l.queues[0].Name, l.queues[0].VHost)
}

// Losses has a Loss for each cause.
type Losses struct{ Deletion, Transient, Exclusive, Restart, Overflow, Expiry, Pause, Stranded, LastAttempt Loss }

// Plan says whose consumers are closed. Closing one node after the other saves nothing, since the consumers gather on the remaining ones.
type Plan struct {
	Nodes []string
	// Sheltered: a seal has the durable queues take dead letters beyond their limits.
	Sheltered bool
	// Restarts: the nodes stop and start, one after the other.
	Restarts bool
	// Pause is how long a switch of sites keeps all consumers away.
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
			cause: "their time to live is within the pause of about " + admin.Span(p.Pause), Remedy: "Let the queues get empty, add a dead letter exchange",
		},
		Stranded: Loss{cause: "they expire into queues that are not durable", Remedy: "Let the queues get empty, route their dead letters to durable ones"},
		LastAttempt: Loss{
			cause: "consumers hold them on their last attempt, which a node before 0.6.0 counts", Remedy: "Let the consumers finish, add a dead letter exchange",
		},
	}
	filled, err := withMessages(ctx, n)
	if err != nil {
		return all, err
	}
	filled = slices.DeleteFunc(filled, func(q *info.Queue) bool { return p.judgeTransient(q, &all) })
	queues := slices.DeleteFunc(slices.Clone(filled), func(q *info.Queue) bool { return q.Consumers+q.MessagesUnacknowledged == 0 })
	if err := p.estimateOlder(ctx, n, queues, &all); err != nil {
		return all, err
	}
	if err := p.spareDeadLetters(ctx, n, queues, filled); err != nil {
		return all, err
	}
	for _, q := range queues {
		if err := p.judge(ctx, n, q, &all); err != nil {
			return all, err
		}
	}
	err = p.judgePause(ctx, n, filled, &all)
	return all, err
}

// withMessages lists the queues that have messages.
func withMessages(ctx context.Context, n admin.Node) (queues []*info.Queue, _ error) {
	vhosts, err := admin.ListVHosts.All(ctx, n, admin.None{})
	if err != nil {
		return nil, err
	}
	for _, v := range vhosts {
		err := admin.ListQueues.Each(ctx, n, admin.QueueQuery{VHost: v.Name, Figures: true}, func(q info.Queue) error {
			if q.Messages > 0 {
				queues = append(queues, &q)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return queues, nil
}

func (p Plan) expired(q *info.Queue) (messages uint64) {
	for _, node := range p.Nodes {
		messages += q.ReturnLoss.Expired[node]
	}
	return messages
}

func (p Plan) judge(ctx context.Context, n admin.Node, q *info.Queue, all *Losses) error {
	all.Expiry.add(q, p.expired(q))
	if !q.AutoDelete && q.ReturnLoss.Overflow == 0 {
		return nil
	}
	consumers, err := admin.ListConsumers.All(ctx, n, admin.Named{VHost: q.VHost, Name: q.Name})
	if err != nil {
		return err
	}
	consumers = slices.DeleteFunc(consumers, func(c info.Consumer) bool { return c.Queue != q.Name })
	closed := func(c info.Consumer) bool { return slices.Contains(p.Nodes, c.Channel.Node) }
	stays := func(c info.Consumer) bool { return !closed(c) }
	switch deleted := q.AutoDelete && len(consumers) > 0 && !slices.ContainsFunc(consumers, stays); {
	case deleted && q.Durable:
		all.Deletion.add(q, q.Messages)
	case deleted && q.MessagesReady > 0: // a subscriber that keeps up always holds a few
		all.Transient.add(q, q.Messages)
	}
	// Without a consumer, the messages were taken by basic.get, at any node.
	if len(consumers) == 0 || slices.ContainsFunc(consumers, func(c info.Consumer) bool { return c.Ack && closed(c) }) {
		all.Overflow.add(q, q.ReturnLoss.Overflow)
	}
	return nil
}
