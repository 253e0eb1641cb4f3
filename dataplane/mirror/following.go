package mirror

import "warren/metadata/state"

// The metadata promote an unsynchronised mirror without knowing whether it was following its master. This file tells them
// (state.ReportFollowing; docs/design/recovery.md, A promotion with loss).

// mustWithdraw reports whether this copy was named master before it got its baseline, and the queue can wait for a complete copy instead.
// Such a copy would deliver messages again that were acknowledged in its absence.
func (r *Replica) mustWithdraw() bool {
	return r.assignment.MayWithdraw && !r.copyState.IsFollowing()
}

// hasEveryConfirmedPosition reports, at a promotion with loss, whether the old master can have confirmed no position beyond the end of
// this copy. A master confirms only what every member of its view has, so that holds if this copy followed until the end, and its disk has
// lost nothing since.
func (r *Replica) hasEveryConfirmedPosition() bool {
	followed := r.copyState.IsFollowing() || !r.assignment.MissedPreviousEpoch
	return followed && r.meta.lastEpoch() < r.assignment.Epoch && r.copyState.IsTrusted() && len(r.q.Lost()) == 0
}

// reportFollowing proposes ReportFollowing for the present epoch, unless that is under way.
func (r *Replica) reportFollowing(following bool) {
	if r.assignment.ReportsFollowing && !r.followingReported {
		r.followingReported = true
		r.env.Propose(&state.ReportFollowing{
			Queue: uint64(r.cfg.Queue), Epoch: r.assignment.Epoch, Node: r.self.Node, Incarnation: r.self.Incarnation, Following: following,
		})
	}
}

// followingReportFailed has a report repeated that the present record still awaits. A withdrawal is repeated by settle.
func (r *Replica) followingReportFailed(report *state.ReportFollowing) {
	if report.Epoch == r.assignment.Epoch {
		r.followingReported = false
		if report.Following {
			r.reportFollowing(true)
		}
	}
}
