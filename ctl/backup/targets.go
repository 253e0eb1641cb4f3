package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/dataplane/info"
	"warren/metadata/state"
	"warren/retry"
)

// A message that was passed on is subject to the rules of its target, which cannot tell it from others. So a restore
// warns of each target that has such rules, and counts all that its targets drop once it has let messages go.

const (
	// targetsNamed is how many targets get a warning of their own.
	targetsNamed = 100
	// retentionDelay is how long a stream may take to drop what exceeds its limits.
	retentionDelay = 3 * time.Second
)

// TargetDrops is what a queue has dropped, of whatever source, since the restore let messages move on to it.
type TargetDrops struct {
	archive.Name
	// Rules are its limits in words; empty if it has none.
	Rules string
	// Known: Dropped could be counted.
	Known   bool
	Dropped uint64
	// Refused is how often it was full. Some senders try again, and others lose the message.
	Refused uint64
}

// targetWatch has the queues that restored messages can reach.
type targetWatch struct {
	queues []admin.BackupQueue
	// before is nil until the restore lets messages go.
	before map[archive.Name]reading
}

// reading is a target's counters. Two readings compare only if one master has given them in one term.
type reading struct {
	master string
	info.Figures
}

func rulesOf(q admin.BackupQueue) string {
	var rules []string
	add := func(key string, limit *int64) {
		if limit != nil {
			rules = append(rules, fmt.Sprintf("%s %d", key, *limit))
		}
	}
	add("max-length", q.MaxLength)
	add("max-length-bytes", q.MaxBytes)
	add("reject-publish at max-length", q.FullLength)
	add("reject-publish at max-length-bytes", q.FullBytes)
	add("message-ttl", q.TTL)
	if q.MaxAge != nil {
		rules = append(rules, fmt.Sprintf("max-age %ds", *q.MaxAge/1000))
	}
	return strings.Join(rules, ", ")
}

// foreseeTargets finds the targets, and warns of those whose rules can drop what they get.
func (r *restoration) foreseeTargets(ctx context.Context) error {
	request := r.definitions(true, false)
	for _, q := range r.active() {
		request.Senders = append(request.Senders, admin.QueueName{VHost: q.VHost, Name: q.Name.Name})
	}
	if len(request.Senders) == 0 {
		return nil
	}
	defined, err := r.send(ctx, slices.Concat(r.early, r.late), request)
	if err != nil {
		return err
	}
	// To keep only the newest messages is the purpose of a history.
	r.targets.queues = slices.DeleteFunc(defined.Targets, func(q admin.BackupQueue) bool { return state.IsHistoryQueue(q.Name) })
	warn := r.announce
	if r.warnOfTarget != nil {
		warn = r.warnOfTarget
	}
	ruled := slices.DeleteFunc(slices.Clone(r.targets.queues), func(q admin.BackupQueue) bool { return rulesOf(q) == "" })
	for _, q := range ruled[:min(len(ruled), targetsNamed)] {
		warn(fmt.Sprintf("%s has %s, and restored messages that are due, dead or shovelled can reach it all at once; "+
			"that can cost those, and restored messages of its own (raise the limit until its consumers have caught up)",
			nameOf(q), rulesOf(q)))
	}
	if more := len(ruled) - targetsNamed; more > 0 {
		warn(fmt.Sprintf("restored messages can reach %d more queues with a limit (--vhost restores less at a time)", more))
	}
	return nil
}

// readTargets leaves out the targets that do not answer. The account names those.
func (r *restoration) readTargets(ctx context.Context) map[archive.Name]reading {
	readings := map[archive.Name]reading{}
	var names []admin.QueueName
	for _, q := range r.targets.queues {
		names = append(names, admin.QueueName{VHost: q.VHost, Name: q.Name})
	}
	if len(names) == 0 || r.list(ctx) != nil {
		return readings
	}
	_ = r.cluster.anywhere(ctx, func(ctx context.Context, n admin.Node) error {
		queues, err := admin.DescribeQueues.All(ctx, n, names)
		for _, q := range queues {
			if name := (archive.Name{VHost: q.VHost, Name: q.Name}); q.Known {
				readings[name] = reading{fmt.Sprint(q.PID, r.records[name].Term), q.Figures}
			}
		}
		if admin.CodeOf(err) == admin.CodeTimeout {
			return nil
		}
		return err
	})
	return readings
}

// watchTargets takes the first reading, unless an earlier attempt has let messages go, whose fate is not known.
func (r *restoration) watchTargets(ctx context.Context) {
	switch {
	case r.targets.before != nil:
	case slices.ContainsFunc(r.queues, func(q *destination) bool { return q.earlier.Account.PassedOn > 0 }):
		r.targets.before = map[archive.Name]reading{}
	default:
		r.targets.before = r.readTargets(ctx)
	}
}

// awaitRetention gives the streams time to drop messages, so that the last count does not call those restored.
func (r *restoration) awaitRetention(ctx context.Context) error {
	exceeds := func(q *destination) bool { return isStream(q.source.Type) && q.account.Dropped < q.excess }
	retains := func(q admin.BackupQueue) bool { return isStream(q.Type) && rulesOf(q) != "" }
	if slices.ContainsFunc(r.active(), exceeds) || r.hasPassedOn() && slices.ContainsFunc(r.targets.queues, retains) {
		retry.Sleep(ctx, retentionDelay)
		return ctx.Err()
	}
	return nil
}

func (r *restoration) hasPassedOn() bool {
	return slices.ContainsFunc(r.queues, func(q *destination) bool { return q.account.PassedOn > 0 })
}

// countTargets adds to the result the targets that have dropped messages, or may have.
func (r *restoration) countTargets(ctx context.Context) {
	if !r.hasPassedOn() {
		return
	}
	after := r.readTargets(ctx)
	sending := func(q admin.BackupQueue) bool { return after[nameOf(q)].MessagesDLX > 0 }
	for since := time.Now(); slices.ContainsFunc(r.targets.queues, sending) && time.Since(since) < lettersPatience; {
		if !retry.Sleep(ctx, retryPause) {
			break
		}
		after = r.readTargets(ctx)
	}
	for _, q := range r.targets.queues {
		line := TargetDrops{Name: nameOf(q), Rules: rulesOf(q)}
		line.Dropped, line.Known = droppedBetween(q, r.targets.before[line.Name], after[line.Name])
		if line.Known {
			line.Refused = after[line.Name].Discarded.Refused - r.targets.before[line.Name].Discarded.Refused
		}
		if line.Dropped > 0 || line.Refused > 0 || !line.Known && line.Rules != "" {
			r.out.Targets = append(r.out.Targets, line)
		}
	}
}

// droppedBetween counts the messages that have left a queue for no consumer and no other queue.
func droppedBetween(q admin.BackupQueue, before, after reading) (n uint64, known bool) {
	gone := func(r reading) int64 {
		switch d := r.Discarded; {
		case isStream(q.Type): // only retention removes messages
			return int64(r.MessageStats.Count(info.Published)) - int64(r.Messages)
		case q.Moves:
			return int64(d.Cycle + d.NoExchange + d.Unroutable + d.Declined + d.Abandoned + d.Malformed)
		default:
			return int64(d.Expired + d.OverLength)
		}
	}
	if !before.Known || !after.Known || before.master != after.master || gone(after) < gone(before) {
		return 0, false
	}
	return uint64(gone(after) - gone(before)), true
}
