package mirror

import "warren/metadata/state"

// These are the reasons for a [Quarantine]. They are stored, and tools act on them, so their wording must not change.
const (
	// WhyDiverged means that another copy has continued the queue with a loss, and has given the same positions to other messages.
	WhyDiverged = "the queue continued from an incomplete copy; these messages may have been confirmed"
	// WhyLate means that the queue has continued from disk without comparing this copy.
	WhyLate = "the queue continued from a shorter copy after an outage; these messages may have been confirmed"
	// WhyForeign means that this copy has become master after an operation that broke the protocol.
	WhyForeign = "this copy was promoted although the positions of its messages cannot be trusted"
	// WhyUnconfirmed means that other copies show that the messages were never confirmed, or were consumed already.
	WhyUnconfirmed = "the queue continued from a shorter copy; these messages were not confirmed, unless a disk was set back"
	// WhyIncomparable means that the histories cannot be compared, but the queue has lost nothing, so it holds or has delivered these
	// messages.
	WhyIncomparable = "the history of this copy cannot be compared with the master's, and the queue has lost nothing"
	// WhyOutgrown means that the node has served alone from a disk of the time before its cluster grew.
	WhyOutgrown = "this node has served alone from an old disk; these messages may have been confirmed, or consumed already"
	// WhyDeleted means that the queue was deleted while this node was away.
	WhyDeleted = "the queue does not exist any more"
)

// Quarantine describes messages that a copy sets aside. To quarantine messages is to take them out of the copy and keep them on the node's
// disk. From there the node gives them back, by publishing them again, or an operator salvages them.
type Quarantine struct {
	Why string
	// Messages is how many there are.
	Messages int
	// GiveBack is nil unless the queue may lack the messages. The node then gives them back (recovery.md, Diverged copies).
	GiveBack *GiveBackInfo
}

// GiveBackInfo is what a node needs to give quarantined messages back to their queue.
type GiveBackInfo struct {
	// Since is the first epoch in which the queue continued without the messages.
	Since uint64
	// Epochs says which epoch gave out which of the copy's positions.
	Epochs []state.Span
}

// giveBackLabel returns the label for quarantined messages that the queue may lack, and that are to be given back to it. It must be called
// before the copy adopts the master's epochs.
func (r *Replica) giveBackLabel(why string) Quarantine {
	// The queue continued without the messages at its last loss, or at a recovery from disk that did not compare this copy (Late). If
	// neither is newer than this copy's own last epoch, the present epoch counts.
	since := max(r.assignment.LastLossEpoch, r.assignment.Late.Epoch, r.assignment.Late.Again)
	if since <= r.meta.lastEpoch() {
		since = r.assignment.Epoch
	}
	// The queue counts the sets of one epoch as copies of each other. Copies that have left in different epochs hold different messages.
	since = min(since, r.meta.lastEpoch()+1)
	return Quarantine{Why: why, GiveBack: &GiveBackInfo{Since: since, Epochs: r.spans(1, r.next)}}
}

// spans divides the positions from first up to end by the epochs that gave them out. Positions whose epoch this copy has forgotten
// are left out.
func (r *Replica) spans(first, end uint64) (spans []state.Span) {
	for i, e := range r.meta.epochs {
		to := end
		if i+1 < len(r.meta.epochs) {
			to = min(end, r.meta.epochs[i+1].first)
		}
		if from := max(first, e.first); from < to {
			spans = append(spans, state.Span{Epoch: e.epoch, First: from, Last: to - 1})
		}
	}
	return spans
}
