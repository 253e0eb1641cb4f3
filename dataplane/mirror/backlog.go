package mirror

import (
	"errors"

	"warren/dataplane/storage/backingqueue"
)

// When a queue is made durable, or begins to store all messages, the messages that it already holds are not on disk. Each copy writes its
// own in steps, between which the queue goes on. The copies need not agree on their progress: a copy that restarts meanwhile has lost
// transient messages, which the next synchronisation fills in as usual.

// backlogStep is how many bytes one step reads at most, beyond its last message. Each message counts with backlogOverhead more.
const (
	backlogStep     = 1 << 20
	backlogOverhead = 256
)

// unwrittenBacklog is the progress of writing the backlog.
type unwrittenBacklog struct {
	pending bool
	from    uint64           // the next step begins at this position
	lsn     backingqueue.LSN // the last step is on disk once the store is durable up to here
}

// BacklogWait says when the owner must call WriteBacklog again.
type BacklogWait uint8

const (
	// BacklogNoWait means that no call is due before the next Assign or DurableAdvanced.
	BacklogNoWait BacklogWait = iota
	// BacklogContinues means that the next step can follow at once.
	BacklogContinues
	// BacklogLacksRoom means that the disk has no room to spare, so the owner tries again after a pause.
	BacklogLacksRoom
)

// WritesBacklog reports whether this copy may hold messages that belong on disk and are not there yet. position grows with the progress.
func (r *Replica) WritesBacklog() (position uint64, pending bool) {
	return r.backlog.from, r.backlog.pending
}

// reviewBacklog begins to write the backlog if the copy is to keep more of its messages than before.
func (r *Replica) reviewBacklog(wasDurable, storedAll bool) {
	if r.cfg.Durable && (!wasDurable || r.assignment.StoreAll && !storedAll) {
		_, r.backlog.pending = r.q.NextTransient(0)
		r.backlog.from = 0
	}
}

// WriteBacklog takes the next step of writing the backlog, if one is due. A step follows only when the one before it is on disk, which
// bounds the memory, and stops short of the disk alarm. The owner calls Flush afterwards.
func (r *Replica) WriteBacklog() (BacklogWait, error) {
	b := &r.backlog
	if !b.pending || r.role == Expelled || r.role == Idle || b.lsn > r.q.Durable() {
		return BacklogNoWait, nil
	}
	if _, b.pending = r.q.NextTransient(b.from); !b.pending {
		return BacklogNoWait, nil
	}
	if err := r.storeArrivals(); err != nil { // the disk must never have a message without its time of arrival
		return BacklogNoWait, err
	}
	err := r.writeBacklogStep()
	r.persist.want(b.lsn, needNow)
	switch {
	case errors.Is(err, errNoRoom), errors.Is(err, backingqueue.ErrFull), errors.Is(err, backingqueue.ErrTooLarge):
		return BacklogLacksRoom, nil
	case err != nil:
		return BacklogNoWait, r.failed("write the backlog", err)
	case b.lsn > r.q.Durable():
		return BacklogNoWait, nil
	}
	return BacklogContinues, nil
}

func (r *Replica) writeBacklogStep() error {
	b := &r.backlog
	for left := int64(backlogStep); left > 0; {
		seq, found := r.q.NextTransient(b.from)
		if !found {
			return nil
		}
		size := r.q.BodySize(seq)
		if (left == backlogStep || size > left) && !r.mayFill(int(max(size, backlogStep))) {
			return errNoRoom
		}
		e, held, err := r.q.Get(seq)
		if err != nil && !errors.Is(err, backingqueue.ErrDamaged) { // the store reports damage by itself
			return err
		}
		if held && (e.Message.Persistent || r.assignment.StoreAll) {
			lsn, err := r.q.Persist(e)
			if err != nil {
				return err
			}
			b.lsn = lsn
		}
		b.from, left = seq+1, left-e.Size()-backlogOverhead
	}
	return nil
}
