package command

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren/ctl/admin"
	"warren/ctl/monitor/consumerloss"
	"warren/dataplane/base/info"
)

// This file has the part of retire_nodes that protects the messages which are lost when consumers are disconnected. An auto-delete queue is
// deleted with its backlog when its last consumer goes (info.Queue.EndsWithMove), and requeued messages may expire or overflow a full
// queue. Package consumerloss counts these losses, and the operator must accept each kind with an option.

// checkConsumers refuses to retire nodes if disconnecting their consumers would lose messages, unless the operator has accepted that loss
// with an option.
func (r retirement) checkConsumers(ctx context.Context) error {
	losses, err := consumerloss.Plan{Nodes: r.leaving}.Losses(ctx, r.staying)
	if err != nil {
		return err
	}
	return acceptLosses(r.env, "retire "+strings.Join(r.leaving, " and "), losses, func(option string) bool { return r.set[option] })
}

// warnOfAutoDeletions warns of mirrored auto-delete queues that will be deleted, because moving their master cancels all their consumers.
func (r retirement) warnOfAutoDeletions(ctx context.Context) error {
	queues, err := r.queues(ctx, true) // true: with their statistics
	ending := slices.DeleteFunc(queues, func(q info.Queue) bool { return !q.EndsWithMove || !q.Mirrored || !slices.Contains(r.leaving, q.Node) })
	if len(ending) > 0 {
		r.warn(fmt.Sprintf("%d of the queues that have to move will be deleted, such as '%s' in vhost '%s': %s",
			len(ending), ending[0].Name, ending[0].VHost, info.EndsWithMoveText))
	}
	return err
}

// moveAutoDeleteMaster moves the master of an auto-delete queue that a drain leaves in place, because the move deletes the queue. If the queue has
// gained a backlog since checkConsumers, it stays until its consumers have emptied it, unless the operator has accepted the loss. leaving
// is the connection to the master's node.
func (r retirement) moveAutoDeleteMaster(ctx context.Context, leaving Client, listed info.Queue) (keepsBacklog bool, err error) {
	// waiting reads the queue again, and reports whether it still awaits a move that deletes it, and has a synchronised mirror to move to.
	waiting := func() (info.Queue, bool) {
		q := queueWithFigures(ctx, leaving, listed.VHost, listed.Name)
		return q, q.EndsWithMove && q.Node == listed.Node && len(q.InSync) > 0
	}
	if !listed.AutoDelete {
		return false, nil
	}
	q, waits := waiting()
	if !waits {
		return false, nil
	}
	if consumerloss.HasBacklog(&q) {
		acceptedAsTransient := !q.Durable && r.discardsTransient()
		if !r.set["force"] && !acceptedAsTransient {
			return true, nil
		}
		r.warn(fmt.Sprintf("queue '%s' in vhost '%s' is deleted with %d messages", q.Name, q.VHost, q.Messages))
	}
	// A mirror on a node that stays is preferred, but one on a node that leaves later will do.
	target := max(0, slices.IndexFunc(q.InSync, func(mirror info.PID) bool { return slices.Contains(r.remainingHosts, mirror.Node) }))
	err = admin.TransferQueue.Do(ctx, leaving, admin.QueueOnNode{VHost: q.VHost, Name: q.Name, Node: q.InSync[target].Node})
	if _, stillWaits := waiting(); !stillWaits { // the transfer also reports the queue's deletion as an error
		return false, nil
	}
	return false, err
}

// acceptLosses warns of each loss that the user has accepted with an option, and returns one error that lists all other losses. given
// reports whether an option was set.
func acceptLosses(env Env, action string, losses consumerloss.Losses, given func(option string) bool) error {
	var refused []string
	check := func(loss consumerloss.Loss, option string) {
		switch {
		case loss.Messages == 0:
		case given(option) || given("force"):
			print(env.Stderr, fmt.Sprintf("Warning: %s\n", loss))
		default:
			refused = append(refused, fmt.Sprintf("cannot %s: %s. %s, or accept the loss with --%s", action, loss, loss.Remedy, option))
		}
	}
	check(losses.Deletion, "force")
	check(losses.Transient, "discard-transient")
	check(losses.Exclusive, "discard-transient")
	check(losses.Restart, "discard-transient")
	check(losses.Overflow, "allow-overflow")
	check(losses.Expiry, "discard-expired")
	if len(refused) == 0 {
		return nil
	}
	return errorf(exitUnavailable, "%s", strings.Join(refused, "\n"))
}

const (
	allowOverflowHelp  = "accept that full queues drop their oldest messages for those that consumers give back"
	discardExpiredHelp = "accept the loss of messages that consumers hold beyond their time to live"
)
