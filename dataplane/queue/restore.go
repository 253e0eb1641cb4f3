package queue

import (
	"container/heap"

	"warren/dataplane/backingqueue"
	"warren/dataplane/info"
	"warren/dataplane/message"
)

// A restore of a backup publishes under an origin of its own, which belongs to no node and so outlives every crash. The origin's number
// is stored and replicated together with the messages. It therefore says exactly how far the restore has come (backup.md, Restore).

// RestoreOrigin is the origin under which a run of a restore publishes the messages of the backed-up queue source.
func RestoreOrigin(run, source uint64) backingqueue.OriginID {
	return backingqueue.OriginID{Connection: run, Channel: source}
}

// IsRestore tells the origin of a restore from that of a dead letter, which names a queue as its incarnation.
func IsRestore(id backingqueue.OriginID) bool { return id.Node == "" && id.Incarnation == 0 }

// Restoring is a message of a backup.
type Restoring struct {
	Position  uint64 // in the queue that was backed up
	Delivered bool
	Returns   int
	Message   message.Message
}

// RestoreState is how a restore stands in a queue.
type RestoreState struct {
	Begun    bool
	Number   uint64 // of the last message that was taken or skipped
	Messages int    // in the queue, from whatever source
	Short    bool   // too few copies are in sync for a confirm
}

// restoreLease is for how many milliseconds after a restore's last step the queue counts as used. Otherwise x-expires
// would delete it while other queues are filled.
const restoreLease = 24 * 60 * 60 * 1000

// RestoreState returns how the restore with this origin stands. Error: ErrIdle.
func (p *Process) RestoreState(id backingqueue.OriginID) (RestoreState, error) {
	if !p.delivers() || p.table == nil {
		return RestoreState{}, ErrIdle
	}
	s := RestoreState{Messages: p.b.Stats().Messages, Short: p.short}
	for _, line := range p.table.Origins() {
		if line.ID == id {
			s.Begun, s.Number = true, line.Number
		}
	}
	return s, nil
}

// BeginRestore opens the origin, after RestoreState has succeeded. With purge the ready messages are dropped first, and unfinished
// restores lose their progress. With hold the dead letters of its messages wait for ReleaseLetters.
func (p *Process) BeginRestore(id backingqueue.OriginID, purge, hold bool) error {
	if purge {
		p.purge()
		for _, line := range p.table.Origins() {
			if IsRestore(line.ID) {
				p.fail("close an origin", p.b.CloseOrigin(line.ID))
			}
		}
	}
	p.lastUse, p.expiredUnused = p.now+restoreLease, false
	if hold { // first, so that no crash leaves the restore open without it
		p.fail("hold the dead letters of a restore", p.b.AttachOrigin(counterOf(id, holdMark), 1))
	}
	p.fail("begin a restore", p.b.AttachOrigin(id, 1))
	p.findRestores()
	return p.err
}

// Restore appends messages with the numbers from first on, after RestoreState has succeeded with a lower number. It returns how many it
// took: fewer while the ring or the disk is full. A limit that refuses publishes does not refuse these.
func (p *Process) Restore(id backingqueue.OriginID, first uint64, messages []Restoring) (taken int, err error) {
	p.lastUse, p.expiredUnused = p.now+restoreLease, false
	p.fail("continue a restore", p.b.AttachOrigin(id, first))
	p.readAllRows()
	var delivered []backingqueue.Range
	for ; taken < len(messages) && p.active(); taken++ {
		m, number := messages[taken], first+uint64(taken)
		if m.Message, err = p.restoredChange(id, m.Message); err != nil {
			return taken, err
		}
		if p.opt.Log != nil && m.Message.Expiry != 0 {
			p.keepPosition(m.Position)
			p.stampTime(&m.Message, min(m.Message.Expiry, p.now))
		} else if !p.holding() || m.Message.Expiry == 0 { // a delayed message stays due when it was
			p.stamp(&m.Message)
		}
		result, seq, err := p.b.Publish(id, backingqueue.Entry{Number: number, Message: m.Message})
		if p.fail("store a restored message", err); result == TakenRefused {
			return taken, backingqueue.ErrTooLarge
		} else if result != TakenNew {
			break
		}
		p.tally[info.Published]++
		if m.Delivered {
			delivered = addRange(delivered, seq)
		}
		// A dead letter that waited goes on as one only where letters are kept, too. Elsewhere it is a message again.
		if dead := m.Returns > DeathMark; m.Returns > 0 && (!dead || p.set.KeepLetters) {
			p.b.SetReturns(seq, m.Returns)
			p.expiring = p.expiring || dead
		}
		if p.holding() && p.ready.scanned {
			heap.Push(&p.later, later{m.Message.Expiry, seq})
			p.ready.cursor = seq + 1
		}
		p.published(seq, m.Message.Priority)
		if len(p.missing) > 0 {
			p.arrived(&originState{id: id}, number, seq, true)
		}
	}
	if len(delivered) > 0 && p.active() {
		p.markInDoubt(delivered) // a backup does not say which marks stand for a delivery
	}
	p.readAllRows() // now, while the restore is open and a table can tell its changes from others
	return taken, p.err
}

// RoomFor returns how many of the messages a restore can append before a limit drops a message of another source. The
// backup has only the restore's own.
func (p *Process) RoomFor(id backingqueue.OriginID, messages []Restoring) int {
	stats, bytes := p.b.Stats(), int64(0)
	for i := range messages {
		bytes += int64(len(messages[i].Message.Body))
		retained := stats.Bytes + bytes + int64(stats.Messages+i+1)*RetainedOverhead
		most := p.set.Retention.MaxBytes
		if p.set.Overflow == DropHead && p.exceeded(i+1, bytes) || most.Set && retained > most.Value {
			if p.holdsOthers(id) {
				return i
			}
			break
		}
	}
	return len(messages)
}

// holdsOthers reports whether messages are ready that are not of a restore.
func (p *Process) holdsOthers(id backingqueue.OriginID) bool {
	r, _ := p.openRestore(id)
	runs, own := p.restoredIn(r, allPositions)
	for seq := range p.unacked {
		if inRuns(runs, seq) {
			own--
		}
	}
	for seq := range p.deadLetters {
		if inRuns(runs, seq) {
			own--
		}
	}
	return int64(p.readyCount()) > int64(own)
}

// EndRestore forgets the origin and its counts, after RestoreState has succeeded.
func (p *Process) EndRestore(id backingqueue.OriginID) error {
	for _, mark := range []uint64{holdMark, purgedMark, passedOnMark, unroutedMark, consumedMark, droppedMark, 0} {
		p.fail("end a restore", p.b.CloseOrigin(counterOf(id, mark)))
	}
	p.used()
	p.findRestores()
	return p.err
}

// Barrier is a point in a master's term.
type Barrier struct {
	epoch uint64
	op    Op
}

// Barrier marks all that was done so far.
func (p *Process) Barrier() Barrier {
	p.remove(emptyRemoval(), ReasonDropped)
	return Barrier{p.epoch, p.lastOp}
}

// Passed reports whether all copies have on disk what was done before b. Error: ErrIdle, if the term has ended.
func (p *Process) Passed(b Barrier) (bool, error) {
	if !p.active() || p.epoch != b.epoch {
		return false, ErrIdle
	}
	return p.stable >= b.op, nil
}
