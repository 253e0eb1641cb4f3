package backup

import (
	"cmp"
	"context"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/dataplane/exchange/loss"
	"warren/dataplane/message"
	"warren/metadata/state"
)

// A queue can hold more messages than its length limit, because those that consumers hold unacknowledged do not count towards the limit. A
// backup has them all. A restore puts them all back as ready messages, so the limit would drop some that the original queue never lost.
// This file decides when the restored queue may keep that surplus.

// planLimitExemption decides whether a restored queue may exceed its length limit, and sets q.limitExempt if so. A queue is exempt if the
// original held the messages under a limit that was no higher, or if the excess consists of messages that consumers held. In a sealed
// cluster (one without clients) a queue over its limit is always exempt, and so is a queue within its limit whose consumers held messages.
func (a *attempt) planLimitExemption(ctx context.Context, q *destination, rules admin.BackupQueue) error {
	// No exemption applies to a queue without a limit, a stream, an internal queue of an exchange or of MQTT (a holding queue), or a queue
	// that keeps messages which are not from this restore.
	keepsOthers := q.ownMessages > 0 && !a.willPurge(q)
	if cmp.Or(rules.MaxLength, rules.MaxBytes) == nil || isStream(q.source.Type) ||
		state.IsHoldingQueue(q.Name.Name) || keepsOthers {
		return nil
	}
	all, waiting, err := a.measureMessages(ctx, q, rules)
	if err != nil {
		return err
	}
	held := waiting.Messages < all.Messages // consumers held some of the messages
	if !limitsOf(rules).Exceeded(all) {
		q.limitExempt = a.Sealed && held
		return nil
	}
	// Messages that had left the original queue by the end of the backup did not count towards its limit.
	waiting.Messages -= int64(q.source.Left)
	q.limitExempt = a.Sealed || a.limitsNotLowered(q, rules) || (held && !limitsOf(rules).Exceeded(waiting))
	if q.limitExempt {
		a.note("%s has %d messages with those that were held or under way, which is beyond its %s; it keeps them all", q.Name, all.Messages,
			describeRules(admin.BackupQueue{MaxLength: rules.MaxLength, MaxBytes: rules.MaxBytes}))
	}
	return nil
}

// limitsNotLowered reports whether none of a queue's length limits is lower than at the time of the backup. A backup from before 0.6 does
// not record the limits; the answer is then yes, unless the operator accepts drops.
func (a *attempt) limitsNotLowered(q *destination, rules admin.BackupQueue) bool {
	unknown := a.out.Backup.Clocks == nil && !a.AllowOverflow && !isStream(q.source.Type) // only backups from before 0.6 lack Clocks
	return unknown || noLower(rules.MaxLength, q.source.MaxLength) && noLower(rules.MaxBytes, q.source.MaxBytes)
}

// noLower reports whether the limit now is at least as generous as was. nil means no limit.
func noLower(now, was *int64) bool { return now == nil || was != nil && *now >= *was }

func limitsOf(rules admin.BackupQueue) loss.Limits {
	return loss.Limits{MaxLength: rules.MaxLength, MaxBytes: rules.MaxBytes}
}

// measureMessages returns the number and size of all the queue's messages in the backup, and of those that were not yet delivered. It reads the
// bodies only if their sizes matter for a limit.
func (a *attempt) measureMessages(ctx context.Context, q *destination, rules admin.BackupQueue) (all, waiting loss.Amount, err error) {
	for _, b := range q.source.Blocks {
		all = all.Plus(loss.Amount{Messages: int64(b.Positions.Count()), Bytes: int64(b.Size)})
		waiting.Messages += int64(b.Positions.Without(b.Redelivered).Count())
	}
	// A block's size is an upper bound for its bodies, so the bodies are measured only if that bound exceeds the limit.
	if rules.MaxBytes == nil || all.Bytes <= *rules.MaxBytes {
		return all, waiting, nil
	}
	all.Bytes = 0
	err = a.scanBlocks(ctx, q, func(b *archive.Block, position uint64, m *message.Message) {
		all.Bytes += int64(len(m.Body))
		if !b.Redelivered.Has(position) {
			waiting.Bytes += int64(len(m.Body))
		}
	})
	return all, waiting, err
}
