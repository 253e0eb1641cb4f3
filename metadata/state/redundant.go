package state

// This file spares the Raft log commands that would change nothing. Clients declare the same queues and bindings on every connection, and
// each such entry would cost every node a write and a sync.

// IsRedundant reports whether a command would succeed without changing anything, and what its result would be. It recognises only the
// commands that clients repeat frequently, and returns false for all others.
func (s *State) IsRedundant(cmd Command) (r Result, redundant bool) {
	switch c := cmd.(type) {
	case *DeclareQueue:
		if q, exists := s.Queue(c.Vhost, c.Name); exists {
			r, redundant = Redeclare(q, c), true
		}
	case *DeclareExchange:
		if x, exists := s.Exchange(c.Vhost, c.Name); exists {
			r, redundant = redeclareExchange(x, c), true
		}
	case *Bind:
		if _, exists := largeGet(&s.bindings, bindingKey(&c.Binding)); exists {
			_, redundant = s.checkBindable(c.Binding, c.Owner)
		}
	case *SetHadConsumers:
		q, exists := s.QueueByID(c.Queue)
		redundant = exists && q.HadConsumers
	}
	return r, redundant && r.Err == nil
}

// OnlyAdds reports whether every command that is IsRedundant before cmd is still redundant after it. The leader commits such a command
// without first withdrawing the read leases under which the nodes answer redundant commands from their own metadata. OnlyAdds recognises
// only frequent or urgent commands, and returns false for all others.
func OnlyAdds(cmd Command) bool {
	switch c := cmd.(type) {
	case *DeclareQueue, *DeclareExchange, *Bind, *SetHadConsumers, *LeaveOutMirror, *MirrorReady, *MirrorSynchronised:
		return true
	case *PutUser, *DeleteUser, *SetUserPassword, *SetUserTags, *SetPermission, *ClearPermission, *SetTopicPermission,
		*ClearTopicPermission: // revocations take effect at once, and whether a declaration is redundant does not depend on permissions
		return true
	case *DropMirror, *NoteProgress:
		return true
	case *Batch:
		return c.Urgent // all parts of such a batch are urgent commands
	}
	return false
}

// DedupKey is the key that twins share. Twins are commands of which only the first to succeed has an effect, however late the others
// arrive, such as two deletions of the queue with one ID. A node proposes only one twin at a time (metadata/raftstore).
type DedupKey struct {
	command uint16
	queue   uint64
}

// DedupKeyOf returns a command's DedupKey, and reports whether the command can have twins.
func DedupKeyOf(cmd Command) (DedupKey, bool) {
	switch c := cmd.(type) {
	case *DeleteQueue:
		return DedupKey{numDeleteQueue, c.ID}, c.ID != 0
	case *SetHadConsumers:
		return DedupKey{numSetHadConsumers, c.Queue}, true
	}
	return DedupKey{}, false
}

// DuplicateResult is the result of a command whose twin has succeeded at index.
func DuplicateResult(cmd Command, index uint64) (r Result) {
	if c, deletes := cmd.(*DeleteQueue); deletes {
		r = refused(CodeNotFound, KindQueue, c.Vhost, c.Name)
	}
	r.Index = index
	return r
}
