package mirror

import (
	"fmt"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"warren/dataplane/gm"
	"warren/dataplane/storage/backingqueue"
)

// incoming is a synchronisation as a mirror sees it, from SyncStart to SyncEnd. The mirror applies all of the master's operations from its
// baseline position on. It offers (lists) the older messages that it holds, and the master sends the difference in batches.
type incoming struct {
	master  gm.Member
	epoch   uint64
	id      uint64
	offered uint64 // positions below it have been offered
	ended   bool   // everything was offered, or the master cannot be reached
	batch   uint64 // the number of the last batch that was received
	to      uint64 // end position of the batch that is being read, or 0
	stored  uint64 // the number of the newest batch that is on disk
	intake  intake
	// removed are the positions below the baseline that the master has removed since SyncStart. A batch in flight must not bring those
	// messages back (mirroring.md, synchronisation).
	removed *roaring64.Bitmap
	// delivered are the positions below the baseline that the master has marked as delivered since SyncStart. A batch in flight may bring
	// those messages without the mark.
	delivered *roaring64.Bitmap
}

// catchUp is a mirror's progress in getting the master's messages below its baseline. It lasts across synchronisations.
type catchUp struct {
	incoming        *incoming
	isReturningCopy bool // the mirror came with content of an earlier membership, or was synchronised then
	refused         bool // the last synchronisation has ended because the disk had no room
	// refusedIn is the epoch of that synchronisation.
	refusedIn uint64
	// refusedBytes is the size of the last batch if Config.MayFill has refused it, and otherwise 0.
	refusedBytes int
	// from is the position below which the present master has compared and repaired this copy. The next offer begins there.
	from uint64
	// unsent are the positions that the disk had lost when the baseline came, and that the master has not sent since.
	unsent *roaring64.Bitmap
	// owed are the positions that this copy lacks and counts as lost, but that a master has since got back.
	owed []backingqueue.Range
}

// applySyncStart begins a synchronisation if SyncStart names this mirror. SyncStep then sends the offers.
func (r *Replica) applySyncStart(sender gm.Member, p *op) {
	if !named(p.members, r.self) {
		return
	}
	if r.refusedIn != r.stream.epoch { // a new master gets an offer in any case, since it may have lost messages that this copy holds
		r.refused = false
	}
	r.incoming = &incoming{
		master: sender, epoch: r.stream.epoch, id: p.number, offered: min(r.from, r.meta.baseline),
		intake: intake{r: r}, removed: roaring64.New(), delivered: roaring64.New(),
	}
}

// applySyncEnd handles a SyncEnd. A mirror that it names has all of the master's messages below the baseline, and stores that it is
// complete by clearing meta.unreconciled, which is set from joining a view until the first synchronisation. With flagDrained the master
// holds nothing there, so the mirror drops its messages there. With flagOver, the SyncEnd aborts the synchronisation with its number. The
// result says how urgently the operation must become durable.
func (r *Replica) applySyncEnd(p *op) (durabilityNeed, error) {
	if !named(p.members, r.self) {
		if p.flags&flagOver != 0 && r.incoming != nil && r.incoming.id == p.number {
			r.incoming = nil
		}
		return needNothing, nil
	}
	r.incoming = nil
	regained := r.clearOwed() // true if the account of lost messages has changed and must be saved
	if err := r.dropUnrepairedPositions(); err != nil {
		return needNothing, err
	}
	if !r.meta.unreconciled && !regained {
		return needNow, nil
	}
	if r.meta.unreconciled && p.flags&flagDrained != 0 && r.meta.baseline > 0 {
		if _, _, err := r.drop([]backingqueue.Range{{First: 0, Last: r.meta.baseline - 1}}); err != nil {
			return needNothing, err
		}
	}
	r.from, r.lacking = r.meta.baseline, lacking{}
	r.meta.unreconciled = false
	return needNow, r.saveMeta()
}

// offerStep tells the master the next part of what this copy holds below its baseline.
func (r *Replica) offerStep() (more bool) {
	in := r.incoming
	if in.ended {
		return false
	}
	// After a refusal for lack of room, the mirror refuses again without an offer until the disk has room.
	if r.refused && !r.hasRoomAgain() {
		r.refuseForRoom()
		return false
	}
	r.refused = false
	m := syncMessage{
		kind: syncOffer, epoch: in.epoch, id: in.id, isReturningCopy: r.isReturningCopy, from: in.offered, to: r.meta.baseline, held: roaring64.New(),
	}
	n := 0
	for seq, ok := r.q.Next(in.offered); ok && seq < r.meta.baseline; seq, ok = r.q.Next(seq + 1) {
		n++
		if r.limits.NoteReached("OfferMessages", n > r.limits.OfferMessages) {
			m.to = seq
			break
		}
		m.held.Add(seq)
	}
	in.offered = m.to
	in.ended = !r.env.SendSync(in.master, m.encode(), nil) || m.to == r.meta.baseline
	return !in.ended
}

// beginBatch checks that a batch is the next one of the present synchronisation, and drops the messages that the batch names as
// removed. wanted is false for any other batch, whose entries are skipped. The error is errNoRoom if the batch, which has so many
// bytes, brings messages for which the disk has no room to spare.
func (r *Replica) beginBatch(node string, incarnation uint64, m *syncMessage, bytes int) (wanted bool, err error) {
	in := r.incoming
	if in == nil || m.epoch != in.epoch || m.id != in.id || in.master.Node != node || in.master.Incarnation != incarnation || m.number != in.batch+1 {
		return false, nil
	}
	for _, g := range m.gone {
		if g.Last >= r.meta.baseline {
			return false, fmt.Errorf("%w: positions up to %d are dropped, the baseline is %d", ErrDefect, g.Last, r.meta.baseline)
		}
	}
	if _, _, err := r.drop(m.gone); err != nil {
		return false, err
	}
	if m.count > 0 {
		if err := in.intake.begin(bytes); err != nil {
			return false, err
		}
	}
	// in.to must not be 0, which would mean that no batch is being read.
	in.to, in.batch = max(m.to, 1), m.number
	return true, nil
}

// refuseForRoom ends the synchronisation for which the disk has no room, and tells the master.
func (r *Replica) refuseForRoom() {
	in := r.incoming
	r.incoming, r.refused, r.refusedIn = nil, true, in.epoch
	m := syncMessage{kind: syncNoRoom, epoch: in.epoch, id: in.id}
	r.env.SendSync(in.master, m.encode(), nil)
}

// storeBatchEntry stores an entry of a batch, unless it was removed since it was read.
func (r *Replica) storeBatchEntry(e *backingqueue.Entry) error {
	if e.Seq >= r.meta.baseline {
		return fmt.Errorf("%w: position %d is synchronised, the baseline is %d", ErrDefect, e.Seq, r.meta.baseline)
	}
	if r.incoming.removed.Contains(e.Seq) {
		return nil
	}
	e.Delivered = e.Delivered || r.incoming.delivered.Contains(e.Seq)
	stored, err := r.incoming.intake.put(e)
	if err != nil || stored || !e.Delivered {
		return err
	}
	// A Backfill has brought the message since this copy made its offer, and a Backfill carries no delivery mark.
	if _, err := r.q.SetDelivered([]backingqueue.Range{{First: e.Seq, Last: e.Seq}}); err != nil {
		return r.failed("mark as delivered", err)
	}
	return nil
}

// noteDamagedPositions is called at a new baseline. It remembers the positions that the disk has lost, which the master may send again.
func (r *Replica) noteDamagedPositions() {
	r.unsent = nil
	for _, g := range r.q.Lost() {
		if r.unsent == nil {
			r.unsent = roaring64.New()
		}
		r.unsent.AddRange(g.First, g.Last+1)
	}
}

// dropUnrepairedPositions is called once this copy has all that the master holds. A damaged message that the master has not sent again was
// removed meanwhile, or counts as lost there. So its position is removed here, since the store would go on reporting it as damage.
func (r *Replica) dropUnrepairedPositions() error {
	if r.unsent == nil {
		return nil
	}
	var rs []backingqueue.Range
	for it := r.unsent.Iterator(); it.HasNext(); {
		if seq := it.Next(); !r.q.Has(seq) {
			rs = extend(rs, seq)
		}
	}
	r.unsent = nil
	_, _, err := r.drop(rs)
	return err
}

// endBatch is called after the last entry of a batch. It acknowledges the batch.
func (r *Replica) endBatch(bytes int) {
	in := r.incoming
	if in == nil || in.to == 0 {
		return
	}
	r.from = max(r.from, in.to)
	in.to = 0
	in.intake.end(bytes)
	r.batchesStored()
	r.ackBatches()
}

// batchesStored notes which batches have become durable, and reports whether there are new ones.
func (r *Replica) batchesStored() (moved bool) {
	in := r.incoming
	if in == nil {
		return false
	}
	batches := in.intake.takeStored()
	in.stored += uint64(batches)
	return batches > 0
}

// ackBatches tells the master the last batch that this mirror has taken, and the last one that it has on disk.
func (r *Replica) ackBatches() {
	in := r.incoming
	m := syncMessage{kind: syncAck, epoch: in.epoch, id: in.id, number: in.batch, stored: in.stored}
	r.env.SendSync(in.master, m.encode(), nil)
}

// addBelowBaseline adds to a set of the synchronisation under way those of the positions that are below the baseline.
func (r *Replica) addBelowBaseline(set *roaring64.Bitmap, rs []backingqueue.Range) {
	for _, g := range rs {
		if g.First < r.meta.baseline {
			set.AddRange(g.First, min(g.Last+1, r.meta.baseline))
		}
	}
}

// named reports whether m is one of ms.
func named(ms []gm.Member, m gm.Member) bool {
	for _, x := range ms {
		if x == m {
			return true
		}
	}
	return false
}
