package command

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/dataplane/info"
)

// checkConsumers refuses to disconnect consumers if that costs messages.
func (r retirement) checkConsumers(ctx context.Context) error {
	queues, err := r.queues(ctx, true)
	if err != nil {
		return err
	}
	leaves := func(c info.Consumer) bool { return slices.Contains(r.leaving, c.Channel.Node) }
	var overflow, deletion consumerLoss
	for _, q := range queues {
		deletable := q.AutoDelete && q.Durable && q.Messages > 0
		if q.Exclusive || !deletable && !q.OverflowsOnReturn {
			continue
		}
		consumers, err := admin.ListConsumers.All(ctx, r.staying, admin.Named{VHost: q.VHost, Name: q.Name})
		if err != nil {
			return err
		}
		consumers = slices.DeleteFunc(consumers, func(c info.Consumer) bool { return c.Queue != q.Name })
		someStay := slices.ContainsFunc(consumers, func(c info.Consumer) bool { return !leaves(c) })
		switch {
		case deletable && len(consumers) > 0 && !someStay:
			deletion.add(q, q.Messages)
		case q.OverflowsOnReturn && slices.ContainsFunc(consumers, func(c info.Consumer) bool { return c.Ack && leaves(c) }):
			overflow.add(q, q.MessagesUnacknowledged)
		}
	}
	if err := r.acceptLoss(deletion, "auto-delete queues lose their last consumers", "Let them get empty, consume at a node that stays", "force"); err != nil {
		return err
	}
	return r.acceptLoss(overflow, "full queues get back what their consumers hold", "Raise their limits, let them get shorter", "allow-overflow")
}

// consumerLoss is what some queues lose for one cause when their consumers are disconnected.
type consumerLoss struct {
	queues   []info.Queue
	messages uint64
}

func (l *consumerLoss) add(q info.Queue, messages uint64) {
	l.queues = append(l.queues, q)
	l.messages += messages
}

// acceptLoss warns of a loss that an option allows, and refuses any other.
func (r retirement) acceptLoss(loss consumerLoss, cause, remedy, option string) error {
	if len(loss.queues) == 0 {
		return nil
	}
	cost := fmt.Sprintf("up to %d messages are dropped because %s (queues: %d, such as '%s' in vhost '%s')",
		loss.messages, cause, len(loss.queues), loss.queues[0].Name, loss.queues[0].VHost)
	if r.set[option] || r.set["force"] {
		r.warn(cost)
		return nil
	}
	return errorf(exitUnavailable, "cannot retire %s: %s. %s, or accept the loss with --%s", strings.Join(r.leaving, " and "), cost, remedy, option)
}
