package state

// Redundant reports whether a command would succeed without changing anything, and what its result would be. It recognises only the
// commands that clients repeat frequently, and returns false for all others.
func (s *State) Redundant(cmd Command) (r Result, redundant bool) {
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

// OnlyAdds reports whether every command that is Redundant before cmd is still redundant after it. It recognises only frequent or urgent
// commands, and returns false for all others.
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

// Twin is the key that twins share. Twins are commands of which only the first to succeed has an effect, however late the others arrive.
type Twin struct {
	command uint16
	queue   uint64
}

// TwinOf returns a command's Twin key, and reports whether the command can have twins.
func TwinOf(cmd Command) (Twin, bool) {
	switch c := cmd.(type) {
	case *DeleteQueue:
		return Twin{numDeleteQueue, c.ID}, c.ID != 0
	case *SetHadConsumers:
		return Twin{numSetHadConsumers, c.Queue}, true
	}
	return Twin{}, false
}

// AfterTwin is the result of a command whose twin has succeeded at index.
func AfterTwin(cmd Command, index uint64) (r Result) {
	if c, deletes := cmd.(*DeleteQueue); deletes {
		r = refused(CodeNotFound, KindQueue, c.Vhost, c.Name)
	}
	r.Index = index
	return r
}
