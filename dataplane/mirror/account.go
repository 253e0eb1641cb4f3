package mirror

import (
	"slices"

	"warren/dataplane/backingqueue"
	"warren/dataplane/message/wire"
)

// lostMessages is the account of what disks, and promotions of unsynchronised copies, have cost the queue in its life. It
// goes from master to master.
type lostMessages struct {
	shortfall
	found uint64 // those of them that another copy still had, or that a consumer has acknowledged
	// wanted is where some of them stood. A copy that holds one of those is asked for it, and is not told to drop it.
	wanted []backingqueue.Range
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
		l.found, l.wanted, known = r.Uint(), backingqueue.Union(readRanges(r)), 4
	}
	return l, known
}

// missing is how many messages are lost and were not found.
func (l *lostMessages) missing() uint64 { return l.messages - min(l.found, l.messages) }

// adopt takes a master's account, together with positions that this copy lacks although the master has found them. The
// number of messages that were ever lost never becomes less, because backups compare it.
func (l *lostMessages) adopt(of lostMessages, owed []backingqueue.Range) {
	missing := of.missing() + uint64(positionsIn(owed))
	l.messages = max(l.messages, of.messages, missing)
	l.found, l.more = l.messages-missing, of.more
	l.wanted = backingqueue.Union(of.wanted, owed)
}

// add counts lost messages, and notes the positions of those that can be named.
func (l *lostMessages) add(lost shortfall, positions []backingqueue.Range) {
	l.found = min(l.found, l.messages)
	l.messages += lost.messages
	l.more = l.more || lost.more
	l.wanted = backingqueue.Union(l.wanted, positions)
}

// regain notes that the messages at the positions are not lost, and says whether any of them was wanted.
func (l *lostMessages) regain(positions []backingqueue.Range) bool {
	n := positionsIn(intersect(l.wanted, positions))
	if n > 0 {
		l.found += uint64(n)
		l.wanted = subtract(l.wanted, positions)
	}
	return n > 0
}

// uncounted is how many of the positions are not wanted already.
func (l *lostMessages) uncounted(rs []backingqueue.Range) uint64 {
	return uint64(positionsIn(rs) - positionsIn(intersect(l.wanted, rs)))
}

// wants tells whether the position is wanted.
func (l *lostMessages) wants(seq uint64) bool { return l.wantsBetween(seq, seq+1) }

// wantsBelow tells whether a position below seq is wanted.
func (l *lostMessages) wantsBelow(seq uint64) bool { return l.wantsBetween(0, seq) }

// wantsBetween tells whether a position from the first on, and below the second, is wanted.
func (l *lostMessages) wantsBetween(from, to uint64) bool {
	rest := reaching(l.wanted, from)
	return from < to && len(rest) > 0 && rest[0].First < to
}

// coarse is the account with at most that many runs. Its last run covers all further ones and the positions between
// them, so no copy drops a lost message. But a consumed message may be taken for a found one, so the count is unknown.
func (l lostMessages) coarse(runs int) lostMessages {
	if len(l.wanted) <= runs {
		return l
	}
	end := l.wanted[len(l.wanted)-1].Last
	l.wanted = slices.Clone(l.wanted[:runs])
	l.wanted[runs-1].Last, l.more = end, true
	return l
}
