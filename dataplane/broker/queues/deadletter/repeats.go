package deadletter

import (
	"maps"
	"slices"
	"strings"

	"warren/dataplane/broker/declare"
	"warren/dataplane/door"
	"warren/dataplane/message"
	"warren/dataplane/message/property"
	"warren/dataplane/queue"
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// This file keeps dead letters from multiplying in a loop, a group of queues that dead-letter into each other without a consumer. The
// ordinary check for cycles only keeps a letter out of the queues that this copy of the message has left. A loop would still pass a message
// along every path without a cycle, so ten queues would make ten million letters of it. So a letter that would go to several queues of a
// loop skips those that have had the message (mirroring.md, Loops of dead letters).

const (
	// mostSearched is how many addresses are tried to find out whether the letters of one target lead back.
	mostSearched = 64
	// mostPaths is the number of paths through a loop beyond which a letter skips all its queues. It bounds the loops in which the earlier
	// routes of a message cannot be retraced.
	mostPaths = 1000
	// sameSecond is the tolerance, in milliseconds, for times that come from x-death, which has only whole seconds.
	sameSecond = 1000
)

// forwarding says where a queue sends the messages that it dead-letters without a consumer. version is the queue's record from which that
// was read.
type forwarding struct {
	version *state.Queue
	to      declare.DeadLetters
}

// address is an exchange and a routing key.
type address struct{ exchange, key string }

// repeatSearch decides which targets of one letter are left out.
type repeatSearch struct {
	*Outbox
	letter  *queue.Letter
	died    clock.Reading
	message *message.Message           // the letter as it is published
	headers door.Table                 // the headers of message
	hops    uint8                      // how often the message has died since a consumer last rejected it
	routed  map[address][]*state.Queue // caches routeTo
}

// withoutRepeats removes the targets that have had the message and would pass it round again. It removes none unless there are at least
// two, because a single one does not multiply the message. passed is the number of queues that the check for cycles has left out.
func (s *repeatSearch) withoutRepeats(targets []*state.Queue, passed int) (kept []*state.Queue, misses []dropReason) {
	if s.hops == 0 || len(targets) < 2 { // after a rejection, every queue gets the letter
		return targets, nil
	}
	// loop is narrowed in steps to the targets that forward letters by themselves, and from which the letter can return to this queue.
	loop := slices.DeleteFunc(slices.Clone(targets), func(t *state.Queue) bool { return !s.forwardingOf(t).On })
	if len(loop) < 2 {
		return targets, nil
	}
	had := s.earlierTargets()
	if passed < 2 { // the paths cannot be too many yet, so only queues that have had the message need the search
		loop = slices.DeleteFunc(loop, func(t *state.Queue) bool { return !had[t.ID] })
	}
	loop = slices.DeleteFunc(loop, func(t *state.Queue) bool { return !s.leadsBack(t) })
	if len(loop) < 2 {
		return targets, nil
	}
	skipped := map[uint64]bool{}
	for _, t := range loop {
		if had[t.ID] {
			skipped[t.ID] = true
		}
	}
	text := "dead letter dropped: its targets dead-letter into each other, and have had the message; give them another dead letter exchange"
	if tooManyPaths(len(loop)-len(skipped), passed) {
		text = "dead letter dropped: many queues that dead-letter into each other multiply it; give them another dead letter exchange"
		for _, t := range loop {
			skipped[t.ID] = true
		}
	}
	if len(skipped) == 0 {
		return targets, nil
	}
	kept = slices.DeleteFunc(targets, func(t *state.Queue) bool { return skipped[t.ID] })
	return kept, []dropReason{s.losses.cycle.miss(text, "exchange", s.message.Exchange)}
}

// tooManyPaths estimates whether a loop multiplies one message into more than mostPaths letters. onward is the number of the loop's queues
// that the letter would still go to, and passed the number that it has been in. At each earlier death the letter had one more queue to go
// to, so the estimate is onward * (onward+1) * ... * (onward+passed).
func tooManyPaths(onward, passed int) bool {
	if onward < 2 || passed < 2 {
		return false
	}
	ways := onward
	for round := 1; round <= passed && ways <= mostPaths; round++ {
		ways *= onward + round
	}
	return ways > mostPaths
}

// forwardingOf returns where a queue sends the messages that expire or exceed its length limit. On is false if messages leave the queue
// only through a consumer.
func (o *Outbox) forwardingOf(q *state.Queue) declare.DeadLetters {
	if known := o.forwardings[q.ID]; known.version == q {
		return known.to
	}
	if o.forwardings == nil || len(o.forwardings) >= mostForwardings {
		o.forwardings = map[uint64]forwarding{}
	}
	found := forwarding{version: q}
	if set := declare.SettingsFromRecord(q); forwardsByItself(set) {
		found.to = set.DeadLetters
	}
	o.forwardings[q.ID] = found
	return found.to
}

// mostForwardings bounds Outbox.forwardings, which would otherwise keep the queues that are deleted.
const mostForwardings = 4096

// leadsBack reports whether the letter can return from a target to the outbox's queue without a consumer.
func (s *repeatSearch) leadsBack(target *state.Queue) bool {
	addresses := []address{s.onward(target, s.message.RoutingKey)}
	for i := 0; i < len(addresses); i++ {
		reached := s.routeTo(addresses[i])
		if slices.ContainsFunc(reached, func(q *state.Queue) bool { return q.ID == s.q.ID }) {
			return true
		}
		for _, q := range reached {
			if len(addresses) == mostSearched || !s.forwardingOf(q).On {
				continue
			}
			if next := s.onward(q, addresses[i].key); !slices.Contains(addresses, next) {
				addresses = append(addresses, next)
			}
		}
	}
	return false
}

// onward returns the address to which a queue forwards a letter that has come with a routing key.
func (s *repeatSearch) onward(q *state.Queue, key string) address {
	to := s.forwardingOf(q)
	if to.HasKey {
		key = to.Key
	}
	return address{to.Exchange, key}
}

// routeTo returns the queues that the letter would reach at another address.
func (s *repeatSearch) routeTo(to address) []*state.Queue {
	queues, known := s.routed[to]
	if known {
		return queues
	}
	m := *s.message
	m.Exchange, m.RoutingKey = to.exchange, to.key
	queues = s.reached(&m)
	if s.routed == nil {
		s.routed = map[address][]*state.Queue{}
	}
	s.routed[to] = queues
	return queues
}

// reached returns the queues that a message is routed to at present. A message that cannot be routed reaches none.
func (s *repeatSearch) reached(m *message.Message) (queues []*state.Queue) {
	_ = s.targets.Route(s.q.Vhost, m, s.scratch, func(q *state.Queue) { queues = append(queues, q) })
	return queues
}

// earlierTargets returns the IDs of the queues that have had the message since a client last published or rejected it. It routes the
// message again as it came to each queue on its path, and leaves out the queues that were bound later.
func (s *repeatSearch) earlierTargets() map[uint64]bool {
	had := map[uint64]bool{}
	s.addEarlierTargets(&s.letter.Message, s.letter.Arrived, had)
	path := property.DeathPath(s.headers, s.hops)
	if len(path) < 2 {
		return had
	}
	// The headers of later deaths are removed, so that a headers exchange routes as it did then.
	headers := maps.Clone(s.headers)
	maps.DeleteFunc(headers, func(name string, _ any) bool {
		return name == "x-death" || strings.HasPrefix(name, "x-first-death-") || strings.HasPrefix(name, "x-last-death-")
	})
	properties, err := property.Append(nil, property.List{Present: property.Headers, Headers: headers})
	if err != nil {
		return had
	}
	for _, stay := range path[1:] {
		// The message came to that queue after the queue was bound, and after its previous death.
		since := s.targets.BindingTimes(s.q.Vhost, stay.Queue).First
		if stay.After != 0 {
			// After is in seconds of real time, and is converted to the clock of the binding times.
			since = max(since, clock.Even(int64(stay.After)*1000-s.died.Offset()))
		}
		s.addEarlierTargets(&message.Message{Exchange: stay.Exchange, RoutingKey: stay.Key, Properties: properties}, since.Add(sameSecond), had)
	}
	return had
}

// addEarlierTargets adds to had the queues that a message reached when it was routed, which was not before since. Queues that were bound after since
// are left out.
func (s *repeatSearch) addEarlierTargets(m *message.Message, since clock.Even, had map[uint64]bool) {
	queues := s.reached(m)
	if s.scratch.Picked() { // the exchange may have picked another queue then
		return
	}
	for _, q := range queues {
		bound := s.targets.BindingTimes(s.q.Vhost, q.Name)
		// If the message has passed several exchanges (Indirect), the bindings between exchanges must be old enough too.
		if bound.Last <= since && (!s.scratch.Indirect() || bound.Exchanges <= since) {
			had[q.ID] = true
		}
	}
}
