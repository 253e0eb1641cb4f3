package copyaccess

import (
	"context"
	"fmt"
	"slices"
	"time"

	"warren/dataplane/broker/cluster/removals"
	"warren/dataplane/message"
	"warren/dataplane/mirror/snapshot"
	"warren/dataplane/queue"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/retry"
)

// This file is the master's side of restoring a backup into a queue (docs/design/backup.md). The restoring tool sends a series of steps
// (snapshot.Step): it begins the restore, writes the messages in blocks, waits until all copies have them on disk (settle), and ends the
// restore. The queue remembers how many of the backup's messages it has taken (Number), so the tool can repeat a step after a failover
// without duplicates. A step that cannot go on returns the reason in Progress.Waiting, and the tool repeats it later.

const (
	// restorePoll is the initial interval at which a restore checks whether its queue has room, or has its messages on disk.
	restorePoll = time.Millisecond
	// restoreWait is how long one request waits for that, before it tells the restoring tool what it is waiting for.
	restoreWait = 2 * time.Second
	// At most restoreSteps writes of about restoreStep bytes each may be in flight to the disks.
	restoreSteps = 2
	restoreStep  = 512 << 10

	waitingForAlarm   = "a memory or disk alarm blocks publishers"
	waitingForCopies  = "a copy of the queue is slow or has no room"
	waitingForReturns = "it keeps room for lost messages that may still return; synchronise its copies, or purge it"
)

// restoreCall is one request of the tool that restores a backup, as the queue's master handles it.
type restoreCall struct {
	Backups
	queue  uint64
	origin backingqueue.OriginID
}

// restoringMaster is the acting master during one visit of a restoreCall.
type restoringMaster struct {
	Copy
	restore queue.Restore      // the queue process's side of the restore
	state   queue.RestoreState // as of the start of the visit
}

// atMaster runs f in the actor of the queue's acting master.
func (re restoreCall) atMaster(ctx context.Context, f func(restoringMaster) (snapshot.Progress, error)) (snapshot.Progress, error) {
	return visit(ctx, re.Copies, re.queue, func(c Copy) (none snapshot.Progress, err error) {
		if !c.IsActingMaster() {
			return none, ErrNotMaster
		}
		m := restoringMaster{Copy: c, restore: c.Process().Restore(re.origin)}
		if m.state, err = m.restore.State(); err != nil {
			return none, err
		}
		return f(m)
	})
}

// Restore carries out one step of a restore on a queue whose master is here.
func (b Backups) Restore(ctx context.Context, r snapshot.RestoreRequest) (snapshot.Progress, error) {
	re := restoreCall{b, r.Queue, queue.RestoreOrigin(r.Session, r.Source)}
	switch r.Step {
	case snapshot.StepStatus:
		return re.inspect(ctx)
	case snapshot.StepBegin, snapshot.StepAppend, snapshot.StepReplace:
		return re.settle(ctx, func(m restoringMaster) error {
			// A restore that has begun is not begun again, and StepBegin begins only in an empty queue.
			if m.state.Begun || r.Step == snapshot.StepBegin && m.state.Messages > 0 {
				return nil
			}
			// restoreTurn grows whenever a restore of the queue begins or ends. With IfTurnUnchanged, nothing begins if another restore has
			// done so since the tool saw Turn. A turn of 0 means a new master, which has seen no restore yet.
			if turn := m.Notes().restoreTurn; r.IfTurnUnchanged && turn != 0 && turn != r.Turn {
				return nil
			}
			return re.begin(m, r.Step == snapshot.StepReplace, r.Hold)
		})
	case snapshot.StepWrite:
		return re.write(ctx, r)
	case snapshot.StepSettle:
		return re.settle(ctx, func(restoringMaster) error { return nil })
	case snapshot.StepRewind:
		return re.settle(ctx, func(m restoringMaster) error { return m.restore.Rewind(r.Hold) })
	case snapshot.StepForward:
		return re.settle(ctx, func(m restoringMaster) error { return m.restore.ReleaseLetters(r.Unfinished) })
	case snapshot.StepCount, snapshot.StepEnd:
		return re.count(ctx, r.Step == snapshot.StepEnd)
	}
	return snapshot.Progress{}, fmt.Errorf("unknown step %q of a restore", r.Step)
}

// begin begins the restore in the queue. With purge it first removes the queue's messages, and with hold it delays the dead letters of
// the restored messages. The tool refuses to purge a protected queue; the master cannot, since the restore itself may have protected it.
func (re restoreCall) begin(m restoringMaster, purge, hold bool) error {
	m.Notes().restoreTurn++
	before := m.Process().Counters().Discards.Purged
	err := m.restore.Begin(purge, hold)
	re.Copies.Removals.Record(removals.Removal{
		Kind: removals.Purged, VHost: m.Record().Vhost, Queue: m.Record().Name, By: removals.Restore,
		Count: removals.Count{Messages: m.Process().Counters().Discards.Purged - before},
	})
	return err
}

// inspect returns the progress with what a tool needs for its plan. It only reads, so a synchronisation does not stop it.
func (re restoreCall) inspect(ctx context.Context) (snapshot.Progress, error) {
	return re.atMaster(ctx, func(m restoringMaster) (snapshot.Progress, error) {
		stats := m.Replica().Store().Stats()
		others, _ := m.restore.Locate()
		return snapshot.Progress{
			Begun: m.state.Begun, Number: m.state.Number, Messages: m.state.Messages, Others: others, Bytes: stats.Bytes,
			Next: stats.NextSeq, Turn: m.Notes().restoreTurn, Account: snapshot.RestoreCounts(m.restore.Count()),
		}, nil
	})
}

// count returns the progress of the restore with its account of messages. With end, the queue forgets the restore afterwards.
func (re restoreCall) count(ctx context.Context, end bool) (snapshot.Progress, error) {
	var begun bool
	var account queue.RestoreCounts
	var newest uint64
	p, err := re.change(ctx, func(m restoringMaster) error {
		begun, account = m.state.Begun, m.restore.Count()
		_, newest = m.restore.Locate()
		if end {
			m.Notes().restoreTurn++
			return m.restore.End()
		}
		return nil
	})
	if err == nil && p.Waiting == "" {
		p.Begun, p.Account, p.Newest = begun, snapshot.RestoreCounts(account), newest
	}
	return p, err
}

// tooFewCopies reports whether the restore has to wait for more synchronised copies, as a confirm would. It does not wait for copies that
// the queue cannot get. The tool then reports that queue, and the backup still has its messages.
func (m restoringMaster) tooFewCopies() bool {
	return m.state.TooFewCopies && !m.Record().LacksMembers()
}

// change runs f in the master's actor, and returns the progress after it. During a blocking synchronisation it does not run f, and
// says so in Waiting. A failure of the store reaches the copy with the next Flush of its process.
func (re restoreCall) change(ctx context.Context, f func(restoringMaster) error) (snapshot.Progress, error) {
	return re.atMaster(ctx, func(m restoringMaster) (snapshot.Progress, error) {
		s := m.state
		if m.Replica().Blocked() {
			return snapshot.Progress{Begun: s.Begun, Number: s.Number, Messages: s.Messages, Waiting: "the queue is being synchronised"}, nil
		}
		err := f(m)
		if err == nil {
			s, err = m.restore.State()
		}
		return snapshot.Progress{Begun: s.Begun, Number: s.Number, Messages: s.Messages}, err
	})
}

// settle is change, after which it waits up to restoreWait until all copies have the result on disk. With too few synchronised
// copies it changes nothing. Waiting then says what the tool must wait for before it repeats the step.
func (re restoreCall) settle(ctx context.Context, f func(restoringMaster) error) (snapshot.Progress, error) {
	var barrier queue.Barrier
	short := false
	p, err := re.change(ctx, func(m restoringMaster) error {
		short = m.tooFewCopies()
		if short {
			return nil
		}
		err := f(m)
		barrier = m.Process().Barrier()
		return err
	})
	if err == nil && short {
		p.Waiting = snapshot.WaitingForSync
	}
	if err != nil || p.Waiting != "" {
		return p, err
	}
	passed, err := poll(ctx, func() (bool, error) {
		return visit(ctx, re.Copies, re.queue, func(c Copy) (bool, error) { return c.Process().Passed(barrier) })
	})
	if !passed {
		p.Waiting = waitingForCopies
	}
	return p, err
}

// write takes a piece of a block of messages. Once the block is complete, it appends the messages that the queue does not have yet, for at
// most restoreWait. The progress says how far the queue has come, and Waiting says why it has not taken all.
func (re restoreCall) write(ctx context.Context, r snapshot.RestoreRequest) (p snapshot.Progress, err error) {
	data, err := re.Sessions.Assemble(snapshot.Transfer{Session: r.Session, Queue: r.Queue, First: r.First}, r.Offset, r.Size, r.Data)
	if err != nil || data == nil {
		return p, err
	}
	messages := make([]queue.RestoreMessage, 0, min(r.Positions.Count(), uint64(len(data))/16))
	err = snapshot.Decode(data, r.Positions, func(at uint64, m message.Message) {
		messages = append(messages, queue.RestoreMessage{
			Position: at, Delivered: r.Redelivered.Has(at), Returns: int(r.Counts.Of(at)), Due: r.RetryTimes.Of(at), Message: m,
			KeepExpiry: r.KeepExpiry,
		})
	})
	if err != nil {
		return p, err
	}
	// The messages of a queue in a backup are numbered from 1. First is the number of the block's first message, and After the number that
	// the queue must have reached before the block.
	if r.First <= r.After {
		return p, fmt.Errorf("a block begins with message %d, which is not after %d", r.First, r.After)
	}
	// end is the number after the block's last message. blocked, short and full note why the last attempt could not append: an alarm, too
	// few synchronised copies, or a length limit.
	end, blocked, short := r.First+uint64(len(messages)), false, false
	full, keepsRoom := false, false
	done, err := poll(ctx, func() (_ bool, err error) {
		held := re.Blocked()
		blocked = held
		p, err = re.change(ctx, func(m restoringMaster) error {
			next := max(m.state.Number+1, r.First)
			short = m.tooFewCopies()
			if held || short || !m.state.Begun || m.state.Number < r.After || next >= end {
				return nil
			}
			rest := messages[next-r.First:]
			// With NoEviction, no message from another source may be pushed out by the length limit. With ExceedLimit, the queue keeps the
			// restored messages although they exceed that limit.
			if r.NoEviction {
				rest = rest[:m.restore.RoomFor(rest)]
			}
			full, keepsRoom = len(rest) == 0, m.Process().RoomReserved() > 0
			if r.ExceedLimit && !full {
				m.restore.Exempt()
			}
			return m.take(next, rest)
		})
		if err != nil {
			return false, err
		}
		// The polling ends when the block is complete, or cannot continue: copies are lacking, the restore has not begun, or earlier
		// messages are missing.
		return short || !p.Begun || p.Number < r.After || p.Number+1 >= end, nil
	})
	switch {
	case err != nil:
	case short:
		p.Waiting = snapshot.WaitingForSync
	case done || p.Waiting != "":
	case full && keepsRoom:
		p.Waiting = waitingForReturns
	case full:
		p.Waiting = snapshot.WaitingForRoom
	case blocked:
		p.Waiting = waitingForAlarm
	default:
		p.Waiting = waitingForCopies
	}
	return p, err
}

// take appends messages in steps of about restoreStep bytes, while fewer than restoreSteps are in flight to the disks. The caller offers
// the rest again. The limit exists because a full ring would make each commit of the journals so long that other queues' confirms suffer.
func (m restoringMaster) take(first uint64, messages []queue.RestoreMessage) error {
	notes := m.Notes()
	notes.restoreBarriers = slices.DeleteFunc(notes.restoreBarriers, func(b queue.Barrier) bool {
		passed, err := m.Process().Passed(b)
		return passed || err != nil // an error means a barrier of an earlier term
	})
	for len(messages) > 0 && len(notes.restoreBarriers) < restoreSteps {
		n := 0
		for bytes := 0; n < len(messages) && bytes < restoreStep; n++ {
			bytes += len(messages[n].Message.Body) + len(messages[n].Message.Properties)
		}
		taken, err := m.restore.Append(first, messages[:n])
		if err != nil || taken == 0 {
			return err
		}
		notes.restoreBarriers = append(notes.restoreBarriers, m.Process().Barrier())
		first, messages = first+uint64(taken), messages[taken:]
	}
	return nil
}

// poll calls try until it succeeds or fails, for at most restoreWait.
func poll(ctx context.Context, try func() (bool, error)) (bool, error) {
	for began := time.Now(); ; {
		done, err := try()
		waited := time.Since(began)
		if done || err != nil || waited > restoreWait {
			return done, err
		}
		if !retry.Sleep(ctx, restorePoll+waited/8) {
			return false, ctx.Err()
		}
	}
}
