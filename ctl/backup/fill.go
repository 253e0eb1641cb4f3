package backup

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/dataplane/mirror/snapshot"
	"warren/metadata/state"
)

const (
	// queuesAtOnce is how many queues are queried, or filled with a single block, at a time. Concurrent queues share their nodes' disk
	// syncs.
	queuesAtOnce = 16
	// longQueuesAtOnce is how many longer queues are filled at a time. It is low because each keeps many writes in flight, which delay the
	// confirms of other queues.
	longQueuesAtOnce = 2
)

// queueWriter writes the backup's messages to the queues of a restore and counts them. It rewinds a queue that has lost messages, which
// means filling it again from the start. A queue's master remembers the run and its progress.
type queueWriter struct {
	*attempt
	queues  *queueSet
	objects *objectSet

	emptiedMu sync.Mutex // guards lossByVHost within a round
	// lossByVHost are the virtual hosts in which a queue has lost messages since resendPassedOn last ran.
	lossByVHost map[string]lossKind
}

// fill writes the messages to the queues, and retries in rounds until each queue is filled or given up.
func (f *queueWriter) fill(ctx context.Context) error {
	for {
		if err := f.fillRound(ctx); err != nil || len(f.queues.unfilled()) == 0 {
			return err
		}
		if err := f.queues.backOff(ctx); err != nil {
			return err
		}
	}
}

// fillRound tries each unfilled queue once. It claims all queues before it fills any, because a running shovel or a consumer's rejection
// can move messages from one queue to another. For the same reason it fills the queues that pass messages on last, and only when no queue
// is left to be purged.
func (f *queueWriter) fillRound(ctx context.Context) error {
	unclaimed := filter(f.queues.unfilled(), func(q *destination) bool { return !q.claimed })
	unclaimed, err := f.queues.round(ctx, queuesAtOnce, unclaimed, failureTimeout, f.claim)
	if err != nil {
		return err
	}
	// The queues are filled in four groups, by whether they pass messages on (moves) and whether they need more than one ordinary block
	// (long).
	for _, group := range []struct {
		moves, long bool
		atOnce      int
	}{{false, false, queuesAtOnce}, {false, true, longQueuesAtOnce}, {true, false, queuesAtOnce}, {true, true, longQueuesAtOnce}} {
		if group.moves && slices.ContainsFunc(unclaimed, f.willPurge) {
			break
		}
		queues := filter(f.queues.unfilled(), func(q *destination) bool {
			blocks := q.source.Blocks
			long := len(blocks) > 1 || blocks[0].Size > snapshot.BlockBytes
			return q.claimed && q.source.Moves == group.moves && long == group.long
		})
		if _, err := f.queues.round(ctx, group.atOnce, queues, failureTimeout, f.fillQueue); err != nil {
			return err
		}
	}
	return nil
}

// claim registers the run with a queue's master, or finds out how far an earlier attempt has come. Depending on the plan, the master
// appends, purges or rewinds. Messages that have arrived since the plan found the queue empty, such as events, stay in front. If they come
// from another restore, the claim fails.
func (f *queueWriter) claim(ctx context.Context, q *destination) error {
	step := snapshot.StepAppend
	switch {
	case q.rewinds > 0:
		step = snapshot.StepRewind
	case f.willPurge(q):
		step = snapshot.StepReplace
	case q.unknown && f.IfNotEmpty != Append: // the plan could not tell whether the queue is empty; StepBegin requires that
		step = snapshot.StepBegin
	}
	// alone says that the plan found the queue empty, and the operator did not ask to append. With IfTurnUnchanged, the master then refuses
	// if another restore has begun or ended since it reported Turn, so that two restores do not fill the queue twice. With Hold, the master
	// holds back the dead letters of the restored messages.
	alone := step == snapshot.StepAppend && f.IfNotEmpty != Append
	p, err := f.queues.sendRequest(ctx, q, snapshot.RestoreRequest{
		Step: step, IfTurnUnchanged: alone, Turn: q.turn, Hold: f.queues.current(q).Moves,
	})
	switch {
	case err != nil:
		return err
	case p.Waiting != "":
		return waitingError(p.Waiting)
	case p.Begun:
		q.claimed, q.number, q.account = true, p.Number, snapshot.RestoreCounts{}
		if step == snapshot.StepReplace && p.Number == 0 && p.Messages > 0 {
			f.note("%s keeps %d unacknowledged messages beside those of the backup", q.Name, p.Messages)
		}
	case step == snapshot.StepRewind: // in this case and those below, the master has not begun the restore
		return errForgotten
	case f.IfNotEmpty == Skip:
		q.skipped = true
		f.note("%s has got other messages meanwhile: skip", q.Name)
	case alone:
		return errOvertaken
	case f.IfNotEmpty == Replace:
		return errUnpurged
	default:
		return admin.Errorf(admin.CodeRefused, "it has %d messages; say what to do with --if-not-empty", p.Messages)
	}
	return nil
}

// fillQueue writes the queue's blocks, and returns when all its copies have them on disk. It writes again if the queue then reports fewer
// messages than were sent, as a new master may after a failover.
func (f *queueWriter) fillQueue(ctx context.Context, q *destination) error {
	for !q.filled {
		last, err := f.writeBlocks(ctx, q)
		if err != nil {
			return err
		}
		if _, err := f.queues.step(ctx, q, snapshot.RestoreRequest{Step: snapshot.StepSettle}); err != nil {
			return err
		}
		q.filled = q.number >= last
	}
	return nil
}

// writeBlocks sends the blocks that the queue lacks. A restore numbers a queue's messages from 1, and last is the number
// that the queue has to reach. Blocks that an earlier attempt has restored are read once as well, so that the result names
// all damage.
func (f *queueWriter) writeBlocks(ctx context.Context, q *destination) (last uint64, _ error) {
	var buffer []byte
	next := uint64(1)
	for i, b := range q.source.Blocks {
		first, count := next, b.Positions.Count()
		next += count
		// q.number is the last number that the queue has accepted, and q.checked counts the blocks that have been read. A block is wanted
		// if the queue lacks its end, and has all undamaged blocks before it.
		wanted := q.number < next-1 && q.number >= last
		if q.damaged[i] == nil && (wanted || i >= q.checked) {
			var err error
			buffer, err = f.read(ctx, q, i, buffer)
			if buffer != nil && wanted {
				err = f.write(ctx, q, b, buffer, last, first)
			}
			if err != nil {
				return 0, err
			}
		}
		if q.damaged[i] == nil {
			last = next - 1
		}
		if i >= q.checked {
			q.checked = i + 1
			f.meter.advance(count)
		}
		if q.number < last { // the queue has lost progress; the settle step finds out how much
			return q.source.Messages(), nil
		}
	}
	return last, nil
}

// write sends one block to the queue's master. first is the number of the block's first message. after is the number of the last message
// written before it, which is lower than first-1 if damaged blocks lie between.
func (f *queueWriter) write(ctx context.Context, q *destination, b archive.Block, data []byte, after, first uint64) error {
	b.Dues = f.times.dues(b.Dues)
	if q.redelivered {
		b.Redelivered = b.Positions
	}
	// With NoEviction, the queue refuses a message that would make its length limit drop one from another source. With ExceedLimit, the queue keeps
	// the messages although they exceed that limit.
	_, err := f.queues.step(ctx, q, snapshot.RestoreRequest{
		Step: snapshot.StepWrite, After: after, First: first, Positions: b.Positions, Redelivered: b.Redelivered, Counts: b.Counts,
		RetryTimes: b.Dues, Data: data, NoEviction: !f.rehearsal && !f.AllowOverflow && !state.IsHistoryQueue(q.Name.Name), ExceedLimit: q.limitExempt,
		KeepExpiry: f.keepsSavedExpiry(q, f.queues.current(q)),
	})
	if err != nil {
		return err
	}
	return f.meter.throttle(ctx, b.Size)
}

// fillAndCount fills the queues, waits for their mirrors and counts their messages, until no queue has to be filled anew.
func (f *queueWriter) fillAndCount(ctx context.Context) error {
	for len(f.queues.unfilled()) > 0 {
		if err := f.fill(ctx); err != nil {
			return err
		}
		if err := f.queues.awaitMirrors(ctx); err != nil {
			return err
		}
		if err := f.queues.repeatRounds(ctx, f.queues.active(), failureTimeout, f.count); err != nil {
			return err
		}
		f.resendPassedOn() // rewinds the queues whose messages may have moved to a queue with losses
	}
	return nil
}

// forgetRun tells the queues to forget the run, which has ended. Failures are ignored, because a queue that remembers the run only wastes a
// few bytes.
func (f *queueWriter) forgetRun(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, failureTimeout)
	defer cancel()
	_ = forEachParallel(ctx, queuesAtOnce, f.queues.active(), func(ctx context.Context, q *destination) error {
		_, _ = f.queues.sendRequest(ctx, q, snapshot.RestoreRequest{Step: snapshot.StepEnd})
		return nil
	})
}

// maxRewinds is how often one call of Restore refills a queue that has lost messages.
const maxRewinds = 3

// count asks a queue what has become of its messages. If some are not accounted for, the queue is to be filled anew:
// they were purged, or were transient when all its nodes stopped, or a failover or a disk has lost them.
func (f *queueWriter) count(ctx context.Context, q *destination) error {
	p, err := f.queues.step(ctx, q, snapshot.RestoreRequest{Step: snapshot.StepCount})
	if err != nil {
		return err
	}
	q.account, q.newest = p.Account, p.Newest
	if p.Account.Total() >= q.readable() {
		return nil
	}
	lost := q.readable() - p.Account.Total()
	if q.rewinds >= maxRewinds {
		return admin.Errorf(admin.CodeRefused, "it has lost %d messages of the backup again, after %d new beginnings",
			lost, maxRewinds)
	}
	q.rewind()
	f.noteLoss(q)
	note := fmt.Sprintf("%s had lost %d of its restored messages, by a purge or a crash, so it was restored anew",
		q.Name, lost)
	if p.Account.Consumed > 0 {
		note += fmt.Sprintf("; %d that were consumed come again, as redelivered", p.Account.Consumed)
	}
	if p.Account.PassedOn > 0 || q.rules.Moves && !p.Account.Holding {
		note += "; what it had passed on reaches its targets again"
	}
	if isStream(q.source.Type) {
		note += "; its readers get the messages again, at new offsets"
	}
	f.note("%s", note)
	return nil
}

// rewind marks a queue to be filled again from the start. If consumers may have had its messages, they come as redelivered.
func (q *destination) rewind() {
	q.rewinds++
	q.claimed, q.filled = false, false
	q.redelivered = q.redelivered || q.account.Consumed > 0 || q.account.Delivering
}

// countFailed asks the queues that were given up how many messages of the backup they have so far.
func (f *queueWriter) countFailed(ctx context.Context) {
	failed := filter(f.queues.all, func(q *destination) bool {
		return q.failure != nil && (q.claimed || q.earlier.Begun)
	})
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	// A queue that does not answer keeps its last count, and its failure is reported already.
	_ = forEachParallel(ctx, queuesAtOnce, failed, func(ctx context.Context, q *destination) error {
		p, err := f.queues.sendRequest(ctx, q, snapshot.RestoreRequest{Step: snapshot.StepCount})
		if err == nil && p.Begun && p.Waiting == "" {
			q.account, q.newest, q.number = p.Account, p.Newest, p.Number
		}
		return nil
	})
}
