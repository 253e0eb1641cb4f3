package backup

import (
	"context"
	"slices"

	"warren/ctl/admin"
	"warren/ctl/backup/archive"
	"warren/dataplane/snapshot"
	"warren/metadata/state"
)

const (
	// queuesAtOnce is how many queues are asked, or given a single block, at a time. They share their nodes' syncs.
	queuesAtOnce = 16
	// longQueuesAtOnce is how many longer queues are filled at a time. Each keeps messages on their way to the disks, and
	// other queues' confirms wait behind that.
	longQueuesAtOnce = 2
)

// fill gives the queues their messages, round after round.
func (r *restoration) fill(ctx context.Context) error {
	for {
		if err := r.fillRound(ctx); err != nil || len(r.unfilled()) == 0 {
			return err
		}
		if err := r.rest(ctx); err != nil {
			return err
		}
	}
}

// fillRound claims the queues first, since a running shovel or a consumer's rejection moves messages from one to another.
// For the same reason it fills those last that pass messages on, and only when no queue is left to be purged.
func (r *restoration) fillRound(ctx context.Context) error {
	unclaimed := filter(r.unfilled(), func(q *destination) bool { return !q.claimed })
	unclaimed, err := r.round(ctx, queuesAtOnce, unclaimed, patience, r.claim)
	if err != nil {
		return err
	}
	for _, group := range []struct {
		moves, long bool
		atOnce      int
	}{{false, false, queuesAtOnce}, {false, true, longQueuesAtOnce}, {true, false, queuesAtOnce}, {true, true, longQueuesAtOnce}} {
		if group.moves && slices.ContainsFunc(unclaimed, r.purges) {
			break
		}
		queues := filter(r.unfilled(), func(q *destination) bool {
			blocks := q.source.Blocks
			long := len(blocks) > 1 || blocks[0].Size > snapshot.BlockBytes
			return q.claimed && q.source.Moves == group.moves && long == group.long
		})
		if _, err := r.round(ctx, group.atOnce, queues, patience, r.fillQueue); err != nil {
			return err
		}
	}
	return nil
}

// claim begins the restore in a queue, or finds out how far it has come there. What has arrived in a queue since the
// plan found it empty, such as events, stays in front, unless another restore has brought it.
func (r *restoration) claim(ctx context.Context, q *destination) error {
	step := snapshot.StepAppend
	switch {
	case q.rewinds > 0:
		step = snapshot.StepRewind
	case r.purges(q):
		step = snapshot.StepReplace
	case q.unknown && r.IfNotEmpty != Append:
		step = snapshot.StepBegin
	}
	alone := step == snapshot.StepAppend && r.IfNotEmpty != Append
	p, err := r.ask(ctx, q, snapshot.RestoreRequest{Step: step, Alone: alone, Turn: q.turn, Hold: r.moves(q)})
	switch {
	case err != nil:
		return err
	case p.Waiting != "":
		return waitingError(p.Waiting)
	case p.Begun:
		q.claimed, q.number, q.account = true, p.Number, snapshot.Account{}
		if step == snapshot.StepReplace && p.Number == 0 && p.Messages > 0 {
			r.note("%s keeps %d unacknowledged messages beside those of the backup", q.Name, p.Messages)
		}
	case step == snapshot.StepRewind:
		return errForgotten
	case r.IfNotEmpty == Skip:
		q.skipped = true
		r.note("%s has got other messages meanwhile: skip", q.Name)
	case alone:
		return errOvertaken
	case r.IfNotEmpty == Replace:
		return errUnpurged
	default:
		return admin.Errorf(admin.CodeRefused, "it has %d messages; say what to do with --if-not-empty", p.Messages)
	}
	return nil
}

// fillQueue returns when all copies have the queue's messages on disk. After a failover the new master may lack the last
// of them.
func (r *restoration) fillQueue(ctx context.Context, q *destination) error {
	for !q.filled {
		last, err := r.writeBlocks(ctx, q)
		if err != nil {
			return err
		}
		if _, err := r.step(ctx, q, snapshot.RestoreRequest{Step: snapshot.StepSettle}); err != nil {
			return err
		}
		q.filled = q.number >= last
	}
	return nil
}

// writeBlocks sends what the queue lacks, and returns the number that the queue is to reach. Blocks that an earlier call
// has restored are read as well, so that the last call names all damage.
func (r *restoration) writeBlocks(ctx context.Context, q *destination) (last uint64, _ error) {
	var buffer []byte
	next := uint64(1)
	for i, b := range q.source.Blocks {
		first, count := next, b.Positions.Count()
		next += count
		wanted := q.number < next-1 && q.number >= last
		if q.damaged[i] == nil && (wanted || i >= q.checked) {
			data, err := r.dir.Read(b, buffer)
			if err != nil {
				q.damaged[i] = err
			} else if buffer = data; wanted {
				if err := r.write(ctx, q, b, data, last, first); err != nil {
					return 0, err
				}
			}
		}
		if q.damaged[i] == nil {
			last = next - 1
		}
		if i >= q.checked {
			q.checked = i + 1
			r.meter.advance(count)
		}
		if q.number < last { // the queue has fallen back: settling finds out how far
			return q.source.Messages(), nil
		}
	}
	return last, nil
}

func (r *restoration) write(ctx context.Context, q *destination, b archive.Block, data []byte, after, first uint64) error {
	if q.redelivered {
		b.Redelivered = b.Positions
	}
	_, err := r.step(ctx, q, snapshot.RestoreRequest{
		Step: snapshot.StepWrite, After: after, First: first, Positions: b.Positions, Redelivered: b.Redelivered, Counts: b.Counts,
		Data: data, Spare: !r.rehearsal && !r.AllowOverflow && !state.IsHistoryQueue(q.Name.Name),
	})
	if err != nil {
		return err
	}
	return r.meter.throttle(ctx, b.Size)
}
