package state

import "slices"

// The metadata promote an unsynchronised mirror without knowing whether it was following its master, that is, had got its baseline and
// was applying the master's operations. The promoted copy reports that afterwards (docs/design/recovery.md, A promotion with loss):
//   - If it was following, it knows the position of every confirmed message, so the old master's further messages were never confirmed.
//   - If it was not, its content is as old as that of a member that has not joined, and the promotion is taken back.
//
// Until the copy's answer is committed, the promotion is provisional and the copy does not act. So the promotion can also be taken back if
// the copy fails without an answer.

// numReportFollowing is the number of ReportFollowing; see command.go.
const numReportFollowing = 259

// LossyPromotion (FeatureRelease9) describes a queue's last promotion with loss, that of Queue.LastLossEpoch. Immutable.
type LossyPromotion struct {
	// Predecessor is the node of the master before the promotion.
	Predecessor string `msgpack:"p"`
	// EarlierLossEpoch and EarlierGapEpoch are the queue's LastLossEpoch and LastGapEpoch before the promotion.
	EarlierLossEpoch uint64 `msgpack:"l,omitempty"`
	EarlierGapEpoch  uint64 `msgpack:"g,omitempty"`
	// Followed says that the promoted copy has reported that it was following.
	Followed bool `msgpack:"f,omitempty"`
	// UnusedUntil is the queue's epoch at the promoted copy's report that it has never stored its own, and so has confirmed nothing. The
	// Predecessor then still has all that the queue lacks, and stays the Predecessor if a promotion with loss follows that epoch.
	UnusedUntil uint64 `msgpack:"u,omitempty"`
}

// PromotionUndo (FeatureRelease9) has the parts of a queue's record that a promotion with loss has replaced. Immutable.
type PromotionUndo struct {
	Vouchers   []NodeIncarnation `msgpack:"v"` // with the reserve
	LateCopies []LateCopy        `msgpack:"c,omitempty"`
	Earlier    *LossyPromotion   `msgpack:"e,omitempty"`
	Members    []Member          `msgpack:"m"`
}

// ReportFollowing (FeatureRelease9) is an unsynchronised mirror's answer to being chosen as master in Epoch.
//
// With Following, the copy says that it followed the old master to the end, and that its disk has lost nothing. Without it, the copy
// withdraws before it has acted. The next mirror is then promoted, or else the queue goes down and waits for a complete copy. In a queue that
// is down, the copy withdraws from the Fallbacks. CodeStale if the record awaits no such report.
type ReportFollowing struct {
	Queue       uint64 `msgpack:"q"`
	Epoch       uint64 `msgpack:"e"`
	Node        string `msgpack:"n"`
	Incarnation uint64 `msgpack:"i"`
	Following   bool   `msgpack:"f,omitempty"`
}

func (*ReportFollowing) number() uint16 { return numReportFollowing }

// LastGapEpoch returns the epoch of the last promotion after which the queue may lack confirmed messages at positions that it does not
// know, or 0. That is the last promotion with loss whose copy has not reported that it was following.
func (q *Queue) LastGapEpoch() uint64 {
	if p := q.LossyPromotion; p != nil && p.Followed {
		return p.EarlierGapEpoch
	}
	return q.LastLossEpoch
}

// AwaitsFollowingReport reports whether the present master was promoted with a loss, and has yet to propose ReportFollowing.
func (q *Queue) AwaitsFollowingReport() bool {
	return q.Status == QueueRunning && q.LastLossEpoch == q.Epoch && q.LossyPromotion != nil && !q.LossyPromotion.Followed
}

// IsPromotionProvisional reports whether the present master must not act before it has committed ReportFollowing or MasterActing.
func (q *Queue) IsPromotionProvisional() bool {
	return q.AwaitsFollowingReport() && q.PromotionUndo != nil
}

// MayWithdrawPromotion reports whether the present master may withdraw, because the queue can wait for the master before.
func (q *Queue) MayWithdrawPromotion() bool {
	return q.IsPromotionProvisional() && q.member(q.LossyPromotion.Predecessor) != nil
}

// promoteWithLoss makes an unsynchronised member master. The other members may have confirmed messages that it lacks, and become holders.
func (s *State) promoteWithLoss(q *Queue, node string) {
	if s.FeatureEnabled(FeatureRelease9) {
		promotion := &LossyPromotion{Predecessor: q.Master, EarlierLossEpoch: q.LastLossEpoch, EarlierGapEpoch: q.LastGapEpoch()}
		if earlier := q.LossyPromotion; earlier != nil && earlier.UnusedUntil == q.Epoch {
			promotion.Predecessor, promotion.EarlierLossEpoch = earlier.Predecessor, earlier.EarlierLossEpoch
		}
		q.LossyPromotion = promotion
		q.GiveBackNode = nil // so that giveBack refuses a note about messages that the old master has confirmed
	}
	q.promote(node, true)
	s.noteHolders(q)
}

// noteUnusedPromotion sets LossyPromotion.UnusedUntil if a report about a queue that is down proves it.
func (q *Queue) noteUnusedPromotion(c *MirrorUnsynchronised) {
	if c.BeforeLastLoss && c.Node == q.Master && q.LossyPromotion != nil {
		q.LossyPromotion = new(*q.LossyPromotion)
		q.LossyPromotion.UnusedUntil = q.Epoch
	}
}

// allowWithdrawal keeps what is needed to take back a promotion with loss that has just followed the failure of a master. was is the
// record before that failure. A transient queue has no copy to wait for, and neither has a queue whose failed master has never acted.
func (q *Queue) allowWithdrawal(was *Queue) {
	if !q.AwaitsFollowingReport() || !q.Durable || was.IsPromotionProvisional() {
		return
	}
	undo := &PromotionUndo{Vouchers: slices.Clone(was.vouching()), LateCopies: was.LateCopies, Earlier: was.LossyPromotion, Members: was.Members}
	for _, p := range was.Reserve {
		if !hasPlace(undo.Vouchers, p.Node) {
			undo.Vouchers = append(undo.Vouchers, p)
		}
	}
	q.PromotionUndo = undo
}

func (s *State) reportFollowing(index uint64, c *ReportFollowing) Result {
	q, r, ok := s.cloneQueueByID(c.Queue)
	if !ok {
		return r
	}
	m := q.member(c.Node)
	switch {
	case m == nil || m.Incarnation != c.Incarnation || q.Epoch != c.Epoch:
		return staleForQueue(q, "%s/%d was not chosen in epoch %d", c.Node, c.Incarnation, c.Epoch)
	case c.Following && q.Master == c.Node && q.AwaitsFollowingReport():
		q.LossyPromotion = new(*q.LossyPromotion)
		q.LossyPromotion.Followed, q.PromotionUndo = true, nil
	case !c.Following && q.Master == c.Node && q.MayWithdrawPromotion():
		m.State = MemberJoining
		s.withdrawPromotion(q, m)
		s.assign(q)
	case !c.Following && slices.Contains(q.Fallbacks, c.Node):
		q.Fallbacks = slices.DeleteFunc(slices.Clone(q.Fallbacks), func(node string) bool { return node == c.Node })
	default:
		return staleForQueue(q, "it awaits no such report of %s", c.Node)
	}
	s.publish(index, q)
	return r
}

// withdrawPromotion chooses a successor for the named master m as if m had never joined. The caller has taken m out of the view.
func (s *State) withdrawPromotion(q *Queue, m *Member) {
	promotion, undo := q.LossyPromotion, q.PromotionUndo
	q.PromotionUndo, m.Synchronised = nil, false
	m.Holder = q.KeepsHolders() // the promotion has cleared the mark, which the copy may have had from an earlier loss
	if i := slices.IndexFunc(undo.Members, func(before Member) bool { return before.Node == m.Node }); i >= 0 {
		m.Temporary, m.Leaving = undo.Members[i].Temporary, undo.Members[i].Leaving
	}
	q.Master, q.LastLossEpoch, q.LossyPromotion = promotion.Predecessor, promotion.EarlierLossEpoch, undo.Earlier
	q.LateCopies = slices.Clone(undo.LateCopies)
	q.FormerLateCopies = slices.DeleteFunc(q.FormerLateCopies, func(l LateCopy) bool { return slices.Contains(q.LateCopies, l) })
	s.promoteSuccessor(q, true, func() []NodeIncarnation { return undo.Vouchers })
	if q.AwaitsFollowingReport() {
		q.PromotionUndo = undo
	}
	s.forgetFormerVouchers(q)
}
