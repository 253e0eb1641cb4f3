package exchange

import "slices"

// Scratch is the working memory of Route. Reusing it lets routing run without allocations. It is not safe for concurrent use. The zero
// value is ready.
type Scratch struct {
	// Pick is the random number for exchanges that choose a binding by chance. The caller sets a new value for each message. A message that
	// is routed again after a failure needs the same value, so that it takes the same route.
	Pick uint64

	queues        []string
	seen          map[string]struct{} // an index of queues, once there are many
	visited       []string            // the exchanges that the message has reached
	seenExchanges map[string]struct{} // an index of visited, once there are many
	rules         []*headersRule      // see headersIndex.candidates
	headers       map[string]any
	headersLoaded bool
	pending       []string // the visited exchanges that have yet to route the message
	held          []string // delayed exchanges that hold the message back; see Held
	matcher       matcher

	remembered []string // history exchanges that keep the message; see Remembered
	picked     bool
}

// Picked reports whether the message that was routed last has passed an exchange that picks one of its bindings, by chance or by a hash. An
// earlier routing of the same message may then have chosen another queue.
func (s *Scratch) Picked() bool { return s.picked }

// Indirect reports whether the message that was routed last has passed more than one exchange.
func (s *Scratch) Indirect() bool { return len(s.visited) > 1 }

// maxLinearSearch is the number of names up to which a linear search for duplicates is faster than a map.
const maxLinearSearch = 16

// Route returns the queues to which the message goes, each once, in an order that depends only on the sequence of the table's changes. It
// follows bindings, including those between exchanges, and the alternate exchange of an exchange that finds no match. Each exchange is
// visited once, so cycles end. The result is valid until the next use of s.
//
// Route returns UnknownExchangeError if the message's own exchange is missing. Other missing exchanges are skipped.
func (t *Table) Route(s *Scratch, m Message) ([]string, error) {
	s.reset()
	if !t.Has(m.Exchange) {
		return nil, &UnknownExchangeError{m.Exchange}
	}
	s.visit(m.Exchange)
	for len(s.pending) > 0 {
		name := s.pending[len(s.pending)-1]
		s.pending = s.pending[:len(s.pending)-1]
		// The default exchange routes to the queues that the keys name.
		if name == "" {
			s.add(m.Key)
			for _, key := range m.More {
				s.add(key)
			}
			continue
		}
		e := t.exchanges[name]
		if e == nil || s.holdsBack(e, &m) {
			continue
		}
		if !e.route(s, &m) && e.alternate != "" {
			s.visit(e.alternate)
		}
	}
	return s.queues, nil
}

func (s *Scratch) reset() {
	s.queues, s.visited, s.pending, s.held = s.queues[:0], s.visited[:0], s.pending[:0], s.held[:0]
	clear(s.seen)
	clear(s.seenExchanges)
	s.headers, s.headersLoaded, s.remembered, s.picked = nil, false, s.remembered[:0], false
}

// visit schedules an exchange for routing, unless it was visited already.
func (s *Scratch) visit(name string) {
	if addOnce(&s.visited, &s.seenExchanges, name) {
		s.pending = append(s.pending, name)
	}
}

// add adds a queue to the result, unless it is there already.
func (s *Scratch) add(queue string) { addOnce(&s.queues, &s.seen, queue) }

// addOnce appends a name to a list that lacks it, and reports whether it did. index is filled once the list is long.
func addOnce(list *[]string, index *map[string]struct{}, name string) bool {
	if len(*list) < maxLinearSearch {
		if slices.Contains(*list, name) {
			return false
		}
		*list = append(*list, name)
		return true
	}
	if len(*index) == 0 {
		if *index == nil {
			*index = make(map[string]struct{})
		}
		for _, listed := range *list {
			(*index)[listed] = struct{}{}
		}
	}
	if _, listed := (*index)[name]; listed {
		return false
	}
	(*index)[name] = struct{}{}
	*list = append(*list, name)
	return true
}

func (s *Scratch) addTarget(to target) {
	if to.toExchange {
		s.visit(to.name)
	} else {
		s.add(to.name)
	}
}

// addTargets adds all targets, and reports whether there were any.
func (s *Scratch) addTargets(ts *targets) bool {
	for i := range ts.list {
		s.addTarget(ts.list[i].target)
	}
	return len(ts.list) > 0
}

// route adds the targets of e's matching bindings, and reports whether any matched.
func (e *exchangeEntry) route(s *Scratch, m *Message) bool {
	switch e.Type {
	case Fanout:
		return s.addTargets(&e.all)
	case History:
		s.noteHistory(e, m)
		return s.addTargets(&e.all)
	case Random:
		s.picked = true
		if n := e.all.len(); n > 0 {
			s.addTarget(e.all.list[s.Pick%uint64(n)].target)
		}
		return e.all.len() > 0
	case LocalRandom:
		s.picked = true
		return e.routeLocally(s, m)
	case ConsistentHash, ModulusHash:
		s.picked = true
		return e.routeHash(s, m)
	case Headers:
		return e.routeHeaders(s, m)
	}
	found := e.routeKey(s, m.Key)
	for _, key := range m.More {
		found = e.routeKey(s, key) || found
	}
	return found
}

// routeLocally adds one of the bound queues whose master is on this node, chosen by s.Pick, and reports whether there is one. It draws
// bindings at random until one is local, which takes about as many draws as the cluster has nodes. Only if as many draws as there are
// bindings have failed does it look at every binding.
func (e *exchangeEntry) routeLocally(s *Scratch, m *Message) bool {
	all := e.all.list
	isLocal := func(to target) bool { return !to.toExchange && m.Local != nil && m.Local(to.name) }
	seed := scrambleBits(s.Pick) // the same Pick gives the same draws
	for i := range uint64(len(all)) {
		if to := all[scrambleBits(seed+i)%uint64(len(all))].target; isLocal(to) {
			s.add(to.name)
			return true
		}
	}
	local := make([]string, 0, maxLinearSearch)
	for _, to := range all {
		if isLocal(to.target) {
			local = append(local, to.name)
		}
	}
	if len(local) > 0 {
		s.add(local[s.Pick%uint64(len(local))])
	}
	return len(local) > 0
}

// routeKey adds the targets that a direct or topic exchange has for one routing key, and reports whether there are any.
func (e *exchangeEntry) routeKey(s *Scratch, key string) bool {
	if e.Type == Direct {
		to := e.direct[key]
		return to != nil && s.addTargets(to)
	}
	found := s.addMatches(&e.topic, key)
	// The patterns in e.unreserved do not match a reserved key, one that begins with $, because MQTT hides such keys from filters that
	// begin with a wildcard.
	if !e.unreserved.root.empty() && !Reserved(key) {
		found = s.addMatches(&e.unreserved, key) || found
	}
	return found
}

// addMatches adds the targets of all topic patterns in t that match the key, and reports whether there are any.
func (s *Scratch) addMatches(t *trie, key string) bool {
	s.matcher.match(t, key)
	found := false
	for _, n := range s.matcher.exactNodes {
		found = s.addTargets(&n.targets) || found
	}
	for _, n := range s.matcher.hashNodes {
		found = s.addTargets(&n.targets) || found
	}
	return found
}

// routeHeaders adds the targets of the bindings that match the message's headers, and reports whether there are any.
func (e *exchangeEntry) routeHeaders(s *Scratch, m *Message) bool {
	// The headers are decoded at most once for each message, and only when an exchange has a binding that needs them.
	if len(e.headers.all) == 0 {
		return false
	}
	if !s.headersLoaded && m.Headers != nil {
		s.headers = m.Headers()
	}
	s.headersLoaded = true
	found := false
	for _, rule := range e.headers.candidates(s) {
		if rule.matches(s.headers) {
			found = true
			s.addTarget(rule.to)
		}
	}
	return found
}
