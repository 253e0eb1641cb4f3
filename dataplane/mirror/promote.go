package mirror

import (
	"fmt"

	"warren/dataplane/gm"
	"warren/dataplane/mirror/internal/standing"
	"warren/dataplane/storage/backingqueue"
	"warren/metadata/state"
)

// This file turns a copy that the metadata have named master into the acting master. The copy first waits until no other copy can still
// act, and until it has all operations of the old master (obstacle).

// obstacle is a reason why a copy that the metadata have named master may not act yet.
type obstacle uint8

const (
	// none means that the copy may act now.
	none obstacle = iota
	// streamUnknown means that this copy has just joined the ring, and has not been told with which broadcast of each sender its deliveries
	// begin (Replica.awaitingBaseline). Until then it cannot tell whether messages of a member that left are still to come.
	streamUnknown
	// senderOpen means that messages of a member that left may still come.
	senderOpen
	// notFollowing means that this copy was named before it got its baseline, and withdraws (following.go).
	notFollowing
	// masterActs means that this is a planned move, and the old master has not ended its epoch.
	masterActs
	// leasesLeft means that a lease which a member granted to a node that was declared down may not have expired.
	leasesLeft
	// contentLacking means that this copy knows that it is incomplete, although the metadata count it as synchronised.
	contentLacking
	// uncommitted means that the copy was named after the queue was down, or provisionally, and has not committed that it will act.
	uncommitted
)

// obstacle returns the first reason why this copy, which the metadata name as master, may not act yet (docs/design/metadata.md, Never two
// masters).
func (r *Replica) obstacle() obstacle {
	ends := r.awaitedMasterEnd
	switch {
	case r.awaitingBaseline:
		return streamUnknown
	case r.closing():
		return senderOpen
	case r.mustWithdraw():
		return notFollowing
	case ends.ended && r.stream != ends && holds(r.view, ends.master):
		return masterActs
	// A replaced master that is cut off may go on acting until the leases that the other members granted to its node expire. r.grants is
	// the version of the newest view whose members have all reported that their leases to nodes declared down have expired. A copy that was
	// never in a ring had no other master.
	case r.wasInRing && r.grants < r.assignment.View.Version && !r.handedOver():
		return leasesLeft
	case !r.isLossyPromotion() && (!r.Synchronised() || r.missedLoss()): // missedLoss: a loss was counted in an epoch that this copy does not know
		return contentLacking
	case r.assignment.Recovering || r.assignment.Provisional:
		return uncommitted
	}
	return none
}

// handedOver reports whether the master of the previous epoch has ended its term by itself, with MasterEnds. That master had waited for the
// leases of all earlier masters, so no other copy can still act, and its successor need not wait for any lease. This rests on the old
// master never acting in the ended epoch again. It can return to office in two ways, and neither breaks the rule:
//   - If its planned move is withdrawn (KeepMaster), it continues in a new epoch.
//   - If its copy fails, the copy is reopened within the same epoch only while it is alone in the view. Every mirror that saw MasterEnds
//     has then left the view, and returns with a new Replica, which does not remember that operation.
func (r *Replica) handedOver() bool { return r.stream.ended && r.stream.epoch+1 == r.assignment.Epoch }

// WaitReason says, for operators, why a copy that was named master does not act yet; "" for any other copy.
func (r *Replica) WaitReason() string {
	if r.role != Promoting {
		return ""
	}
	return [...]string{
		streamUnknown:  "its neighbour in the ring",
		senderOpen:     "the last messages of a member that left",
		notFollowing:   "the metadata to accept its withdrawal, since it was not following the previous master",
		masterActs:     "the end of the previous master",
		leasesLeft:     "all members to confirm that the previous master's leases have expired",
		contentLacking: "another master, since it lacks messages",
		uncommitted:    "a majority of the nodes",
	}[r.obstacle()]
}

// tryBeginActing makes a promoted copy the acting master if nothing stands in the way. A copy that lacks content tells the metadata so,
// unless no better copy exists and it can count its damage as lost. A copy that continues a queue which was down, or whose promotion is
// provisional, first has the metadata record that it will act.
func (r *Replica) tryBeginActing() error {
	// The store may have lost messages that the queue's host has not yet reported through DiskDamaged. The damage is noted now, so that
	// obstacle does not take this copy for complete.
	if r.copyState.IsTrusted() && !r.isLossyPromotion() && len(r.q.Lost()) > 0 {
		r.copyState.MarkDamaged()
	}
	switch r.obstacle() {
	case none:
		return r.beginActing()
	case notFollowing:
		r.reportFollowing(false)
	case contentLacking:
		if r.HasOnlyKnownLosses() && !r.hasSynchronisedMirror() && !r.assignment.Recovering { // no better copy can be chosen
			r.unsyncProposed = false
			if err := r.acceptDamage(); err != nil {
				return err
			}
			return r.tryBeginActing()
		}
		r.proposeSelfUnsynchronised("named master, but its content does not match the metadata")
	case uncommitted:
		if r.assignment.Provisional && r.hasEveryConfirmedPosition() {
			r.reportFollowing(true)
		} else if !r.masterActingProposed {
			r.masterActingProposed = true
			r.env.Propose(&state.MasterActing{
				Queue: uint64(r.cfg.Queue), Epoch: r.assignment.Epoch, Node: r.self.Node, Incarnation: r.self.Incarnation,
			})
		}
	}
	return nil
}

// closing reports whether messages of a member that has left the view may still be delivered.
func (r *Replica) closing() bool {
	for _, closed := range r.departed {
		if !closed {
			return true
		}
	}
	return false
}

// beginActing begins this copy's term as master. It counts the messages that the promotion has lost, stores the new epoch and broadcasts
// NewMaster before anything else happens under that epoch. Then it closes the origins of nodes that are down, lets new mirrors join, and
// starts the queue process.
func (r *Replica) beginActing() error {
	lossy := r.isLossyPromotion()
	// fresh means that the queue is new.
	fresh := len(r.meta.epochs) == 0 && r.assignment.Epoch == 1
	// The copy may have missed operations if whole epochs passed while it followed no master, or if its node has run on another store since
	// this copy was written (outdated).
	skippedEpochs := !r.copyState.IsFollowing() && r.meta.lastEpoch()+1 < r.assignment.Epoch
	missed := r.outdated() || skippedEpochs
	var flags uint64
	t := &r.term
	// The new term keeps only the ring's counters and the unsent broadcasts, which belong to this ring member and not to an epoch.
	r.term = term{
		Term:     Term{Epoch: r.assignment.Epoch, HandedOver: r.handedOver(), MissedEpochs: missed, Lossy: lossy, New: fresh},
		received: t.received, persisted: t.persisted, last: t.last, outbox: t.outbox,
	}
	// damaged are the positions that this copy's own disk has lost. loss is what the promotion adds to the account, and missing are the
	// positions to ask the other copies for. A lossy promotion also loses the messages that this copy never received.
	damaged, lostBefore := r.q.Lost(), r.meta.lost.messages
	loss := shortfall{messages: r.meta.lost.countNotYetLost(damaged)}
	missing := damaged
	if lossy {
		if r.hasEveryConfirmedPosition() {
			r.reportFollowing(true)
		}
		var err error
		if loss, missing, err = r.acceptLoss(); err != nil {
			return err
		}
		flags |= flagLossy
	}
	r.meta.lost.add(loss, missing)
	// A master's content is the queue's content, so from here on this copy lacks nothing. What it lacked is in the account now.
	r.lacking = lacking{}
	// Messages that the previous master had lost, but this copy holds, are not lost.
	r.meta.lost.regain(r.held(r.meta.lost.wanted.ranges()))
	// The delivery counts of absent messages are dropped, unless those may return.
	r.returns.forgetIf(func(seq uint64) bool { held, _ := r.q.Next(seq); return held != seq && !r.meta.lost.wants(seq) })
	r.term.FirstSeq = r.next
	r.meta.begin(r.assignment.Epoch, r.next, r.limits)
	// unreconciled marks a copy that still awaits a synchronisation, which a master does not need.
	r.meta.unreconciled = false
	r.copyState.Follow()
	// Transfers from before this term are abandoned: a mirror's partly received table of origins (lines) and its progress in synchronising
	// (catchUp), and a master's retrievals of lost messages and synchronisations of mirrors (runs).
	r.lines, r.catchUp, r.retrievals = nil, catchUp{}, nil
	r.dropRuns()
	if err := r.forgetLost(damaged); err != nil {
		return err
	}
	r.persist.want(r.q.Last(), r.durable(needNow)) // synced at once, because a queue that is not found on a damaged disk counts as lost
	r.stream = stream{epoch: r.assignment.Epoch, master: r.self}
	if r.ring != nil {
		if err := r.broadcastApplied(gm.Barrier, encodeNewMaster(r.assignment.Epoch, r.next, flags, r.meta.lost), needNow); err != nil {
			return err
		}
	}
	r.role = Master
	// joiners are the unsynchronised mirrors that this copy let join in an earlier term. Each keeps its baseline, but its synchronisation
	// starts again.
	for m, j := range r.joiners {
		r.joiners[m] = joiner{baseline: j.baseline}
	}
	r.askMirrorsForLost(0, r.meta.lost.wanted.end())
	// An origin must attach again in each term before it may publish, and the numbers of its confirms are reported anew.
	for _, ref := range r.origin.refs() {
		s := r.origin.byRef[ref]
		s.attached, s.confirmed, s.due = false, 0, 0
		// Origins without a node belong to dead letters and restores, which outlive every node.
		if s.ID.Node != "" && !r.env.IncarnationUp(s.ID.Node, s.ID.Incarnation) {
			if err := r.closeOrigin(s); err != nil {
				return err
			}
		}
	}
	if err := r.sendPosition(); err != nil {
		return err
	}
	// Now that every mirror has a baseline, the master can tell which publishes no mirror has. If a confirm needs two disks, those
	// publishes must wait for a second copy (backfill.go).
	r.reviewSecondCopies()
	r.reportPromotion(int(r.meta.lost.messages - lostBefore))
	return nil
}

// acceptLoss is for a copy that begins a term without being synchronised. It returns what the queue loses by that, and the
// positions to ask the other copies for. The number is never too low, unless it is marked as unknown (mirroring.md, Counting losses).
func (r *Replica) acceptLoss() (loss shortfall, missing []backingqueue.Range, err error) {
	if err := r.applyMissedPurge(); err != nil {
		return loss, nil, err
	}
	damaged := r.q.Lost()
	loss = r.lacksIncludingDamage(damaged)
	loss.more = loss.more || r.receivedNothingSinceLeaving()
	missing = backingqueue.Union(damaged, r.lacking.positions)
	// A returning copy normally deletes each message that the master neither holds nor wants, because the queue must have removed it. That
	// is unsafe if this copy cannot name the positions of its own losses (KnowsAllGaps). It then records a floor, which makes returning
	// copies quarantine such messages of earlier epochs instead, and it marks the number of losses as unknown.
	if !r.copyState.KnowsAllGaps() {
		r.meta.floor, loss.more = floor{epoch: r.assignment.Epoch}, true
	}
	// Foreign content is not known to be this queue's, so its positions cannot be trusted. It counts as lost, and is moved to the
	// quarantine. giveBackLabel marks it there as messages that the queue may lack, and that are to be given back to the queue.
	if held := r.q.Stats().Messages; held > 0 && r.copyState.Content() == standing.Foreign {
		loss.messages += uint64(held)
		if err := r.setAside(held, r.giveBackLabel(WhyForeign)); err != nil {
			return loss, nil, err
		}
	}
	r.term.Lost = int(loss.messages)
	if loss.more {
		r.term.Lost = -1 // the number is unknown
	}
	clear(r.joiners) // they may hold messages that this copy lacks, so each joins anew and offers what it has
	r.markLoss()
	return loss, missing, nil
}

// receivedNothingSinceLeaving reports, at a promotion with loss, whether this copy has received nothing since it left the view. It then
// cannot know which messages the queue has accepted meanwhile, even if it knows its own damage. That also applies to a queue without
// mirrors, whose policy or disk may have changed since. Three things must hold:
//   - The copy's own count of what it lacks may be out of date. Either the copy still takes itself for complete (Synchronised), although
//     the promotion is lossy, or it is not known to have followed the previous master until the queue went down (MissedPreviousEpoch).
//   - It is not applying a master's operations (IsFollowing).
//   - It has not stored the present epoch, so it is not merely resuming a term that it had begun.
func (r *Replica) receivedNothingSinceLeaving() bool {
	return (r.Synchronised() || r.assignment.MissedPreviousEpoch) && !r.copyState.IsFollowing() && r.meta.lastEpoch() < r.assignment.Epoch
}

// lastBroadcastNumber returns the ring's number of this master's last broadcast. Operations that wait in the outbox for room in the ring
// have no number yet, so the result is then unsentNumber. Once windowOpen has sent the whole outbox, it replaces each stored unsentNumber
// with the number of the newest broadcast.
func (r *Replica) lastBroadcastNumber() uint64 {
	if len(r.term.outbox) > 0 {
		return unsentNumber
	}
	return r.term.last
}

// reportPromotion reports the promotion, and starts the queue process through Env.BecameMaster. lost is how many messages the promotion is
// known to have lost.
func (r *Replica) reportPromotion(lost int) {
	held := r.q.Stats().Messages
	if r.term.Lossy {
		e := r.event(PromotedWithLoss, r.self, r.term.Lost, fmt.Sprintf("not synchronised; continues with %d messages", held))
		e.AtLeast = lost
		r.env.Report(e)
	} else {
		r.env.Report(r.event(Promoted, r.self, held, ""))
	}
	r.term.events = r.env.BecameMaster(r.term.Term)
}

// Losses returns how many messages the queue is known to have lost, to damaged disks and promotions of unsynchronised copies. more says
// that an unknown number of others is lost too.
func (r *Replica) Losses() (messages uint64, more bool) {
	return r.meta.lost.missing(), r.meta.lost.more
}

// LostPositions returns the positions of lost messages as text, such as "13-20, 33", as far as they are known.
func (r *Replica) LostPositions() string {
	return describe(r.meta.lost.wanted.firstRuns(0, describedRuns+1))
}

// NodeDown closes the origins of an incarnation that is gone, since their publishes cannot be repeated.
func (r *Replica) NodeDown(node string, incarnation uint64) error {
	if r.role != Master {
		return nil
	}
	return r.closeOrigins(func(id backingqueue.OriginID) bool { return id.Node == node && id.Incarnation <= incarnation })
}

// closeOrigins closes every origin for which gone is true.
func (r *Replica) closeOrigins(gone func(backingqueue.OriginID) bool) error {
	for _, ref := range r.origin.refs() {
		s := r.origin.byRef[ref]
		if gone(s.ID) {
			if err := r.closeOrigin(s); err != nil {
				return err
			}
		}
	}
	return nil
}
