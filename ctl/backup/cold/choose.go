package cold

import (
	"cmp"
	"slices"

	"warren/dataplane/mirror/snapshot"
	"warren/dataplane/storage/backingqueue"
)

// queueCopy is the copy of a queue in one stopped node's data directory. A message is identified by its position in the queue and its
// epoch, which grows with each change of master.
type queueCopy struct {
	snapshot.Survey
	dir   *dataDir
	store backingqueue.Queue
	// gaps are the positions at which the copy may lack messages that the queue had.
	gaps snapshot.Set
	// wanted are the positions that the queue as a whole has lost, and lossEpoch is the epoch of its last promotion with loss; see
	// mirror.Replica.Recoverable.
	wanted    snapshot.Set
	lossEpoch uint64
	// openEnded is true if the copy may have lost messages at its end, from Next on.
	openEnded bool
}

// piece is a set of messages of one epoch that are taken from one copy.
type piece struct {
	from      *queueCopy
	epoch     uint64
	positions snapshot.Set
}

// choosePieces sorts the copies, newest first, and returns which messages are taken from which copy, in the order of the queue. The newest copy
// decides wherever it has no gap. Older copies fill its gaps, and supply the messages that the queue has lost since; they may also bring
// back messages that were consumed. doubt holds the positions that are in a gap of every copy.
//
// For example, if disk damage has cost the newest copy the positions 10 to 20, the messages that an older copy holds at those positions are
// taken. All other messages come from the newest copy.
func choosePieces(copies []*queueCopy) (pieces []piece, doubt snapshot.Set) {
	slices.SortStableFunc(copies, func(a, b *queueCopy) int {
		return cmp.Or(cmp.Compare(b.Epochs.Newest(), a.Epochs.Newest()), cmp.Compare(b.Next, a.Next), cmp.Compare(len(a.gaps), len(b.gaps)),
			cmp.Compare(a.Held.Count(), b.Held.Count())) // of two copies that received the same messages, the newer has had more removed
	})
	newest := copies[0]
	// Next is the first position after a copy's end. Held are the positions of its messages, and Epochs.Span those that one epoch has
	// assigned.
	doubt = snapshot.Between(1, newest.Next)
	taken := map[uint64]snapshot.Set{} // by epoch
	var runs []piece
	lossEpoch := newest.lossEpoch
	for _, c := range copies {
		// open are the positions for which this copy may supply messages. shared collects the positions at which it has the same epoch as
		// the newest copy, and so means the same messages.
		open, shared := snapshot.Union(doubt, newest.wanted), snapshot.Set(nil)
		beforeLoss := c.Epochs.Newest() < lossEpoch
		if beforeLoss { // this is the newest copy from before that loss
			lossEpoch = c.lossEpoch
		}
		for _, epoch := range epochsOf(c) {
			span := c.Epochs.Span(epoch).Intersect(snapshot.Between(1, c.Next))
			common := span.Intersect(newest.Epochs.Span(epoch))
			shared = snapshot.Union(shared, common)
			// The newest copy from before a promotion with loss supplies all messages that it holds. Any other copy supplies only shared
			// positions that are open.
			if !beforeLoss {
				span = common.Intersect(open)
			}
			fresh := span.Intersect(c.Held).Without(taken[epoch])
			taken[epoch] = snapshot.Union(taken[epoch], fresh)
			for _, r := range fresh {
				runs = append(runs, piece{c, epoch, snapshot.Set{r}})
			}
		}
		// A shared position is no longer in doubt if this copy holds its message, or has no gap there and so knows that the message was
		// removed.
		doubt = doubt.Without(snapshot.Union(shared.Without(c.gaps), shared.Intersect(c.Held)))
	}
	return sortAndJoin(runs), doubt
}

// endIsKnown reports whether some copy that is not openEnded reaches as far as the newest copy, copies[0].
func endIsKnown(copies []*queueCopy) bool {
	return slices.ContainsFunc(copies, func(c *queueCopy) bool {
		return !c.openEnded && c.Next >= copies[0].Next && c.Epochs.Newest() >= copies[0].Epochs.Newest()
	})
}

// epochsOf lists the epochs of a copy, beginning with 0 for the positions before its first recorded epoch.
func epochsOf(c *queueCopy) []uint64 {
	epochs := []uint64{0}
	for _, line := range c.Epochs {
		epochs = append(epochs, line[0])
	}
	return epochs
}

// sortAndJoin sorts pieces of one run each, and joins neighbours that come from the same copy.
func sortAndJoin(runs []piece) (pieces []piece) {
	slices.SortFunc(runs, func(a, b piece) int {
		return cmp.Or(cmp.Compare(a.epoch, b.epoch), cmp.Compare(a.positions.First(), b.positions.First()))
	})
	for _, r := range runs {
		if n := len(pieces); n > 0 && pieces[n-1].from == r.from && pieces[n-1].epoch == r.epoch {
			pieces[n-1].positions = append(pieces[n-1].positions, r.positions...)
		} else {
			pieces = append(pieces, r)
		}
	}
	return pieces
}
