package backup

import (
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/dataplane/exchange/loss"
	"warren/dataplane/queue"
)

// overflowCure is the advice when the checks in this file hold something back.
//
// Restored messages can move on to other queues, as dead letters or through shovels, and push those queues' own messages over a length
// limit. No backup has those messages, so the restore holds back the senders.

const overflowCure = "raise that limit or consume those messages, and restore again with --if-not-empty skip; " +
	"--allow-overflow accepts the loss"

// checkReach holds back the objects and the queues whose messages could push out those of a queue in the cluster.
// Objects come first, since a shovel that is held back carries no restored message either.
func (c *limitCheck) checkReach(ctx context.Context) error {
	if c.rehearsal || c.AllowOverflow { // a rehearsal restores into a temporary cluster
		return nil
	}
	if err := c.holdBackFeeders(ctx); err != nil {
		return err
	}
	return c.holdBackQueues(ctx)
}

// askForReach asks the cluster which queues with a length limit can receive messages from the origins, which are restored queues or objects
// that publish by themselves. The answer assumes that all objects of the restore exist. It leaves out the queues that will hold only
// messages of the backup.
func (c *limitCheck) askForReach(
	ctx context.Context, origins []catalog.Object,
) (defined admin.BackupDefineResult, err error) {
	if len(origins) == 0 {
		return defined, nil
	}
	request := c.objects.definitions(true, true) // a dry run, with a survey of the queues' limits
	if request.Origins, err = catalog.Pack(origins); err != nil {
		return defined, err
	}
	defined, err = c.objects.send(ctx, slices.Concat(c.objects.early, c.objects.late), request)
	onlyRestored := map[archive.Name]bool{}
	for _, q := range c.queues.active() {
		// A queue is resumed if an earlier attempt has begun to fill it, and it has no messages from elsewhere. A queue that did not report
		// whether it has messages (unknown) is assumed to have only restored ones if the restore as a whole is resumed.
		resumed := q.earlier.Begun && q.earlier.Others == 0
		onlyRestored[q.Name] = c.willPurge(q) || resumed || q.unknown && c.out.Resumed
	}
	defined.Reached = slices.DeleteFunc(defined.Reached, func(to admin.BackupLimitedTarget) bool {
		return onlyRestored[nameOf(to.Queue)]
	})
	return defined, err
}

func nameOf(q admin.BackupQueue) archive.Name { return archive.Name{VHost: q.VHost, Name: q.Name} }

// holdBackFeeders leaves out the shovels, upstreams and other objects that publish by themselves, if they can reach a queue with messages
// and a length limit. It is unknown how many messages they would bring.
func (c *limitCheck) holdBackFeeders(ctx context.Context) error {
	feeders := slices.DeleteFunc(slices.Concat(c.objects.early, c.objects.late), func(o catalog.Object) bool {
		return !catalog.FeedsQueues(o)
	})
	defined, err := c.askForReach(ctx, feeders)
	if err != nil {
		return err
	}
	var held []catalog.Object
	for _, to := range defined.Reached {
		for _, i := range to.ByAll {
			held = append(held, feeders[i])
			c.reportLoss("%s is held back: its messages could push out %s; %s",
				catalog.Describe(feeders[i]), describeEndangered(to), overflowCure)
		}
	}
	c.objects.early, c.objects.late = catalog.Without(c.objects.early, held), catalog.Without(c.objects.late, held)
	return nil
}

// describeEndangered describes the messages of a queue that could be pushed out, as a part of a sentence.
func describeEndangered(to admin.BackupLimitedTarget) string {
	if !to.Known {
		return fmt.Sprintf("those of %s, which has a length limit and does not answer", nameOf(to.Queue))
	}
	return fmt.Sprintf("the %d of %s, which has a length limit", to.Messages, nameOf(to.Queue))
}

// readableOf is how many of the queue's first n messages are not in blocks that were found damaged.
func (q *destination) readableOf(n uint64) (readable uint64) {
	for i, b := range q.source.Blocks {
		count := min(n, b.Positions.Count())
		if q.damaged[i] == nil {
			readable += count
		}
		n -= count
	}
	return readable
}

// kept returns the number of the last message that an earlier attempt has restored and that need not be sent again. It is 0 if the queue
// has lost restored messages, because it will then be filled again from the start.
func (q *destination) kept() uint64 {
	if p := q.earlier; p.Begun && q.rewinds == 0 && p.Account.Total() >= q.readableOf(p.Number) {
		return p.Number
	}
	return 0
}

// remaining returns how many messages still have to be restored to the queue.
func (q *destination) remaining() uint64 { return q.readable() - q.readableOf(q.kept()) }

// mayStillPassOn returns the most restored messages that the queue can still pass on to other queues. While an earlier attempt keeps the
// queue's dead letters waiting (Holding), the messages that it restored count too: those in the queue, and the waiting dead letters.
func (q *destination) mayStillPassOn() uint64 {
	if a := q.earlier.Account; a.Holding {
		return min(q.readable(), q.remaining()+a.Held+a.Waiting)
	}
	return q.remaining()
}

// holdBackQueues adds up, for each queue with messages and a length limit, how many messages all restored queues can pass on to it. If they
// do not fit, it holds the senders back.
func (c *limitCheck) holdBackQueues(ctx context.Context) error {
	queues := filter(c.queues.active(), func(q *destination) bool { return q.mayStillPassOn() > 0 })
	origins, byName := make([]catalog.Object, len(queues)), map[archive.Name]*destination{}
	for i, q := range queues {
		origins[i], byName[q.Name] = catalog.Object{Kind: catalog.Queue, VHost: q.VHost, Name: q.Name.Name}, q
	}
	defined, err := c.askForReach(ctx, origins)
	if err != nil {
		return err
	}
	rules := map[archive.Name]admin.BackupQueue{}
	for _, l := range defined.Limited {
		rules[nameOf(l)] = l
	}
	for _, to := range defined.Reached {
		senders, copies := map[*destination]uint64{}, map[*destination]int64{}
		for n, i := range slices.Concat(to.ByAll, to.ByLetters) {
			q := queues[i]
			copies[q] = int64(to.Copies[i])
			if err := c.loadContents(ctx, q); err != nil {
				return err
			}
			senders[q] = q.mayStillPassOn()
			// The senders after those in ByAll reach the queue only with their dead letters.
			if n >= len(to.ByAll) {
				senders[q] = min(q.mayStillPassOn(), q.maxDeadLetters(rules[q.Name]))
			}
		}
		// If the receiving queue is restored too, its own restored messages take room as well.
		self := byName[nameOf(to.Queue)]
		if self != nil {
			if err := c.loadContents(ctx, self); err != nil {
				return err
			}
			senders[self] = self.remaining()
		}
		if fits(to, senders, copies) {
			continue
		}
		for _, q := range c.queues.active() {
			if q != self && senders[q] > 0 {
				c.holdBack(q, fmt.Sprintf("%d of its messages can move on and push out %s; %s",
					senders[q], describeEndangered(to), overflowCure))
			}
		}
	}
	return nil
}

// maxDeadLetters returns an upper bound for the queue's messages that become dead letters: those that are dead already, can expire or exceed a
// limit. loadContents must have been called.
func (q *destination) maxDeadLetters(rules admin.BackupQueue) uint64 {
	n := q.readable() - min(q.readable(), q.contents.noExpiry)
	for _, b := range q.source.Blocks {
		for _, count := range b.Counts {
			// Each entry is a position and a delivery count. A count above DeathMark marks a message that waits to be dead-lettered.
			if count[1] > queue.DeathMark {
				n++
			}
		}
	}
	if rules.MaxLength != nil {
		n += q.readable() - min(q.readable(), uint64(*rules.MaxLength))
	}
	if rules.MaxBytes != nil && q.contents.bytes > *rules.MaxBytes {
		return q.readable()
	}
	return n
}

// fits reports whether a queue has room for the given number of messages from each sender. copies says how often each message of a sender
// arrives. All bytes of a sender count, as an upper bound, even if only some of its messages arrive. A queue that has not reported its
// length has no room.
func fits(to admin.BackupLimitedTarget, senders map[*destination]uint64, copies map[*destination]int64) bool {
	messages, bytes := int64(to.Messages), int64(to.Bytes)
	for q, n := range senders {
		if n > 0 && !q.skipped && q.failure == nil {
			messages += int64(n) * max(copies[q], 1)
			bytes += q.contents.bytes * max(copies[q], 1)
		}
	}
	bytes += overheadOf(to.Queue.Type) * messages
	return to.Known && !limitsOf(to.Queue).Exceeded(loss.Amount{Messages: messages, Bytes: bytes})
}
