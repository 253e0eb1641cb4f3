package why

import (
	"fmt"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// This file explains the policy key confirm-when, with which a queue confirms consumed messages ahead of the disks.

const (
	// noticeableConfirm is the confirm latency from which the key is suggested. Quicker disks leave little to gain.
	noticeableConfirm = 4 * time.Millisecond
	// recentlyEmpty is how long ago a queue may last have been without a ready message, if its consumers are to count as keeping up.
	recentlyEmpty = 10 * time.Second
)

// confirmWhenPrice is what an application must do before it is safe with the key.
const confirmWhenPrice = "a worker that publishes on another channel must await its own confirms before it acknowledges, " +
	"or a failure of all copies can lose both its task and its result"

// ExplainConfirmWhen says that a queue confirms consumed messages, or that the queue would be faster if it did: the disks take most of a
// confirm's time, and the consumers acknowledge sooner than that. Otherwise it returns "". f are the figures of the queue's master.
func (v Vitals) ExplainConfirmWhen(q *state.Queue, f info.Figures) string {
	if q.ConfirmsConsumed() {
		return fmt.Sprintf("Policy '%s' sets confirm-when to stored-or-consumed, so quick confirms do not prove quick disks. "+
			"Acknowledgements count only from channels that never publish. The price: %s.", q.Policy, confirmWhenPrice)
	}
	confirms := v.explainConfirms(q, noticeableConfirm)
	if !q.MayConfirmConsumed() || confirms == nil || confirms.Cause != admin.ProblemDisk || !consumersKeepUp(f, confirms.Took/2) {
		return ""
	}
	return fmt.Sprintf("Confirms wait for the disks (%s), although the queue has no backlog. With the policy key confirm-when set to "+
		"stored-or-consumed, a message that is acknowledged sooner, on a channel that never publishes, would be confirmed at once. "+
		"The price: %s.",
		FormatLatency(confirms.Took), confirmWhenPrice)
}

// consumersKeepUp reports whether the queue has consumers that acknowledge, and no backlog. A queue that holds messages also reports how
// long its consumers usually take, which must not exceed the given time.
func consumersKeepUp(f info.Figures, within time.Duration) bool {
	if f.Consumers == 0 || f.MessageStats.Count(info.Acked) == 0 {
		return false
	}
	p := f.ConsumerProgress
	if p == nil {
		return f.Messages == 0
	}
	noBacklog := f.MessagesReady == 0 || p.Now.Sub(p.Dry) <= recentlyEmpty.Milliseconds()
	return noBacklog && p.Usual <= within.Milliseconds()
}
