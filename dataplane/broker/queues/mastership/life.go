package mastership

import (
	"warren/dataplane/queue/protocol"
	"warren/metadata/state"
)

// This file decides the turning points in the life of a copy: how it enters its queue's view, how it leaves the view after a failure, and
// what becomes of its messages when the queue no longer lists it (docs/design/recovery.md).

// Disk is what an open copy knows of its own store.
type Disk struct {
	Found           bool   // The store had something of the queue.
	Unwritten       bool   // The store had nothing of the queue, and shows no sign of a loss.
	HasMessages     bool   // The store has messages, and is not outdated.
	Intact          bool   // The copy has lost nothing.
	Synchronised    bool   // The copy had all of its master's messages.
	OnlyKnownLosses bool   // The copy was synchronised, and can name each message that it has lost since.
	LastEpoch       uint64 // The copy has stored no later epoch.
}

// EntryStep is what a joining copy does next.
type EntryStep uint8

const (
	// Stay means to wait for the next record.
	Stay EntryStep = iota
	// Offer means to ask the master for admission to the view.
	Offer
	// Compete means to become a candidate to continue the queue; see [Recovery].
	Compete
	// ReportDamage means to tell the metadata that the copy lacks what the record vouches for.
	ReportDamage
)

// Entry is the decision of [Enter].
type Entry struct {
	Step EntryStep
	// Report is the command to propose for ReportDamage.
	Report *state.MirrorUnsynchronised
}

// Enter decides how the copy on the node self, which the record lists as joining, gets into the view.
func Enter(q *state.Queue, self string, d Disk) Entry {
	if q.Status == state.QueueDown {
		return enterQueueThatIsDown(q, self, d)
	}
	switch master, ok := q.MasterMember(); {
	case !ok || master.Node == self:
		return Entry{Step: Stay}
	// Damage must be reported first. After joining, nothing on the disk would show that the copy has less than the record vouches for.
	case q.InReserve(self) && !(d.Found && d.Intact):
		return Entry{ReportDamage, damageReport(q, self)}
	}
	return Entry{Step: Offer}
}

// enterQueueThatIsDown lets a copy compete if it has what the record vouches for. Any other vouching copy reports what it lacks.
//
// An unwritten copy cannot tell whether its queue never stored a message, or its disk is an old snapshot. So it competes only if all other
// vouching copies are unwritten too, and no copy has reported messages (state.Queue.Written). Until then it reports once, and waits.
func enterQueueThatIsDown(q *state.Queue, self string, d Disk) Entry {
	_, vouches := VouchesSince(q, self)
	allUnwritten := !q.Written && q.OthersUnwritten(self)
	awaitsOthers := d.Unwritten && !allUnwritten
	hasContent := d.Found || (d.Unwritten && allUnwritten)
	switch {
	case !vouches, awaitsOthers && q.IsUnwritten(self):
		return Entry{Step: Stay}
	case hasContent && d.Synchronised:
		return Entry{Step: Compete}
	}
	report := damageReport(q, self)
	report.Unwritten = awaitsOthers && !q.Written    // The copy goes on vouching, but ranks behind the others.
	report.Written = d.HasMessages                   // This proves that every unwritten copy is incomplete.
	report.UnlessLast = d.Found && d.OnlyKnownLosses // If no other copy vouches, this one continues without the lost messages.
	report.BeforeLastLoss = d.Found && d.Intact && d.LastEpoch < q.LastLossEpoch
	return Entry{ReportDamage, report}
}

func damageReport(q *state.Queue, node string) *state.MirrorUnsynchronised {
	m, _ := q.Member(node)
	return &state.MirrorUnsynchronised{
		Queue: q.ID, Node: m.Node, Incarnation: m.Incarnation, JoinIndex: m.JoinIndex, Reason: "its copy on disk is missing or damaged",
	}
}

// LeaveView returns the next command that separates a failed copy from the other members of its view. It returns nil once the copy is out
// of the view or alone in it. Only then may the copy be opened again, or the ring would mistake it for the member that has failed.
//
// A failed mirror is dropped. A failed master with a synchronised mirror reports itself as unsynchronised, so that the mirror takes over.
// So does a master whose promotion can be taken back, even if it is alone. Any other master keeps the queue, and has its mirrors dropped
// one by one.
func LeaveView(q *state.Queue, self protocol.NodeID) state.Command {
	own, ok := q.Member(self.Name)
	if !ok || own.State != state.MemberUp || own.Incarnation != self.Incarnation {
		return nil
	}
	report := &state.MirrorUnsynchronised{Queue: q.ID, Node: own.Node, Incarnation: own.Incarnation, JoinIndex: own.JoinIndex, Reason: "the copy has failed"}
	if q.Master == self.Name && q.MayWithdrawPromotion() {
		return report
	}
	if len(q.View()) == 1 {
		return nil
	}
	leaving := own
	if q.Master == self.Name {
		for _, m := range q.Members {
			switch {
			case m.Node == self.Name || m.State != state.MemberUp:
			case m.Synchronised:
				report.UnlessLast = true // refused if no other member is synchronised by then
				return report
			case leaving.Node == self.Name:
				leaving = m
			}
		}
	}
	return &state.DropMirror{Queue: q.ID, Node: leaving.Node, JoinIndex: leaving.JoinIndex, View: q.ViewVersion}
}

// Remains is what is known of the messages in a copy that its queue no longer lists.
type Remains struct {
	// Doubted says that the copy lost its place while its node was away, and that the queue is not known to have lost nothing.
	Doubted bool
	// MayHoldLost says that the open copy may have messages which its master has lost.
	MayHoldLost bool
	// Epoch is the last epoch that the copy has stored. It matters only if the queue has former late copies.
	Epoch uint64
}

// Departure is the decision of [Depart]. The copy takes these steps in order, and is then deleted.
type Departure struct {
	// AskReadmission means to propose state.ReadmitCopy, which makes the copy a holder, and to take no further step. An empty copy has
	// nothing to give back, and skips this step.
	AskReadmission bool
	// QuarantineEnd, unless it is nil, means to quarantine the messages from the position on at which the queue continued without the copy.
	QuarantineEnd *state.LateCopy
	// QuarantineAll means to quarantine all messages that are left.
	QuarantineAll bool
}

// Depart decides what becomes of the messages in the copy on the node self, which the record no longer lists.
func Depart(q *state.Queue, self string, r Remains) Departure {
	late, isLate := q.LateCopyAt(self, r.Epoch)
	d := Departure{
		AskReadmission: (r.Doubted || r.MayHoldLost || isLate) && q.KeepsHolders(),
		QuarantineAll:  r.Doubted || (isLate && late.Next == 0), // without a known position, any message may be one that the queue lacks
	}
	if late.Next > 0 {
		d.QuarantineEnd = &late
	}
	return d
}
