package mirror

import (
	"errors"
	"fmt"
	"math"
	"slices"

	"warren/dataplane/backingqueue"
	"warren/dataplane/gm"
	"warren/dataplane/message/wire"
)

// lostMessages is what disks, and promotions of unsynchronised copies, have cost the queue in its life. It goes from master to master.
type lostMessages struct {
	shortfall
	found  uint64               // of them, those that another copy still had
	wanted []backingqueue.Range // where some of them stood: a copy that comes back is asked for them, and not told to drop them
}

// fields is how many fields append adds: none for a queue that lost nothing, and few that an older version does not know.
func (l *lostMessages) fields() int {
	switch {
	case l.found > 0 || len(l.wanted) > 0:
		return 4
	case l.shortfall != shortfall{}:
		return 2
	}
	return 0
}

func (l *lostMessages) append(b []byte, fields int) []byte {
	if fields >= 2 {
		b = appendShortfall(b, l.shortfall)
	}
	if fields >= 4 {
		b = appendRanges(wire.AppendUint(b, l.found), l.wanted)
	}
	return b
}

// readLost reads what append added, of which fields are there, and says how many it knew.
func readLost(r *wire.Reader, fields int) (l lostMessages, known int) {
	if fields >= 2 {
		l.shortfall, known = readShortfall(r), 2
	}
	if fields >= 4 {
		l.found, l.wanted, known = r.Uint(), readRanges(r), 4
	}
	return l, known
}

// raise takes what a master knows. Numbers never become less; which messages are still wanted the master knows best.
func (l *lostMessages) raise(of lostMessages) {
	l.shortfall.raise(of.shortfall)
	l.found, l.wanted = max(l.found, of.found), of.wanted
}

// want adds positions.
func (l *lostMessages) want(rs []backingqueue.Range, limits *Limits) {
	all := slices.Clone(l.wanted)
	for _, r := range rs {
		covers := func(w backingqueue.Range) bool { return w.First <= r.First && r.Last <= w.Last }
		if !slices.ContainsFunc(l.wanted, covers) {
			all = append(all, r)
		}
	}
	slices.SortFunc(all, func(a, b backingqueue.Range) int {
		if a.First < b.First {
			return -1
		}
		return 1
	})
	if limits.Hit("WantedRanges", len(all) > limits.WantedRanges) {
		all = all[:limits.WantedRanges]
	}
	l.wanted = all
}

// wants tells whether the position is one of those.
func (l *lostMessages) wants(seq uint64) bool {
	for _, r := range l.wanted {
		if r.First <= seq && seq <= r.Last {
			return true
		}
	}
	return false
}

// wantsBelow tells whether one of them is below the position.
func (l *lostMessages) wantsBelow(seq uint64) bool {
	return len(l.wanted) > 0 && l.wanted[0].First < seq
}

// unwanted are all positions but those.
func (l *lostMessages) unwanted() (rest []backingqueue.Range) {
	at := uint64(0)
	for _, r := range l.wanted {
		if r.First > at {
			rest = append(rest, backingqueue.Range{First: at, Last: r.First - 1})
		}
		at = max(at, r.Last+1)
	}
	return append(rest, backingqueue.Range{First: at, Last: math.MaxUint64})
}

// unwant takes a position out: its message is there again.
func (l *lostMessages) unwant(seq uint64) {
	i := slices.IndexFunc(l.wanted, func(r backingqueue.Range) bool { return r.First <= seq && seq <= r.Last })
	if i < 0 {
		return
	}
	r := l.wanted[i]
	var rest []backingqueue.Range
	if r.First < seq {
		rest = append(rest, backingqueue.Range{First: r.First, Last: seq - 1})
	}
	if seq < r.Last {
		rest = append(rest, backingqueue.Range{First: seq + 1, Last: r.Last})
	}
	l.wanted = slices.Replace(slices.Clone(l.wanted), i, i+1, rest...)
}

// uncounted is how many of the positions are not wanted already.
func (l *lostMessages) uncounted(rs []backingqueue.Range) int {
	n := positionsIn(rs)
	for _, r := range rs {
		for _, w := range l.wanted {
			if first, last := max(r.First, w.First), min(r.Last, w.Last); first <= last {
				n -= int(last - first + 1)
			}
		}
	}
	return max(n, 0)
}

// unwantHeld is for a copy that becomes master. What the master before had lost, and this copy holds, is not lost.
func (r *Replica) unwantHeld() {
	for _, g := range r.meta.lost.wanted {
		for seq, ok := r.q.Next(g.First); ok && seq <= g.Last; seq, ok = r.q.Next(seq + 1) {
			r.meta.lost.unwant(seq)
			r.meta.lost.found++
		}
	}
}

// Consumed implements queue.Backing.
func (b backing) Consumed(seq uint64) error {
	r := b.r
	// A mirror that is being compared may have been left the message, and must hand it over to be like the master.
	if r.role != Master || !r.meta.lost.wants(seq) || r.run != nil || r.Retrieving() {
		return nil
	}
	r.meta.lost.unwant(seq)
	r.meta.lost.found++
	r.term.lossUntold = true
	return r.saveMeta()
}

func positionsIn(rs []backingqueue.Range) (n int) {
	for _, r := range rs {
		n += int(r.Last - r.First + 1)
	}
	return n
}

// read is Get for a master. A message that its disk has lost ends this copy's term if another one is whole: that one takes over, and
// this one is repaired from there. If there is none the message is given up, and ok is false.
func (r *Replica) read(seq uint64) (e backingqueue.Entry, ok bool, err error) {
	e, ok, err = r.q.Get(seq)
	switch {
	case err == nil:
		return e, ok, nil
	case !errors.Is(err, backingqueue.ErrDamaged) || r.role == Expelled || r.backedUp():
		return e, false, r.failed("read a message", err)
	}
	return e, false, r.giveUp()
}

// backedUp tells whether another member of the view has all that this master holds.
func (r *Replica) backedUp() bool {
	return slices.ContainsFunc(r.a.View.Members, func(m gm.Member) bool { return m != r.self && r.recorded(m) })
}

// DiskDamaged says that the store may have lost messages of this copy (backingqueue.Options.OnDamage).
func (r *Replica) DiskDamaged() error {
	lost := r.q.Lost()
	if len(lost) == 0 {
		return nil
	}
	why := fmt.Sprintf("the disk has lost %d messages, from position %d on", positionsIn(lost), lost[0].First)
	switch r.role {
	case Master:
		if r.backedUp() {
			return r.failed("keep the queue", fmt.Errorf("%s: %w", why, backingqueue.ErrDamaged))
		}
		return r.giveUp()
	case Slave:
		// It follows the stream for as long as the record counts on it: it may be the last copy that does.
		r.torn = true
		return r.settle()
	case Promoting, Ending, Idle:
		r.torn = true
	}
	return nil
}

// AcceptDamage is for the last copy that the record of a queue which is down vouches for. If it knows exactly which messages its disk has
// lost, it gives them up, as a master without a synchronised mirror does, and is Synchronised again: waiting brings no better copy, and
// those that return are asked for the messages. Any other copy stays as it is.
func (r *Replica) AcceptDamage() error {
	if r.role != Idle || !r.KnowsItsDamage() {
		return nil
	}
	r.accepted = true
	return r.acceptDamage()
}

// KnowsItsDamage tells whether this copy is synchronised but for messages that its disk has lost, and can name those.
func (r *Replica) KnowsItsDamage() bool {
	return r.torn && !r.unknown && !r.damaged && !r.meta.unreconciled && r.meta.lastEpoch() >= r.lastLoss
}

func (r *Replica) acceptDamage() error {
	r.torn, r.missing = false, 0
	r.markLoss() // a publish that is repeated must not be confirmed for a message that is gone
	return r.giveUp()
}

// giveUp counts what the disk has lost as lost for the queue, since no copy is known to have it.
func (r *Replica) giveUp() error {
	lost := r.q.Lost()
	n := positionsIn(lost)
	if n == 0 {
		return nil
	}
	r.meta.lost.messages += uint64(r.meta.lost.uncounted(lost))
	r.term.lossUntold = true
	if err := r.forsake(lost); err != nil {
		return err
	}
	r.env.Report(r.event(Lost, r.self, n, fmt.Sprintf("positions %s", describe(lost))))
	r.askAll(lost)
	return r.saveMeta()
}

// tellLoss passes the queue's losses on to the mirrors that have begun before them, in a position that names nobody.
// None of them counts as synchronised before it has that on disk, so the count survives this master.
func (r *Replica) tellLoss() error {
	if !r.term.lossUntold || r.role != Master || r.ring == nil {
		return nil
	}
	r.term.lossUntold = false
	p := &op{epoch: r.term.Epoch, seq: r.next, ref: r.meta.nextRef, epochs: r.meta.epochs, floor: r.meta.floor, lost: r.meta.lost}
	if err := r.cast(gm.Barrier, encodePosition(p), needNow); err != nil {
		return err
	}
	for m, j := range r.joiners {
		j.number = r.newest()
		r.joiners[m] = j
	}
	return nil
}

// forsake forgets that messages should be here, and remembers that they are wanted.
func (r *Replica) forsake(lost []backingqueue.Range) error {
	if len(lost) == 0 {
		return nil
	}
	r.meta.lost.want(lost, r.limits)
	if _, err := r.q.Remove(lost); err != nil {
		return r.failed("give up lost messages", err)
	}
	return nil
}

// describe names positions, but not too many.
func describe(rs []backingqueue.Range) string {
	s := ""
	for i, r := range rs {
		switch {
		case i == 20:
			return s + " and others"
		case i > 0:
			s += ", "
		}
		s += fmt.Sprint(r.First)
		if r.Last > r.First {
			s += fmt.Sprintf("-%d", r.Last)
		}
	}
	return s
}

// Wants reports whether the queue has lost a message between two positions, the second excluded, that another copy may
// still have.
func (r *Replica) Wants(from, to uint64) bool {
	return from < to && slices.ContainsFunc(r.meta.lost.wanted, func(g backingqueue.Range) bool {
		return g.First < to && g.Last >= from
	})
}

// Wanted is how many such messages there are.
func (r *Replica) Wanted() int { return positionsIn(r.meta.lost.wanted) }

// Retrieving reports whether this master is fetching lost messages from a mirror.
func (r *Replica) Retrieving() bool { return len(r.retrievals) > 0 }
