package store

import (
	"fmt"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/record"
)

// checkOldest finds out whether the journal has lost its oldest files together with their digests. It compares the first file that was
// found, intact or damaged, with r.oldest, the oldest file that must exist (0 if unknown). After such a loss it is not known which records
// are missing (r.unknown).
func (r *recovery) checkOldest() {
	first := r.s.j.NextFileID(0)
	if len(r.damages) > 0 {
		first = min(first, r.damages[0].File)
	}
	if r.oldest != 0 && first > r.oldest {
		r.s.log.Error("a journal file is missing", "file", r.s.j.Path(r.oldest))
		r.unknown, r.damaged = true, true
	}
}

// loadPacks adds all messages that the packs' indexes list to their queues. Replaying the journal afterwards takes away the messages that
// were removed.
func (r *recovery) loadPacks() error {
	s := r.s
	if err := s.packs.Load(r.manifest, packLoader{r}); err != nil {
		return fmt.Errorf("load the packs: %w", err)
	}
	// A queue ignores the packs from before its creation, whose IDs are below its firstPack. So no new pack may get a lower number.
	for _, rq := range r.queues {
		rq.q.firstPack = rq.state.FirstPack
		s.packs.SkipTo(rq.q.firstPack)
	}
	s.manifest.next = r.manifest.Next
	if r.oldest != 0 || r.manifest.Next != 0 || len(s.packs.Files()) > 0 { // the store uses packs, even if FORMAT says otherwise
		s.packing.Store(true)
	}
	return nil
}

// packLoader is the pack.Loader that adds the packs' messages to the queues that are being rebuilt.
type packLoader struct{ r *recovery }

// Message implements pack.Loader. It adds a message to its queue, in place of one at the same position from an older file. If the message
// is known to be damaged or missing (lost), the older one is only removed. Messages of a deleted queue, and of an earlier queue with the
// same ID, are skipped. If the queue's State record is lost (hasState is false), its delivered marks are lost too, so the message counts as
// delivered.
func (p packLoader) Message(pack uint32, l record.Location, lost bool) {
	r := p.r
	rq := r.queues[l.Queue]
	if rq == nil {
		// An intact journal has a record of every queue, so this queue was deleted. A damaged journal may have lost the record.
		journalIsWhole := r.oldest != 0 && !r.unknown
		if r.dead(l.Queue) || journalIsWhole {
			return
		}
		rq, r.damaged = r.get(l.Queue), true
	}
	// Older packs have only messages of an earlier queue with the same ID.
	if pack < rq.state.FirstPack {
		return
	}
	q := rq.q
	if _, _, held := q.idx.at(l.Seq); held {
		q.release(l.Seq, l.Seq)
	}
	if lost {
		return
	}
	e := backingqueue.Entry{Seq: l.Seq, Ref: l.Ref, Number: l.Number, Delivered: !rq.hasState}
	e.Message.Persistent = true
	r.s.packs.AddLive(pack, int64(l.Size))
	q.addToIndexAt(&e, slot{file: pack, off: l.Off, size: l.Size, body: l.Body}, l.Priority, nil)
	if !rq.hasState {
		q.nextSeq = max(q.nextSeq, l.Seq+1)
	}
}

// Damaged implements pack.Loader.
func (p packLoader) Damaged(pack uint32, what string) {
	path := p.r.s.packs.Path(pack)
	p.r.s.log.Error("a pack file "+what, "file", path)
	p.r.damaged, p.r.packDamage = true, path+" "+what
}

// Foreign implements pack.Loader. It moves away a file that has a pack's name but is not that pack.
func (p packLoader) Foreign(path string) error { return p.r.s.moveAside(path) }
