package state

// FeatureBackup is the feature flag for restoring backups. A restore needs it because a queue records the restore's progress in its table
// of origins.
const FeatureBackup = "warren_backup"

// restoreGroupSize gives a quorum queue or stream that is being restored from a backup the number of members that it had in the original
// cluster. A size of 0 changes nothing.
func (s *State) restoreGroupSize(q *Queue, size int) {
	if size <= 0 || !q.Type.ByMajority() {
		return
	}
	q.GroupSize = min(size, maxGroupSize)
	q.Voters = min(q.GroupSize, s.dataNodeCount())
	target, _ := q.Effective.Int("target-group-size")
	q.Effective = withQuorumMirroring(withoutMirroring(q.Effective), max(q.GroupSize, int(min(target, maxGroupSize))))
}

// LacksMembers reports whether ha-min-in-sync asks for more copies than the queue has members, so that the queue can confirm nothing
// however long a publisher waits. A restore uses it to report such a queue instead of waiting.
func (q *Queue) LacksMembers() bool { return !q.Type.ByMajority() && q.MinCopies() > len(q.Members) }

// HasPendingReplay reports whether the stored messages of an x-recent-history exchange have yet to be replayed to this binding's
// destination. A backup records that with the binding.
func (s *State) HasPendingReplay(b *Binding) bool {
	_, owed := tableGet(&s.replays, bindingKey(b))
	return owed
}
