package state

// ConfirmsConsumed reports whether the queue confirms a message as soon as a consumer has acknowledged it, without waiting for the disks.
func (q *Queue) ConfirmsConsumed() bool {
	return q.MayConfirmConsumed() && q.Effective.ConfirmsConsumed()
}

// MayConfirmConsumed reports whether the policy key confirm-when has an effect on the queue. A quorum queue, a stream and a shovel's own
// queue always confirm from the disks.
func (q *Queue) MayConfirmConsumed() bool { return !q.Type.ByMajority() && !q.PersistsTransient() }
