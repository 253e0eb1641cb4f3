package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/message"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// overflowRemedy is the advice when a length limit has dropped restored messages. Unlike expiry, which would have happened in the original
// cluster too, such a loss is caused by the restore, because it delivers at once what originally arrived over time.

const overflowRemedy = "the backup still has its own (raise the limit, and restore only that queue again, with --queue and " +
	"--if-not-empty append, which repeats what it still has)"

// accountForOverflows adds to the result the messages that length limits have dropped, or in a dry run would drop, in the restored queues
// and in the queues to which they pass messages on (Targets). It must be called after account, which gives the result its line for each
// queue.
func (r *restoreJob) accountForOverflows(ctx context.Context) error {
	if r.AllowOverflow {
		return nil
	}
	say := func(format string, args ...any) {
		r.out.Overflows = append(r.out.Overflows, fmt.Sprintf(format, args...)+"; "+overflowRemedy)
	}
	for _, q := range r.queues.all {
		// The limits are those of the queue as last listed. A dry run has changed nothing, so it uses those that the restored definitions
		// would give.
		rules := r.queues.current(q)
		if r.DryRun {
			rules = q.rules
		}
		n, err := r.droppedByLimit(ctx, q, rules, q.line(r.DryRun).Dropped)
		if err != nil {
			return err
		}
		if n > 0 && r.DryRun {
			r.out.Overflows = append(r.out.Overflows, fmt.Sprintf("%s would drop %d messages of the backup at its length limit", q.Name, n))
		} else if n > 0 {
			say("%s has dropped %d messages of the backup at its length limit", q.Name, n)
		}
	}
	// A refusal is a loss only if messages went unrouted. Dead letters that are retried after a refusal count as waiting.
	unrouted := slices.ContainsFunc(r.out.Queues, func(q RestoredQueue) bool { return q.Unrouted > 0 })
	for _, t := range r.out.Targets {
		switch {
		case t.OverLimit > 0:
			say("%s has dropped %d messages at its length limit when others were passed on to it", t.Name, t.OverLimit)
		case t.Refused > 0 && unrouted:
			say("%s has refused %d messages at its length limit", t.Name, t.Refused)
		case !t.Known && t.Limited:
			say("%s could not be counted, and may have dropped messages at its length limit", t.Name)
		}
	}
	return nil
}

// droppedByLimit returns how many of a queue's dropped messages were dropped by its length limit. It subtracts those that have expired, and
// those that had left the original queue by the end of the backup.
func (a *attempt) droppedByLimit(ctx context.Context, q *destination, rules admin.BackupQueue, dropped uint64) (uint64, error) {
	if dropped == 0 || cmp.Or(rules.MaxLength, rules.MaxBytes) == nil || state.IsHoldingQueue(q.Name.Name) {
		return 0, nil
	}
	stream, now := isStream(q.source.Type), a.cluster.now().Even
	if was := q.source.MaxBytes; stream && was != nil && *was <= *rules.MaxBytes {
		return 0, nil // the original stream was about to drop the same messages
	}
	explained := q.source.Left // Left counts the saved messages that had left the original queue
	var found contents
	err := a.scan(ctx, q, func(m *message.Message, due clock.Even) {
		if !stream {
			found.add(m, due, now)
		} else if rules.MaxAge != nil && m.Expiry < now.Add(-*rules.MaxAge) {
			explained++
		}
	})
	explained += found.expiredUnder(q.rules)
	return dropped - min(dropped, explained), err
}
