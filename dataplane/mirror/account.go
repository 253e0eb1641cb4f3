package mirror

import (
	"warren/dataplane/base/fastmsgpack"
	"warren/dataplane/storage/backingqueue"
)

// This file keeps a queue's account of lost messages. Operators and backups read how many messages are lost. The master uses the positions
// to tell a lost message from a consumed one, so that a returning copy supplies the lost message instead of deleting it (retrieve.go,
// discard.go).

// lostMessages is the queue's account of all messages that it has ever lost, to damaged disks or to promotions of unsynchronised copies.
// Each master passes the account on to its mirrors. The embedded shortfall counts the lost messages, and its flag more says that an unknown
// number of others is lost too.
type lostMessages struct {
	shortfall
	// found counts the lost messages that another copy still had, or that a consumer has acknowledged.
	found uint64
	// wanted has the positions of lost messages, as far as they are known. The master asks a copy that holds such a message to send it
	// back, instead of telling the copy to drop it.
	wanted positionSet
}

// fields returns how many fields the account needs on the wire: 0 if nothing was lost, 2 for the count alone, and 4 with found and
// wanted.
func (l *lostMessages) fields() int {
	switch {
	case l.found > 0 || l.wanted.count > 0:
		return 4
	case l.shortfall != shortfall{}:
		return 2
	}
	return 0
}

// append encodes the first 0, 2 or 4 fields of the account.
func (l *lostMessages) append(b []byte, fields int) []byte {
	if fields >= 2 {
		b = appendShortfall(b, l.shortfall)
	}
	if fields >= 4 {
		b = appendRanges(fastmsgpack.AppendUint(b, l.found), l.wanted.ranges())
	}
	return b
}

// readLost decodes an account from an array that has the given number of fields left. known is how many of them it has read.
func readLost(r *fastmsgpack.Reader, fields int) (l lostMessages, known int) {
	if fields >= 2 {
		l.shortfall, known = readShortfall(r), 2
	}
	if fields >= 4 {
		l.found, l.wanted, known = r.Uint(), newPositionSet(readRanges(r)), 4
	}
	return l, known
}

// missing is how many messages are lost and were not found.
func (l *lostMessages) missing() uint64 { return l.messages - min(l.found, l.messages) }

// adopt replaces this account with the master's. owed are positions that the master has found again and this copy still lacks, so they stay
// lost here. The total of messages ever lost never decreases, because backups compare it.
func (l *lostMessages) adopt(of lostMessages, owed []backingqueue.Range) {
	missing := of.missing() + uint64(positionsIn(owed))
	l.messages = max(l.messages, of.messages, missing)
	l.found, l.more = l.messages-missing, of.more
	l.wanted = newPositionSet(of.wanted.ranges(), owed)
}

// add counts lost messages, and notes the positions of those that can be named.
func (l *lostMessages) add(lost shortfall, positions []backingqueue.Range) {
	l.found = min(l.found, l.messages)
	l.messages += lost.messages
	l.more = l.more || lost.more
	if len(positions) > 0 {
		l.wanted = newPositionSet(l.wanted.ranges(), positions)
	}
}

// regain notes that the messages at the positions are not lost after all. It reports whether any of the positions was wanted.
func (l *lostMessages) regain(positions []backingqueue.Range) bool {
	n := l.wanted.remove(positions)
	l.found += uint64(n)
	return n > 0
}

// countNotYetLost returns how many of the positions are not yet recorded as lost.
func (l *lostMessages) countNotYetLost(rs []backingqueue.Range) uint64 {
	return uint64(positionsIn(rs) - positionsIn(l.wanted.intersect(rs)))
}

// wants reports whether the position is wanted.
func (l *lostMessages) wants(seq uint64) bool { return l.wantsBetween(seq, seq+1) }

// wantsBelow reports whether a position below seq is wanted.
func (l *lostMessages) wantsBelow(seq uint64) bool { return l.wantsBetween(0, seq) }

// wantsBetween reports whether a position in [from, to) is wanted.
func (l *lostMessages) wantsBetween(from, to uint64) bool {
	seq, ok := l.wanted.next(from)
	return ok && seq < to
}

// withMergedRuns returns the account with at most the given number of runs of wanted positions, so that it fits into the copy's stored
// metadata. The last run then covers all further runs and the gaps between them, so no copy drops a lost message. A returning copy may then
// supply a consumed message from such a gap, which would count as found. So more is set, to say that the count is not exact.
func (l lostMessages) withMergedRuns(runs int) lostMessages {
	if l.wanted.runs > runs {
		covering := l.wanted.firstRuns(0, runs)
		covering[runs-1].Last = l.wanted.end() - 1
		l.wanted, l.more = newPositionSet(covering), true
	}
	return l
}
