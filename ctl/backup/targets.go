package backup

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/dataplane/base/info"
	"warren/metadata/base/retry"
	"warren/metadata/state"
)

// A target is a queue that restored messages can reach as dead letters, as delayed messages or through a shovel. The target applies its
// limits to them like to any other message. So a restore warns of each target with limits, and counts everything that its targets drop
// after it has released the messages.

const (
	// maxTargetWarnings is how many targets get a warning of their own.
	maxTargetWarnings = 100
	// retentionDelay is how long a stream may take to drop what exceeds its limits.
	retentionDelay = 3 * time.Second
)

// TargetDrops counts the messages, from any source, that a queue has dropped since the restore let messages move on to it.
type TargetDrops struct {
	archive.Name
	// Rules describes the queue's limits; it is empty if there are none.
	Rules string
	// Known is true if Dropped could be counted.
	Known   bool
	Dropped uint64
	// OverLimit is how many of the Dropped a length limit has pushed out. Limited is true if the queue has such a limit.
	OverLimit uint64
	Limited   bool
	// Refused is how often the queue refused a message because it was full. Some senders retry, and others lose the message.
	Refused uint64
}

// reading is a snapshot of a target's counters. Two readings are comparable only if they come from the same master in the same term.
type reading struct {
	master string
	info.Figures
}

// describeRules lists a queue's limits in words; "" if it has none.
func describeRules(q admin.BackupQueue) string {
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

// targetWatch counts the messages that the targets of a restore drop.
type targetWatch struct {
	*attempt
	queues  *queueSet
	objects *objectSet
	// warnOfTarget, if not nil, gets the warnings in place of OnObstacle.
	warnOfTarget func(text string)
	// The targets: the queues that restored messages can reach.
	reachable []admin.BackupQueue
	// limitWaived are the targets that accept dead letters beyond their length limits during the restore.
	limitWaived []admin.BackupQueue
	// before holds the targets' counters from when the restore released its messages, and is nil until then.
	before map[archive.Name]reading
}

// predictDrops finds the targets, and warns of those whose rules can drop what they get.
func (w *targetWatch) predictDrops(ctx context.Context) error {
	// The request is a dry run. It names the restored queues as senders, so that the cluster answers with the queues that their messages
	// can reach.
	request := w.objects.definitions(true, false)
	for _, q := range w.queues.active() {
		request.Senders = append(request.Senders, admin.QueueName{VHost: q.VHost, Name: q.Name.Name})
		request.Sizes = append(request.Sizes, q.diskNeeded())
	}
	if len(request.Senders) == 0 {
		return nil
	}
	defined, err := w.objects.send(ctx, slices.Concat(w.objects.early, w.objects.late), request)
	if err != nil {
		return err
	}
	w.checkDisks(defined.Disks)
	// A history queue is meant to drop its older messages, so it needs no warning.
	w.reachable = slices.DeleteFunc(defined.Targets, func(q admin.BackupQueue) bool {
		return state.IsHistoryQueue(q.Name)
	})
	warn := w.warnOnce
	if w.warnOfTarget != nil {
		warn = w.warnOfTarget
	}
	var ruled []admin.BackupQueue
	// A queue in limitWaived still applies its limits to shovelled messages. The restore of a single queue does not look for shovels, so it
	// assumes that there are some.
	shovels := !w.Sealed && (w.Queue != "" || len(transfersOf(slices.Concat(w.objects.present, w.objects.late))) > 0)
	for _, q := range w.reachable {
		if w.waivesLimit(q) {
			w.limitWaived = append(w.limitWaived, q)
			if !shovels {
				q.MaxLength, q.MaxBytes, q.FullLength, q.FullBytes = nil, nil, nil, nil
			}
		}
		if describeRules(q) != "" {
			ruled = append(ruled, q)
		}
	}
	for _, q := range ruled[:min(len(ruled), maxTargetWarnings)] {
		warn(fmt.Sprintf("%s has %s, and restored messages that are due, dead or shovelled can reach it all at once; "+
			"that can cost those, and restored messages of its own (raise the limit until its consumers have caught up)",
			nameOf(q), describeRules(q)))
	}
	if more := len(ruled) - maxTargetWarnings; more > 0 {
		warn(fmt.Sprintf("restored messages can reach %d more queues with a limit (--vhost restores less at a time)", more))
	}
	return nil
}

// waivesLimit reports whether a target is to take dead letters beyond its length limit.
func (w *targetWatch) waivesLimit(q admin.BackupQueue) bool {
	return (w.Sealed || !w.AllowOverflow) && !isStream(q.Type) && !state.IsHoldingQueue(q.Name) &&
		cmp.Or(q.MaxLength, q.MaxBytes, q.FullLength, q.FullBytes) != nil
}

// read returns the current counters of the targets. It leaves out those that do not answer, which count reports as unknown.
func (w *targetWatch) read(ctx context.Context) map[archive.Name]reading {
	readings := map[archive.Name]reading{}
	var names []admin.QueueName
	for _, q := range w.reachable {
		names = append(names, admin.QueueName{VHost: q.VHost, Name: q.Name})
	}
	if len(names) == 0 || w.queues.list(ctx) != nil {
		return readings
	}
	_ = w.cluster.onAnyNode(ctx, func(ctx context.Context, n admin.Node) error {
		queues, err := admin.DescribeQueues.All(ctx, n, names)
		for _, q := range queues {
			if name := (archive.Name{VHost: q.VHost, Name: q.Name}); q.Known {
				readings[name] = reading{fmt.Sprint(q.PID, w.queues.records[name].Term), q.Figures}
			}
		}
		if admin.CodeOf(err) == admin.CodeTimeout {
			return nil
		}
		return err
	})
	return readings
}

// start reads the targets' counters once, before dead letters are released. If an earlier attempt has released some already, it reads none,
// so that the drops are reported as unknown.
func (w *targetWatch) start(ctx context.Context) {
	switch {
	case w.before != nil:
	case slices.ContainsFunc(w.queues.all, func(q *destination) bool { return q.earlier.Account.PassedOn > 0 }):
		w.before = map[archive.Name]reading{}
	default:
		w.before = w.read(ctx)
	}
}

// awaitRetention gives the streams' retention time to drop messages, so that the last count does not report those as restored.
func (w *targetWatch) awaitRetention(ctx context.Context) error {
	exceeds := func(q *destination) bool { return isStream(q.source.Type) && q.account.Dropped < q.expectedDrops }
	retains := func(q admin.BackupQueue) bool { return isStream(q.Type) && describeRules(q) != "" }
	if slices.ContainsFunc(w.queues.active(), exceeds) || w.hasPassedOn() && slices.ContainsFunc(w.reachable, retains) {
		retry.Sleep(ctx, retentionDelay)
		return ctx.Err()
	}
	return nil
}

func (w *targetWatch) hasPassedOn() bool {
	return slices.ContainsFunc(w.queues.all, func(q *destination) bool { return q.account.PassedOn > 0 })
}

// count adds to the result the targets that have dropped messages, or may have.
func (w *targetWatch) count(ctx context.Context) {
	if !w.hasPassedOn() {
		return
	}
	after := w.read(ctx)
	// Targets that still have dead letters on the way (MessagesDLX) may yet drop some, so the count waits for them, up to lettersTimeout.
	sending := func(q admin.BackupQueue) bool { return after[nameOf(q)].MessagesDLX > 0 }
	for since := time.Now(); slices.ContainsFunc(w.reachable, sending) && time.Since(since) < lettersTimeout; {
		if !retry.Sleep(ctx, retryPause) {
			break
		}
		after = w.read(ctx)
	}
	for _, q := range w.reachable {
		line := TargetDrops{Name: nameOf(q), Rules: describeRules(q)}
		line.Dropped, line.Known = droppedBetween(q, w.before[line.Name], after[line.Name])
		line.Limited = cmp.Or(q.MaxLength, q.MaxBytes) != nil
		if line.Known {
			line.OverLimit = min(line.Dropped, after[line.Name].Discarded.OverLength-w.before[line.Name].Discarded.OverLength)
			if isStream(q.Type) && line.Limited {
				line.OverLimit = line.Dropped
			}
			line.Refused = after[line.Name].Discarded.Refused - w.before[line.Name].Discarded.Refused
		}
		if line.Dropped > 0 || line.Refused > 0 || !line.Known && line.Rules != "" {
			w.out.Targets = append(w.out.Targets, line)
		}
	}
}

// droppedBetween counts the messages that left a queue between two readings without reaching a consumer or another queue.
func droppedBetween(q admin.BackupQueue, before, after reading) (n uint64, known bool) {
	gone := func(r reading) int64 {
		switch d := r.Discarded; {
		case isStream(q.Type): // only retention removes messages
			return int64(r.MessageStats.Count(info.Published)) - int64(r.Messages)
		case q.Moves: // the queue passes messages on, so only its lost dead letters count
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
