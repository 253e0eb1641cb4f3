package mirror

import (
	"errors"

	"warren/dataplane/message"
	"warren/dataplane/storage/backingqueue"
)

// errNoRoom means that this copy's disk has no room to spare for old messages. The copy goes on with the queue's other operations, whose
// removals free space, and the transfer is tried again after a while.
var errNoRoom = errors.New("no room for old messages")

// intake stores batches of messages at old positions: those of a synchronisation on a mirror, and those of a retrieval on a master. It
// stops short of the disk alarm, and tracks which batches are on disk.
type intake struct {
	r *Replica
	// unstored are the batches that are not known to be on disk, oldest first, and unstoredBytes is their size.
	unstored      []unstoredBatch
	unstoredBytes int
	// batchesSinceSync and bytesSinceSync count what has come since the last request for an immediate sync.
	batchesSinceSync, bytesSinceSync int
}

// unstoredBatch is a batch of so many bytes, which is on disk once the store is durable up to lsn.
type unstoredBatch struct {
	bytes int
	lsn   backingqueue.LSN
}

// begin asks for room before a batch of so many bytes. It fails with errNoRoom unless Config.MayFill allows the batch.
func (in *intake) begin(bytes int) error {
	in.r.refusedBytes = 0
	if !in.r.mayFill(bytes) {
		in.r.refusedBytes = bytes
		return errNoRoom
	}
	return nil
}

// put stores one message of the batch. stored is false if the copy holds the position already. It fails with errNoRoom if the disk is full.
func (in *intake) put(e *backingqueue.Entry) (stored bool, err error) {
	r := in.r
	e.Message.Persistent = e.Message.Persistent || r.assignment.StoreAll // the sender may not have written its backlog yet
	switch _, err := r.q.Insert(*e); {
	case errors.Is(err, backingqueue.ErrExists):
		return false, nil
	case errors.Is(err, backingqueue.ErrFull):
		return false, errNoRoom
	case err != nil:
		return false, r.failed("store an old message", err)
	}
	if r.unsent != nil {
		r.unsent.Remove(e.Seq)
	}
	r.lacking.remove(backingqueue.Range{First: e.Seq, Last: e.Seq})
	return true, nil
}

// end follows the last message of a batch of so many bytes. It asks the disk for a sync, at once if enough has gathered.
func (in *intake) end(bytes int) {
	q, l := in.r.q, in.r.limits
	in.unstored, in.unstoredBytes = append(in.unstored, unstoredBatch{bytes, q.Last()}), in.unstoredBytes+bytes
	in.batchesSinceSync, in.bytesSinceSync = in.batchesSinceSync+1, in.bytesSinceSync+bytes
	if l.NoteReached("StoreBytes", in.bytesSinceSync >= l.StoreBytes) || l.NoteReached("StoreBatches", in.batchesSinceSync >= l.StoreBatches) {
		in.batchesSinceSync, in.bytesSinceSync = 0, 0
		q.Sync()
	} else {
		q.SyncSoon() // other queues' transfers may wait until these bytes are stored, while this one waits for them
	}
}

// takeStored returns how many batches have reached the disk since the last call.
func (in *intake) takeStored() (batches int) {
	for len(in.unstored) > 0 && in.unstored[0].lsn <= in.r.q.Durable() {
		in.unstoredBytes -= in.unstored[0].bytes
		in.unstored, batches = in.unstored[1:], batches+1
	}
	return batches
}

// probeBody stands for a batch when the disk is asked for room. It is never written.
var probeBody [128 << 10]byte

// hasRoomAgain reports whether the disk would take a batch like the last one that it has refused, so that a copy that stays full is sent
// nothing.
func (r *Replica) hasRoomAgain() bool {
	probe := backingqueue.Entry{Message: message.Message{Persistent: true, Body: probeBody[:min(len(probeBody), r.limits.BatchBytes)]}}
	return r.mayFill(max(r.refusedBytes, len(probe.Message.Body))) && !errors.Is(r.q.Admit(probe), backingqueue.ErrFull)
}

// mayFill reports whether so many bytes of old messages may be added to this copy's disk.
func (r *Replica) mayFill(bytes int) bool { return r.cfg.MayFill == nil || r.cfg.MayFill(bytes) }
