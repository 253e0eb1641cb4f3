package state

// Redundant reports whether a command would succeed without changing anything, and what its result would be. It knows
// the commands that clients repeat all day, and says false of all others.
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
		if _, exists := s.bindings.get(bindingKey(&c.Binding)); exists {
			_, redundant = s.bindable(c.Binding, c.Owner)
		}
	case *SetHadConsumers:
		q, exists := s.QueueByID(c.Queue)
		redundant = exists && q.HadConsumers
	}
	return r, redundant && r.Err == nil
}
