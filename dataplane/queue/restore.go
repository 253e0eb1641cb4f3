package queue

import (
	"slices"

	"warren/dataplane/base/info"
	"warren/dataplane/message"
	"warren/dataplane/queue/protocol"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/base/clock"
)

// This file fills a queue from a backup. A restore publishes under an origin of its own, which belongs to no node and so survives every
// crash. The origin's latest number is stored and replicated together with the messages, and therefore says exactly how far the restore has
// come (backup.md, Restore). A run is one execution of the restore tool, and keeps its number when it is resumed. A restore is open in a
// queue from Begin until End. Meanwhile the queue counts what becomes of the restored messages (restore_counts.go), and may hold their dead
// letters back until the target queues are restored too (restore_letters.go).

// RestoreOrigin is the origin under which a run of a restore publishes the messages of the backed-up queue source.
func RestoreOrigin(run, source uint64) backingqueue.OriginID {
	return backingqueue.OriginID{Connection: run, Channel: source}
}

// IsRestore reports whether an origin belongs to a restore. The origin of a dead letter has no node either, but its Incarnation holds a
// queue's ID.
func IsRestore(id backingqueue.OriginID) bool { return id.Node == "" && id.Incarnation == 0 }

// RestoreMessage is a message from a backup that is to be restored.
type RestoreMessage struct {
	Position  uint64 // position in the queue that was backed up
	Delivered bool
	Returns   int
	Due       clock.Even // time of its delayed retry, or 0
	Message   message.Message
	// KeepExpiry exempts the message from the queue's time to live.
	KeepExpiry bool
}

// RestoreState is the progress of a restore in one queue.
type RestoreState struct {
	Begun        bool
	Number       uint64 // number of the last message that was stored or skipped
	Messages     int    // in the queue, from whatever source
	TooFewCopies bool   // too few copies are in sync for a confirm
}

// Restore is one restore's handle on a queue. Its other methods may be called only after State has succeeded, and before the owner handles
// another event.
type Restore struct {
	p  *Process
	id backingqueue.OriginID
}

// Restore returns the handle of the restore with the given origin.
func (p *Process) Restore(id backingqueue.OriginID) Restore { return Restore{p, id} }

// State returns how far the restore has come in this queue. It fails with ErrIdle unless this is a master that serves.
func (re Restore) State() (RestoreState, error) {
	if !re.p.mayDeliver() || re.p.handingOver || re.p.originTable == nil {
		return RestoreState{}, ErrIdle
	}
	s := RestoreState{Messages: re.p.b.Stats().Messages, TooFewCopies: re.p.tooFewInSync}
	for _, line := range re.p.originTable.Origins() {
		if line.ID == re.id {
			s.Begun, s.Number = true, line.Number
		}
	}
	return s, nil
}

// Begin opens the restore's origin. With purge, the ready messages are dropped first, and unfinished restores lose
// their progress. With hold, the dead letters of the restore's messages wait for ReleaseLetters.
func (re Restore) Begin(purge, hold bool) error {
	if purge {
		re.p.purge()
		for _, line := range re.p.originTable.Origins() {
			if IsRestore(line.ID) {
				re.p.fail("close an origin", re.p.b.CloseOrigin(line.ID)) // fail ends the term if the error is not nil
			}
		}
	}
	re.p.noteUse()
	if hold { // the hold is stored first, so that no crash leaves the restore open without it
		re.p.fail("hold the dead letters of a restore", re.p.b.AttachOrigin(counterOrigin(re.id, protocol.HoldMark), 1))
	}
	// The restore's messages are numbered from 1.
	re.p.fail("begin a restore", re.p.b.AttachOrigin(re.id, 1))
	re.reload()
	return re.p.err
}

// Append stores messages of the backup under the numbers from first on, with their marks, counts and times of retry.
// State must have returned a lower number. Append returns how many messages it took, which is fewer than all while the
// ring or the disk is full. The others then wait for their turn (sharing.go). A length limit that refuses publishes does not
// refuse these.
func (re Restore) Append(first uint64, messages []RestoreMessage) (taken int, err error) {
	taken, err = re.store(first, messages)
	held := &re.p.heldRestore
	held.restore, held.first, held.messages = re, first+uint64(taken), messages[taken:]
	if err != nil || taken == len(messages) {
		held.messages = nil
	}
	return taken, err
}

// store stores messages until the ring or the disk is full.
func (re Restore) store(first uint64, messages []RestoreMessage) (taken int, err error) {
	re.p.noteUse()
	re.p.fail("continue a restore", re.p.b.AttachOrigin(re.id, first))
	var m RestoreMessage // a copy, since messages that are not stored are offered again
	var delivered []backingqueue.Range
	for ; taken < len(messages) && re.p.active(); taken++ {
		m = messages[taken]
		number := first + uint64(taken)
		if err := re.p.kind.stampRestored(re.id, &m); err != nil {
			return taken, err
		}
		result, seq, err := re.p.b.Publish(re.id, backingqueue.Entry{Number: number, Message: m.Message})
		re.p.fail("store a restored message", err)
		if result == PublishRefused {
			return taken, backingqueue.ErrTooLarge
		} else if result != PublishStored {
			break
		}
		re.p.stats.counters[info.Published]++
		if m.Delivered {
			delivered = addRange(delivered, seq)
		}
		// A count above DeathMark says that the message was waiting to be dead-lettered. It stays a dead letter only if this queue
		// dead-letters at least once (KeepLetters). Otherwise it is an ordinary message again.
		if dead := m.Returns > DeathMark; m.Returns > 0 && (!dead || re.p.set.KeepLetters) {
			re.p.b.SetReturns(seq, m.Returns)
		}
		if m.Due > re.p.now && m.Returns <= DeathMark && re.p.set.Retry.Max > 0 { // if Retry.Max is lower now, releaseRetries shortens the wait
			re.p.scheduleRetryAt(seq, m.Due)
		}
		re.p.kind.stored(seq, &m.Message)
		if len(re.p.missing) > 0 { // nodes have reported outcomes for messages that this master lacked
			re.p.arrived(&originState{id: re.id}, number, seq, true)
		}
	}
	if len(delivered) > 0 && re.p.active() {
		re.p.attempts.markInDoubt(delivered) // a backup does not say which delivery marks stand for an attempt
	}
	if re.p.active() {
		re.p.kind.load() // a table removes superseded rows now, while the restore is open and can count them
	}
	return taken, re.p.err
}

// RoomFor returns how many of the messages a restore can append before a limit would drop a message from another
// source. The restore's own messages may be dropped, since the backup still has them.
func (re Restore) RoomFor(messages []RestoreMessage) int {
	stats, bytes := re.p.b.Stats(), int64(0)
	for i := range messages {
		bytes += int64(len(messages[i].Message.Body))
		retained := stats.Bytes + bytes + int64(stats.Messages+i+1)*RetainedOverhead
		most := re.p.set.Retention.MaxBytes
		dropsHead := re.p.set.Overflow == DropHead && re.p.lacksRoom(i+1, bytes)
		beyondRetention := most.Set && retained > most.Value
		if dropsHead || beyondRetention {
			if re.p.RoomReserved() > 0 || re.holdsOthers() {
				return i
			}
			break
		}
	}
	return len(messages)
}

// holdsOthers reports whether messages that this restore has not brought are ready or wait for a retry.
func (re Restore) holdsOthers() bool {
	r, _ := re.p.restores.byID(re.id)
	runs, own := re.p.restores.within(r, allPositions) // the positions and the number of the restore's messages
	for seq := range re.p.unacked {
		if inRuns(runs, seq) {
			own--
		}
	}
	for seq := range re.p.letters.all() {
		if inRuns(runs, seq) {
			own--
		}
	}
	return int64(re.p.length()) > int64(own)
}

// End closes the restore's origin, and the origins that store its counts and its hold (see counterOrigin).
func (re Restore) End() error {
	for _, mark := range protocol.RestoreMarks {
		re.p.fail("end a restore", re.p.b.CloseOrigin(counterOrigin(re.id, mark)))
	}
	re.p.fail("end a restore", re.p.b.CloseOrigin(re.id))
	re.p.noteUse()
	re.reload()
	return re.p.err
}

// RestoreCounts is what has become of the messages that a restore has given the queue.
type RestoreCounts struct {
	Held, Consumed, Dropped uint64
	// PassedOn, Unrouted and Waiting are parts of Dropped: dead letters that have reached a queue, that have reached none, and that are
	// still here.
	PassedOn, Unrouted, Waiting uint64
	// Purged counts purged messages. Like messages that a crash has lost, they count as unaccounted for.
	Purged uint64
	// Delivering is set if consumers hold unacknowledged messages of the queue.
	Delivering bool
	// Holding is set while the dead letters of the restored messages wait for ReleaseLetters.
	Holding bool
}

// Count counts the messages of a restore. Those that wait for their dead
// letters count as having left.
func (re Restore) Count() RestoreCounts {
	r, ok := re.p.restores.byID(re.id)
	if !ok {
		return RestoreCounts{}
	}
	runs, held := re.p.restores.within(r, allPositions)
	a := RestoreCounts{
		Held: held, Consumed: r.consumed, Dropped: r.dropped, PassedOn: r.passedOn, Unrouted: r.unrouted,
		Purged: r.purged, Delivering: len(re.p.unacked) > 0, Holding: r.holds,
	}
	for seq, letter := range re.p.letters.all() {
		switch {
		case !inRuns(runs, seq):
		case letter.reason == ReasonRejected && letter.rejectedByConsumer():
			a.Held, a.Consumed = a.Held-1, a.Consumed+1
		default:
			a.Held, a.Dropped, a.Waiting = a.Held-1, a.Dropped+1, a.Waiting+1
		}
	}
	return a
}

// Locate returns how many messages in the queue did not come from this restore, and the position of the newest one that did, or 0.
func (re Restore) Locate() (others, newest uint64) {
	others = uint64(re.p.b.Stats().Messages)
	r, ok := re.p.restores.byID(re.id)
	if !ok {
		return others, 0
	}
	runs, held := re.p.restores.within(r, allPositions)
	if held > 0 {
		newest = runs[len(runs)-1].Last
	}
	return others - min(others, held), newest
}

// Rewind removes the messages of a restore that are ready or wait for a retry, and begins it anew. Other messages stay. The restore tool
// does this if Count shows that restored messages are unaccounted for.
func (re Restore) Rewind(hold bool) error {
	r, ok := re.p.restores.byID(re.id)
	if !ok {
		return re.p.err
	}
	re.p.letters.purgeHeld(func(of *openRestore) bool { return of.id == re.id })
	runs, _ := re.p.restores.within(r, allPositions)
	var ready []backingqueue.Range
	for _, run := range runs {
		for seq := run.First; seq <= run.Last; seq++ {
			if !re.p.taken(seq) || re.p.retries.has(seq) { // taken: not ready
				ready = addRange(ready, seq)
			}
		}
	}
	if re.p.set.Groups.Key != nil { // the present order would read each message to find its group
		re.p.ready.chooseOrder()
	}
	re.p.removeAs(ready, ReasonPurged, 0) // the restore brings the messages again
	re.p.kind.purged()
	if err := re.End(); err != nil {
		return err
	}
	return re.Begin(false, hold)
}

// ReleaseLetters lets the held dead letters of all open restores leave, except those of the runs in exceptRuns. So it
// also ends the hold of a restore that was given up.
func (re Restore) ReleaseLetters(exceptRuns []uint64) error {
	for _, r := range re.p.restores.open {
		if r.holds && !slices.Contains(exceptRuns, r.id.Connection) {
			re.p.fail("release the dead letters of a restore", re.p.b.CloseOrigin(counterOrigin(r.id, protocol.HoldMark)))
		}
	}
	re.reload()
	return re.p.err
}

// reload reads the open restores again after their origins have changed, and has the held dead letters reconsidered. Restored messages that
// wait for room in the ring are forgotten, since their numbers may no longer be valid.
func (re Restore) reload() {
	re.p.heldRestore.messages = nil
	re.p.restores.load()
	re.p.letters.reviewHeld()
}
