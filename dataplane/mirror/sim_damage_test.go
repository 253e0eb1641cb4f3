package mirror

import (
	"errors"
	"slices"

	"warren/dataplane/storage/backingqueue"
	"warren/dataplane/storage/memstore"
)

// Restored implements queue.Events.
func (t *simTerm) Restored([]backingqueue.Range) {}

// damage takes messages from the disk of a node that is down, and only such as another copy has that the record vouches for. So nothing
// of it may be lost.
func (n *simNode) damage() {
	s, r := n.s, n.s.rec()
	elsewhere := map[uint64]bool{}
	for _, o := range s.nodes {
		if m := r.member(o.id); o != n && (r.lastSync[o.id] || m.up && m.synced) {
			for e := range o.store.OnDisk(simQueue) {
				elsewhere[decodeID(e.Message.Body)] = true
			}
		}
	}
	var hit []backingqueue.Range
	for e := range n.store.OnDisk(simQueue) {
		if e.Message.Persistent && elsewhere[decodeID(e.Message.Body)] && s.chance(30) {
			hit = append(hit, backingqueue.Range{First: e.Seq, Last: e.Seq})
		}
	}
	if len(hit) == 0 {
		return
	}
	s.Damaged += len(hit)
	s.tracef("the disk of %s loses %v", n.name, hit)
	if err := n.store.Damage(simQueue, hit...); err != nil {
		s.fail("damage %s: %v", n.name, err)
	}
}

// simDisk is what a node knows of its disk's faults.
type simDisk struct {
	snapshot       *memstore.Store // of the disk as it was before the faults began
	outdatedBefore uint64          // the index of the metadata at which the snapshot took the disk's place
	found          bool            // the store was there when the copy was opened
	unheeded       bool            // the store has dropped a damaged message, and the copy has not been told
	failed         bool            // the copy has stopped because of damage
	misled         bool            // it is being given an operation that breaks the protocol
}

// unsureRef is the key of a record that stands for Recovery.MayHaveLostMore. As in the real store, it lasts until the meta is written.
const unsureRef = 1 << 50

// ruin harms the disk of a node that is down, whether or not another copy makes up for it.
func (n *simNode) ruin() {
	s := n.s
	var hit []backingqueue.Range
	for e := range n.store.OnDisk(simQueue) {
		if s.chance(30) {
			hit = append(hit, backingqueue.Range{First: e.Seq, Last: e.Seq})
		}
	}
	everything := []backingqueue.Range{{First: 0, Last: ^uint64(0)}}
	var err error
	switch k := s.rng.IntN(20); {
	case len(hit) == 0:
	case k < 6:
		s.tracef("the disk of %s loses %v", n.name, hit)
		n.noteRuined(hit)
		err = n.store.Damage(simQueue, hit...)
	case k < 9:
		s.tracef("the disk of %s loses %v, and does not know which", n.name, hit)
		n.noteRuined(hit)
		err = n.forget(hit)
	case k < 11 && n.snapshot == nil:
		s.tracef("%s gets an empty disk", n.name)
		n.noteRuined(everything)
		n.store = memstore.New()
	case k < 16 && n.snapshot != nil:
		s.tracef("the disk of %s is set back", n.name)
		n.noteRuined(everything)
		n.store, n.snapshot, n.outdatedBefore = n.snapshot, nil, s.index+1
	}
	if err != nil {
		s.fail("damage %s: %v", n.name, err)
	}
}

func (n *simNode) noteRuined(hit []backingqueue.Range) {
	for e := range n.store.OnDisk(simQueue) {
		if len(intersect(hit, extend(nil, e.Seq))) > 0 {
			n.s.ruined[decodeID(e.Message.Body)] = true
		}
	}
}

// forget takes messages from a closed store, which cannot name them afterwards.
func (n *simNode) forget(hit []backingqueue.Range) error {
	q, _, err := n.store.Open(simQueue, backingqueue.Options{Durable: true})
	if err != nil {
		return err
	}
	_, removing := q.Remove(hit)
	_, marking := q.SetOrigin(backingqueue.Origin{Ref: unsureRef})
	return errors.Join(removing, marking, q.Close())
}

// amend adds to what a store says at its opening.
func (n *simNode) amend(q backingqueue.Queue, rec *backingqueue.Recovery) {
	rec.Found = rec.Found && len(q.Meta()) > 0 // the real store keeps nothing of a copy that was only opened
	if slices.ContainsFunc(q.Origins(), isUnsureMark) {
		rec.Damaged, rec.MayHaveLostMore = true, true
	}
}

func isUnsureMark(o backingqueue.Origin) bool { return o.Ref == unsureRef }

// whole tells whether an open copy has all that it ever stored.
func (n *simNode) whole() bool { return n.found && n.rep.IsIntact() }

// rot has the scrubber of a running node find damaged messages. The copy is told some time later.
func (n *simNode) rot() {
	if n.rep == nil || n.failed {
		return
	}
	s, q := n.s, n.rep.q
	for seq, ok := q.Next(0); ok; seq, ok = q.Next(seq + 1) {
		if !s.chance(25) {
			continue
		}
		e, _, _ := q.Get(seq)
		s.tracef("the disk of %s loses position %d", n.name, seq)
		s.ruined[decodeID(e.Message.Body)] = true
		if err := n.store.Corrupt(simQueue, seq); err != nil {
			s.fail("damage %s: %v", n.name, err)
		}
		_, _, err := q.Get(seq)
		n.unheeded = n.unheeded || err != nil
	}
}

// heedDamage tells the copy what the scrubber has found, and says whether there was anything.
func (n *simNode) heedDamage() bool {
	if !n.unheeded || n.rep == nil {
		return false
	}
	n.unheeded = false
	n.do("damage", (*Replica).DiskDamaged)
	if n.rep.Role() == Master {
		n.s.checkCount(n)
	}
	return true
}

// endFailed ends the nodes whose copies have failed.
func (s *sim) endFailed() (did bool) {
	for _, n := range s.nodes {
		if n.failed && n.alive {
			n.crash(false)
			did = true
		}
		n.failed = false
	}
	return did
}

// mislead gives a mirror a publish at a position where it is not.
func (n *simNode) mislead() {
	if n.rep == nil || !n.rep.IsFollowing() || n.rep.stream.ended {
		return
	}
	n.misled = true
	n.do("wrong publish", func(r *Replica) error {
		_, err := r.apply(r.stream.master, &op{code: opPublish, seq: r.next + 1})
		return err
	})
	n.misled = false
}
