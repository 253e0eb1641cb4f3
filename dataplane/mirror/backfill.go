package mirror

import (
	"errors"
	"math"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"warren/dataplane/gm"
	"warren/dataplane/storage/backingqueue"
)

// A confirm means that the message is on two disks, whenever a second copy is possible (mirroring.md, Confirms). A mirror receives through
// the ring only the messages from its baseline on, the position at which it joined. A publish that awaits its confirm, and that no present
// mirror has, is called single. For example, a master whose only mirror has died stores a publish, and a new mirror joins a moment later
// with a baseline above it. The confirm waits until the master has broadcast the message again, in a Backfill operation.

// secondCopies is a master's state for its single publishes.
type secondCopies struct {
	// from is the lowest position from which some mirror in the view has all of the master's messages. It is math.MaxUint64 if there is no
	// mirror.
	from uint64
	// open says that a pending publish may be single.
	open bool
	// alone says that no mirror is to be expected, so single publishes are confirmed.
	alone bool
	// lowest is the lowest position that was sent in a Backfill, 0 if none was.
	lowest uint64
}

// reviewSecondCopies finds the single publishes. It is called in each new view, once all mirrors have their baselines.
func (r *Replica) reviewSecondCopies() {
	s := &r.term.second
	// Without TwoDisks a confirm needs no mirror, so from stays 0 and no publish is single.
	s.from = 0
	if r.assignment.TwoDisks {
		s.from = math.MaxUint64
	}
	for _, m := range r.assignment.View.Members {
		if m != r.self {
			s.from = min(s.from, r.joiners[m].baseline) // 0 for a synchronised mirror, which is not in joiners and has everything
		}
	}
	for i := range r.term.pending {
		r.term.pending[i].single = s.isSingle(&r.term.pending[i])
	}
}

// isSingle reports whether a publish may be on no mirror's disk, and sets open if so. That applies to a persistent publish (a removal has
// no origin) whose message lies below from; w.end is the position after the message. For a repeated publish w.end is 0, and its position is
// looked up only when its message is sent.
func (s *secondCopies) isSingle(w *waiting) bool {
	single := s.from > 0 && w.persist && w.origin != nil && w.end <= s.from
	s.open = s.open || single
	return single
}

// AwaitsMirror reports whether this master holds a confirm back because it is alone in its view.
func (r *Replica) AwaitsMirror() bool {
	s := &r.term.second
	if r.role != Master || !s.open || s.alone || s.from != math.MaxUint64 {
		return false
	}
	for i := range r.term.pending {
		if r.term.pending[i].single {
			return true
		}
	}
	return false
}

// ConfirmAlone sets whether a master that is alone in its view confirms publishes, or waits for a mirror. At the beginning of each term it
// waits.
func (r *Replica) ConfirmAlone(alone bool) { r.term.second.alone = alone }

// delaysConfirm reports whether the confirm of a publish has to wait for a second copy.
func (s *secondCopies) delaysConfirm(w *waiting) bool {
	return w.single && !(s.alone && s.from == math.MaxUint64)
}

// backfill broadcasts the messages of the single publishes, as far as the ring has room. Their confirms then wait for that broadcast.
func (r *Replica) backfill() error {
	s := &r.term.second
	if !s.open || s.from == math.MaxUint64 || r.ring == nil {
		return nil
	}
	for i := range r.term.pending {
		w := &r.term.pending[i]
		if !w.single {
			continue
		}
		if r.ring.Full() {
			return nil
		}
		if err := r.sendBackfill(w); errors.Is(err, gm.ErrWindowFull) {
			return nil
		} else if err != nil {
			return err
		}
		w.single = false
	}
	s.open = false
	return nil
}

// sendBackfill broadcasts the message of a single publish, unless it has left the queue or a mirror has it. It fails with gm.ErrWindowFull
// if the ring has no room.
func (r *Replica) sendBackfill(w *waiting) error {
	s := &r.term.second
	seq, held := w.end-1, true
	if w.end == 0 {
		seq, held = r.findRecent(w.origin.Ref, w.n)
	}
	if !held || seq >= s.from {
		return nil
	}
	e, held, err := r.read(seq)
	if err != nil || !held {
		return err
	}
	number, err := r.broadcastBulk(entryParts(opBackfill, &e))
	if err != nil {
		return err
	}
	// The confirm now waits until this broadcast is stable.
	w.number, w.unsent = number, false
	r.trackDurability(*w)
	if s.lowest == 0 || seq < s.lowest {
		s.lowest = seq
	}
	return nil
}

// recentPositions is how far from the tail findRecent looks first.
const recentPositions = 1 << 12

// findRecent returns the position of a publish that was not confirmed yet. Such a message lies near the tail, so the search widens
// from there, and does not cost a walk through a large backlog for each repeat.
func (r *Replica) findRecent(ref, number uint64) (seq uint64, held bool) {
	head := r.q.Stats().FirstSeq
	for back := uint64(recentPositions); ; back *= 8 {
		from := r.next - min(back, r.next)
		if seq, held = r.q.Find(from, ref, number); held || from <= head {
			return seq, held
		}
	}
}

// applyBackfill stores a message below this mirror's baseline. If the disk has no room, the message is skipped. A mirror that failed
// instead would join again at once, and so hold the confirm back for as long as its disk stays full.
func (r *Replica) applyBackfill(p *op) error {
	if p.seq >= r.next {
		return r.defect("a backfill names a position that was not given out")
	}
	_, err := (&intake{r: r}).put(&backingqueue.Entry{Seq: p.seq, Ref: p.ref, Number: p.number, Message: p.msg})
	if errors.Is(err, errNoRoom) {
		return nil
	}
	return err
}

// onlyBackfilled reports whether a mirror holds no messages below its baseline, or only messages that this master has sent in a Backfill. A
// mirror that offers old messages is normally taken for a returning copy, and is filled under any policy. Backfilled messages must not have
// that effect.
func (r *Replica) onlyBackfilled(offered *roaring64.Bitmap) bool {
	lowest := r.term.second.lowest
	return offered.IsEmpty() || (lowest > 0 && offered.Minimum() >= lowest)
}
