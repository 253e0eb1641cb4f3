package backup

import (
	"context"
	"fmt"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/dataplane/message"
	"warren/dataplane/mirror/snapshot"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// This file predicts which restored messages their queues will drop because of their rules: the limits of length and age. To save time, a
// restore reads a queue's messages in advance only if a rule can drop some. A queue that is held back gets no messages in this attempt. A
// queue's readable messages are those outside the backup's damaged blocks, and its remaining ones are those still to be restored. The rule
// Moves says that the queue passes messages on, as to a dead letter exchange.

// contents summarises a queue's messages in the backup. It does not depend on the queue's rules, so it can be computed before they are
// known.
type contents struct {
	bytes             int64  // total size of the bodies
	expired, noExpiry uint64 // messages whose expiry has passed, and those that have none
	waiting           uint64 // expired messages whose retries are not due; a queue that delays retries keeps them until then
}

// add counts a message. due is the time of its delayed retry, or 0.
func (c *contents) add(m *message.Message, due, now clock.Even) {
	c.bytes += int64(len(m.Body))
	switch {
	// An expiry of 0 means never.
	case m.Expiry == 0:
		c.noExpiry++
	case m.Expiry <= now:
		c.expired++
		if due > now {
			c.waiting++
		}
	}
}

// expiredUnder is how many messages a queue with these rules drops at once.
func (c *contents) expiredUnder(rules admin.BackupQueue) uint64 {
	if rules.RetryMax > 0 {
		return c.expired - c.waiting
	}
	return c.expired
}

// scan reads a queue's messages in the backup, and notes the damaged blocks. due is the time of a message's retry, or 0.
func (a *attempt) scan(ctx context.Context, q *destination, visit func(m *message.Message, due clock.Even)) error {
	return a.scanBlocks(ctx, q, func(b *archive.Block, position uint64, m *message.Message) {
		visit(m, a.times.deadline(b.Dues.Of(position)))
	})
}

// scanBlocks calls visit for each readable message of a queue in the backup, and notes the damaged blocks.
func (a *attempt) scanBlocks(ctx context.Context, q *destination, visit func(b *archive.Block, position uint64, m *message.Message)) error {
	var buffer []byte
	for i, b := range q.source.Blocks {
		data, err := a.read(ctx, q, i, buffer)
		if err != nil {
			return err
		}
		if data != nil {
			buffer = data
			err := snapshot.Decode(data, b.Positions, func(position uint64, m message.Message) { visit(&b, position, &m) })
			if err != nil {
				q.damaged[i] = err
			}
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
	}
	return nil
}

// loadContents reads a queue's messages in the backup to fill in q.contents, unless that was done before.
func (a *attempt) loadContents(ctx context.Context, q *destination) error {
	if q.contents != nil {
		return nil
	}
	c, now := &contents{}, a.cluster.now().Even
	q.contents = c
	return a.scan(ctx, q, func(m *message.Message, due clock.Even) { c.add(m, due, now) })
}

// rulesAfter returns the queues' rules under the restored definitions. The cluster's survey lists the limits of at most
// admin.MaxImportLines queues. Beyond that, the rules are read from the queues themselves, except in a dry run, which has not created them.
func (c *limitCheck) rulesAfter(ctx context.Context, survey admin.BackupDefineResult) (map[archive.Name]admin.BackupQueue, error) {
	rules := map[archive.Name]admin.BackupQueue{}
	for _, q := range survey.Moving {
		rules[archive.Name{VHost: q.VHost, Name: q.Name}] = admin.BackupQueue{Moves: true}
	}
	if len(survey.Limited) >= admin.MaxImportLines {
		c.warnOnce(fmt.Sprintf("%d or more queues have limits, and the plan has checked only so many for messages that they would "+
			"drop (--vhost restores less at a time)", admin.MaxImportLines))
		if !c.DryRun {
			existing, err := c.cluster.queues(ctx)
			if err != nil {
				return nil, err
			}
			// Keep the survey's Moves, because a listed queue's Moves also counts shovels.
			for _, q := range existing {
				q.Moves = rules[nameOf(q)].Moves
				rules[nameOf(q)] = q
			}
		}
	}
	for _, q := range survey.Limited {
		rules[nameOf(q)] = q
	}
	return rules, nil
}

// warnOfDrops gives each queue the rules that it has under the restored definitions, and warns of the messages that those
// rules will drop. It may hold a queue back.
func (c *limitCheck) warnOfDrops(ctx context.Context, survey admin.BackupDefineResult) error {
	rules, err := c.rulesAfter(ctx, survey)
	if err != nil {
		return err
	}
	for _, q := range c.queues.active() {
		q.rules = rules[q.Name]
		for _, foresee := range []func(context.Context, *destination, admin.BackupQueue) error{
			c.planLimitExemption, c.foreseeLength, c.foreseeBytes, c.foreseeExpiry, c.foreseeAge, c.foreseeFull,
		} {
			if err := foresee(ctx, q, q.rules); err != nil {
				return err
			}
			if q.skipped || q.failure != nil {
				break
			}
		}
	}
	return nil
}

// handleExcess handles a limit that would drop the oldest n messages of the backup. If the limit is lower than the original
// queue's and so causes a loss, the queue is held back, unless the operator has accepted that. Otherwise the drop is only
// announced.
func (c *limitCheck) handleExcess(ctx context.Context, q *destination, key string, limit int64, n uint64) error {
	if isStream(q.source.Type) && n > 0 && n == q.readable() {
		n-- // a stream keeps its newest message
	}
	if n == 0 {
		return nil
	}
	// The queue is not held back in a sealed cluster (one without clients), if it passes its messages on, or if nothing is left to restore.
	if !c.AllowOverflow && !c.Sealed && !q.rules.Moves && q.remaining() > 0 && !c.limitsNotLowered(q, q.rules) {
		// lost leaves out the messages that have expired, or had left the original queue by the end of the backup.
		lost, err := c.droppedByLimit(ctx, q, q.rules, n)
		if err != nil {
			return err
		}
		if lost > 0 {
			c.holdBack(q, fmt.Sprintf("its %s is %d, so it would drop the oldest %d of its %d messages; raise the limit and restore it again, "+
				"or use --queue with --to-queue; --allow-overflow accepts the loss", key, limit, n, q.readable()))
			return nil
		}
	}
	q.expectedDrops = max(q.expectedDrops, n)
	c.warnOnce(fmt.Sprintf("%s: its %s is %d, so it drops the oldest %d of its %d messages unless consumers take "+
		"them (raise the limit, and restore it with --if-not-empty replace)", q.Name, key, limit, n, q.readable()))
	return nil
}

// foreseeLength finds how many of the backup's messages exceed the queue's max-length.
func (c *limitCheck) foreseeLength(ctx context.Context, q *destination, rules admin.BackupQueue) error {
	if most := rules.MaxLength; most != nil && !q.limitExempt {
		return c.handleExcess(ctx, q, "max-length", *most, q.readable()-min(q.readable(), uint64(*most)))
	}
	return nil
}

// foreseeBytes finds how many of the backup's oldest messages exceed the queue's max-length-bytes.
func (c *limitCheck) foreseeBytes(ctx context.Context, q *destination, rules admin.BackupQueue) error {
	// The sizes of the blocks give an upper bound, which spares reading a queue that is within its limit.
	overhead := overheadOf(q.source.Type)
	atMost := overhead * int64(q.source.Messages())
	for _, b := range q.source.Blocks {
		atMost += int64(b.Size)
	}
	if rules.MaxBytes == nil || q.limitExempt || atMost <= *rules.MaxBytes {
		return nil
	}
	if err := c.loadContents(ctx, q); err != nil {
		return err
	}
	over := q.contents.bytes + overhead*int64(q.readable()) - *rules.MaxBytes
	if over <= 0 {
		return nil
	}
	var n uint64
	err := c.scan(ctx, q, func(m *message.Message, _ clock.Even) {
		if over > 0 {
			over -= int64(len(m.Body)) + overhead
			n++
		}
	})
	if err != nil {
		return err
	}
	return c.handleExcess(ctx, q, "max-length-bytes", *rules.MaxBytes, n)
}

// foreseeAge finds how many of the backup's messages are older than a stream's max-age.
func (c *limitCheck) foreseeAge(ctx context.Context, q *destination, rules admin.BackupQueue) error {
	if rules.MaxAge == nil {
		return nil
	}
	var n uint64
	oldest := c.cluster.now().Even.Add(-*rules.MaxAge)
	err := c.scan(ctx, q, func(m *message.Message, _ clock.Even) {
		if m.Expiry < oldest { // in a stream, Expiry holds the message's timestamp
			n++
		}
	})
	if err != nil {
		return err
	}
	return c.handleExcess(ctx, q, "max-age in seconds", *rules.MaxAge/1000, n)
}

// keepsSavedExpiry reports whether a restored message keeps the expiry that it has in the backup. It does if the original queue had a time to
// live and the new one's is not shorter. In the original queue, too, that time to live did not apply to messages older than the policy.
func (a *attempt) keepsSavedExpiry(q *destination, rules admin.BackupQueue) bool {
	return !a.ResetExpiry && q.source.TTL != nil && noLower(rules.TTL, q.source.TTL)
}

// foreseeExpiry warns of messages that have expired since the backup, and of those to which the queue's message-ttl gives
// an expiry. To save time, a queue without a message-ttl is examined only if it was read ahead anyway, or is restored under
// another name.
func (c *limitCheck) foreseeExpiry(ctx context.Context, q *destination, rules admin.BackupQueue) error {
	worthReading := rules.TTL != nil || q.contents != nil || c.ToQueue != ""
	if isStream(q.source.Type) || state.IsHoldingQueue(q.Name.Name) || !worthReading {
		return nil
	}
	if err := c.loadContents(ctx, q); err != nil {
		return err
	}
	expired := min(q.contents.expiredUnder(rules), q.readable())
	// A restore under another name is held back if all its messages have expired, and no dead letter exchange would get them.
	if expired > 0 && expired == q.remaining() && expired == q.readable() && c.ToQueue != "" && !rules.Moves {
		c.holdBack(q, fmt.Sprintf("all %d messages have expired since the backup; --reset-expiry restores them all the same", expired))
		return nil
	}
	if expired > 0 {
		q.expectedDrops = max(q.expectedDrops, expired)
		fate := "a dead letter exchange of the queue gets them"
		if !rules.Moves {
			fate = "the queue has no dead letter exchange"
		}
		if c.Queue != "" {
			fate += "; --reset-expiry keeps them"
		}
		c.warnOnce(fmt.Sprintf("%s: %d of its %d messages have expired since the backup, so it drops them (%s)",
			q.Name, expired, q.readable(), fate))
	}
	if c.keepsSavedExpiry(q, rules) {
		return nil
	}
	if n := q.readable() - expired; n > 0 && rules.TTL != nil && *rules.TTL == 0 {
		q.expectedDrops = q.readable()
		c.warnOnce(fmt.Sprintf("%s: its message-ttl is 0, so it drops %d messages that no consumer takes at once "+
			"(remove the TTL, and restore it again)", q.Name, n))
	} else if n := q.contents.noExpiry; n > 0 && rules.TTL != nil && !c.ResetExpiry {
		c.warnOnce(fmt.Sprintf("%s: its message-ttl is %d, so %d messages that had no expiry get one "+
			"(remove the TTL first)", q.Name, *rules.TTL, n))
	}
	return nil
}

// foreseeFull warns of a queue with reject-publish that the restore fills beyond its limit, so that it refuses other publishes.
func (c *limitCheck) foreseeFull(ctx context.Context, q *destination, rules admin.BackupQueue) error {
	const text = "%s: its %s is %d; it gets all %d messages, and refuses publishes and dead letters until it is below " +
		"that (raise the limit)"
	messages, bytes := int64(q.readable()), int64(0)
	if !c.willPurge(q) {
		messages, bytes = messages+int64(q.ownMessages), q.bytes // the queue keeps the messages that it already has
	}
	if most := rules.FullLength; most != nil && messages > *most {
		c.warnOnce(fmt.Sprintf(text, q.Name, "max-length", *most, q.readable()))
	}
	if rules.FullBytes == nil {
		return nil
	}
	if err := c.loadContents(ctx, q); err != nil {
		return err
	}
	if bytes+q.contents.bytes > *rules.FullBytes {
		c.warnOnce(fmt.Sprintf(text, q.Name, "max-length-bytes", *rules.FullBytes, q.readable()))
	}
	return nil
}

// overheadOf returns how many bytes max-length-bytes counts for each message in addition to its body, for a type of queue.
func overheadOf(queueType string) int64 {
	if isStream(queueType) {
		return snapshot.StreamOverhead
	}
	return 0
}
