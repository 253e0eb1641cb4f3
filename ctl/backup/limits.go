package backup

import (
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/ctl/backup/catalog"
	"warren/dataplane/message"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// limitCheck predicts which messages the queues' limits will drop during a restore. It holds back the queues and objects whose restore
// would push out messages that are in no backup.
type limitCheck struct {
	*attempt
	queues  *queueSet
	objects *objectSet
}

// predictLimits announces how the backup's policies will affect the cluster's existing queues, before the policies are created. It updates
// those queues' records with their future limits.
func (c *limitCheck) predictLimits(ctx context.Context) error {
	if c.rehearsal || !slices.ContainsFunc(c.objects.early, catalog.IsPolicy) {
		return nil
	}
	// This is a dry run with a survey: nothing is created, and the answer has the limits that the queues would then have. The early objects
	// are those that are created before the queues are filled.
	defined, err := c.objects.askToDefine(ctx, c.objects.early, true, true)
	c.warnOfReport(defined.Report)
	for _, l := range defined.Limited {
		name := archive.Name{VHost: l.VHost, Name: l.Name}
		if record, exists := c.queues.records[name]; exists {
			record.MaxLength, record.MaxBytes = l.MaxLength, l.MaxBytes
			c.queues.records[name] = record
		}
	}
	return err
}

// checkRoom refuses to append to a queue whose existing messages would be pushed out, because no backup has those.
func (c *limitCheck) checkRoom(ctx context.Context) error {
	if c.AllowOverflow {
		return nil
	}
	for _, q := range c.queues.active() {
		if err := c.checkRoomForRest(ctx, q); err != nil {
			return err
		}
		if c.ifNotEmptyFor(q) != Append || q.ownMessages == 0 {
			continue
		}
		now := c.queues.records[q.Name]
		if now.MaxLength != nil && int64(q.ownMessages+q.readable()) > *now.MaxLength {
			c.handleNoRoom(q, "max-length", *now.MaxLength)
			continue
		}
		if now.MaxBytes == nil {
			continue
		}
		if err := c.loadContents(ctx, q); err != nil {
			return err
		}
		bytes := q.contents.bytes + overheadOf(now.Type)*int64(q.ownMessages+q.readable())
		if q.bytes+bytes > *now.MaxBytes {
			c.handleNoRoom(q, "max-length-bytes", *now.MaxBytes)
		}
	}
	return nil
}

// handleNoRoom handles a queue whose existing messages the restored ones would push over a limit. A spared queue (one that replace must not
// purge) keeps the restore unfinished, because a new restore would purge it. Any other queue is taken out of the restore.
func (c *limitCheck) handleNoRoom(q *destination, key string, limit int64) {
	reason := fmt.Sprintf("the backup's %d messages would push its own %d out, since its %s is %d",
		q.readable(), q.ownMessages, key, limit)
	if q.noPurge && !state.IsHistoryQueue(q.Name.Name) {
		c.holdBack(q, reason+"; raise its length limit, or consume its messages; --allow-overflow accepts the loss")
		return
	}
	c.refuseQueue(q, "%s; raise the limit, or use --queue with --to-queue, or --if-not-empty replace; "+
		"--allow-overflow accepts the loss", reason)
}

// checkRoomForRest holds back a queue that has received other messages since an earlier attempt, if the rest of the backup would push those
// out. The restore stays unfinished, so that it can be resumed when there is room.
func (c *limitCheck) checkRoomForRest(ctx context.Context, q *destination) error {
	p, now := q.earlier, c.queues.records[q.Name]
	// Others counts the queue's messages that are not from this restore. Without any, nothing can be lost.
	if !p.Begun || p.Others == 0 || q.remaining() == 0 || now.MaxLength == nil && now.MaxBytes == nil {
		return nil
	}
	if err := c.loadContents(ctx, q); err != nil { // a damaged block must not look like a loss
		return err
	}
	fits, err := c.restFits(ctx, q, now)
	if err != nil || fits || q.remaining() == 0 {
		return err
	}
	reason := fmt.Sprintf("the remaining %d messages of the backup would push its own out", q.remaining())
	if state.IsHistoryQueue(q.Name.Name) { // a history queue never gets room, so the restore must be able to end without it
		c.refuseQueue(q, "%s; a restore with --queue, --if-not-empty append and --allow-overflow accepts the loss", reason)
		return nil
	}
	c.holdBack(q, fmt.Sprintf("%s; raise its length limit, or consume the %d messages of others; "+
		"--allow-overflow accepts the loss", reason, p.Others))
	return nil
}

// restFits reports whether a queue in which an earlier attempt has begun stays within its limits until it is filled.
func (c *limitCheck) restFits(ctx context.Context, q *destination, limits admin.BackupQueue) (bool, error) {
	// skip is how many of the backup's messages need not be sent again. given, below, is how many of the queue's messages will not count
	// towards its limit.
	p, skip := q.earlier, q.readableOf(q.kept())
	// A queue that is filled again from the start first discards the restored messages that it still has.
	var given uint64
	if q.kept() == 0 {
		given = min(p.Account.Held, uint64(p.Messages))
	}
	given = min(given+p.Account.Waiting, uint64(p.Messages)) // dead letters do not count towards the limit
	messages := int64(uint64(p.Messages) - given + q.remaining())
	if limits.MaxLength != nil && messages > *limits.MaxLength {
		return false, nil
	}
	if limits.MaxBytes == nil {
		return true, nil
	}
	// The discarded messages are assumed to be the newest that the queue has received. Those are in p.Bytes already, so their bodies are
	// not added again. got is how many messages the earlier attempt has stored.
	got, bytes, number := q.readableOf(p.Number), p.Bytes+overheadOf(limits.Type)*messages, uint64(0)
	err := c.scan(ctx, q, func(m *message.Message, _ clock.Even) {
		number++
		if held := number <= got && number+given > got; number > skip && !held {
			bytes += int64(len(m.Body))
		}
	})
	return bytes <= *limits.MaxBytes, err
}
