package state

// FeatureBackup is the flag for restores of backups, whose progress a queue keeps in its table of origins.
const FeatureBackup = "warren_backup"

// restoreGroupSize gives a quorum queue or stream that is being restored the number of members that it had in the other cluster. A size of 0 changes
// nothing.
func (s *State) restoreGroupSize(q *Queue, size int) {
	if size <= 0 || !q.Type.ByMajority() {
		return
	}
	q.GroupSize = min(size, maxGroupSize)
	q.Voters = min(q.GroupSize, s.dataNodes())
	target, _ := q.Effective.Int("target-group-size")
	q.Effective = withGroup(withoutMirroring(q.Effective), max(q.GroupSize, int(min(target, maxGroupSize))))
}

// LacksMembers reports whether ha-min-in-sync asks for more copies than the queue has members, so that waiting does not
// help.
func (q *Queue) LacksMembers() bool { return !q.Type.ByMajority() && q.MinCopies() > len(q.Members) }

// OwesHistory reports whether a binding has not got the whole history of its x-recent-history exchange yet.
func (s *State) OwesHistory(b *Binding) bool {
	_, owed := tableGet(&s.replays, bindingKey(b))
	return owed
}
