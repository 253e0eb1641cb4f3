package loss

import (
	"maps"
	"slices"
)

// This file simulates arrivals on amounts of messages, not on single ones. arrive adds an amount to a queue and computes what expires or
// overflows there, followDeadLetters finds the queues that receive that part, and forward lets it arrive in each. Sizes and routes are only
// partly known, so each amount has a lower and an upper bound. A loss is possible if its upper bound is above 0, and can be certain only if
// its lower bound is too.

// maxPaths is the number of paths along which the messages of one arrival are followed into a queue. Beyond that, the queue is assumed to
// receive an Unbounded amount.
const maxPaths = 64

// flow is a batch of messages that moves from one queue to another in the prediction. least and most bound its size.
type flow struct {
	least, most Amount
	// deadLetteredFrom lists the queues from which all of the messages were dead-lettered. The broker drops a dead letter that returns to one of
	// them.
	deadLetteredFrom []*simulatedQueue
	// mayBeOlder is set if a length limit has pushed the messages out. They may then be older messages, which were dead-lettered from further
	// queues before.
	mayBeOlder bool
}

// simulatedQueue is the simulated state of a queue during a prediction. feeds holds the queues to which it has passed messages.
type simulatedQueue struct {
	*Queue
	name        Name
	least, most Amount // bounds of the queue's initial content plus all that it has received
	visit       *Inflow
	feeds       map[*simulatedQueue]bool
}

// prediction is the state of one Predict. origin is the queue of the current arrival, and paths counts how often that arrival has reached
// each queue.
type prediction struct {
	Topology
	Outcome
	simulatedQueues map[Name]*simulatedQueue
	origin          Name
	paths           map[*simulatedQueue]int
	// unsure is set if dead letters with mayBeOlder have formed a cycle, or maxPaths was exceeded. No loss is certain then.
	unsure bool
}

// Predict simulates the arrivals in order, so that earlier ones use up the queues' room first, and returns the resulting losses.
func (t Topology) Predict(arrivals ...Arrival) Outcome {
	p := prediction{Topology: t, simulatedQueues: map[Name]*simulatedQueue{}}
	for _, a := range arrivals {
		p.origin, p.paths = a.Queue, map[*simulatedQueue]int{}
		switch s, f := p.simulatedQueue(a.Queue), (flow{least: a.Amount, most: a.Amount}); {
		case s == nil:
		case a.DeadLettered: // the messages are in the queue already, and expire
			p.followDeadLetters(s, f, Expired)
		default:
			p.arrive(s, f, false)
		}
	}
	for i := range p.Losses {
		p.Losses[i].Certain = p.Losses[i].Certain && !p.unsure
	}
	return p.Outcome
}

// simulatedQueue returns the simulated state of a queue, which it creates at the first use, or nil if the queue does not exist.
func (p *prediction) simulatedQueue(name Name) *simulatedQueue {
	if _, known := p.simulatedQueues[name]; !known {
		p.simulatedQueues[name] = nil
		if q := p.Queue(name); q != nil {
			p.simulatedQueues[name] = &simulatedQueue{Queue: q, name: name, least: q.Current, most: q.Current, feeds: map[*simulatedQueue]bool{}}
		}
	}
	return p.simulatedQueues[name]
}

// recordLoss records that the messages of f are lost at a queue. The loss is certain only if f surely has a message. byRouting marks a loss
// that depends on routing: the dead letters have a route for some keys or headers.
func (p *prediction) recordLoss(at *simulatedQueue, cause Cause, f flow, certain, byRouting bool) {
	p.Losses = append(p.Losses, Loss{at.name, p.origin, cause, f.most.Messages, certain && f.least.Messages > 0, byRouting})
}

// arrive adds messages to a queue, and follows those that its shovels, its expiry or its length limits move on. refusalLoses is set if the
// sender does not keep the messages that the queue refuses.
func (p *prediction) arrive(s *simulatedQueue, f flow, refusalLoses bool) {
	// excess gives a lower and an upper bound. The lower one is taken for the queue's least content, and the upper one for its most.
	leastBefore, _ := s.excess(s.least)
	_, mostBefore := s.excess(s.most)
	s.least, s.most = s.least.Plus(f.least), s.most.Plus(f.most)
	least, _ := s.excess(s.least)
	_, most := s.excess(s.most)
	// over is the part of the excess over the length limits that this arrival has caused.
	over := flow{least: Amount{Messages: least.Messages - leastBefore.Messages}, most: most, mayBeOlder: true}
	if most.Messages < Unbounded/2 { // an amount that stands for Unbounded is not reduced
		over.most.Messages -= mostBefore.Messages
	}
	if s.RejectsPublish && over.most.Messages > 0 {
		// The queue refuses at most the arriving messages, and none of them is sure to be taken.
		over.most.Messages, f.least = min(over.most.Messages, f.most.Messages), Amount{}
		if refusalLoses {
			p.recordLoss(s, Refused, over, !s.Expires, false)
		}
	}
	for _, to := range s.Shovels {
		for _, name := range slices.Sorted(maps.Keys(p.Reach(to))) {
			if next := p.simulatedQueue(Name{to.VHost, name}); next != nil && next != s && !slices.Contains(f.deadLetteredFrom, next) {
				p.forward(s, next, flow{most: f.most, deadLetteredFrom: append(slices.Clip(f.deadLetteredFrom), s), mayBeOlder: f.mayBeOlder}, false)
			}
		}
	}
	if s.Expires {
		p.followDeadLetters(s, f, Expired)
	} else if !s.RejectsPublish {
		p.followDeadLetters(s, over, Overflow)
	}
}

// followDeadLetters passes the messages that expire or overflow in a queue to the queues that receive its dead letters, or records their loss.
func (p *prediction) followDeadLetters(s *simulatedQueue, f flow, cause Cause) {
	if f.most.Messages == 0 {
		return
	}
	f.deadLetteredFrom = append(slices.Clip(f.deadLetteredFrom), s)
	targets, anywhere := p.Targets(s.Queue)
	// These say whether some queue certainly or possibly receives the dead letters, and whether they may run in a cycle.
	var surelyTaken, perhapsTaken, perhapsCycle bool
	for _, name := range slices.Sorted(maps.Keys(targets)) {
		next, letters := p.simulatedQueue(Name{s.DeadLetters.VHost, name}), f
		if next == nil || slices.Contains(f.deadLetteredFrom, next) {
			continue
		}
		switch {
		case perhapsCycle && !targets[name] && next.saturated(): // searching for another cycle is costly, and would not change the result
			perhapsTaken = true
		case f.mayBeOlder && next.leadsTo(s, map[*simulatedQueue]bool{}): // a cycle: each dead letter that enters may push out another, without end
			perhapsCycle, p.unsure = true, true
			letters.least, letters.most = Amount{}, Amount{Unbounded, Unbounded}
		case targets[name]:
			surelyTaken = true
		default:
			perhapsTaken, letters.least = true, Amount{}
		}
		p.forward(s, next, letters, !s.KeepsLetters)
	}
	// The dead letters may be lost unless a queue surely takes them, or their own queue keeps them until one does.
	if byRouting := perhapsTaken || anywhere; !surelyTaken && !s.KeepsLetters {
		p.recordLoss(s, cause, f, !byRouting, byRouting && !perhapsCycle)
	}
}

// forward moves messages from one queue to the next.
func (p *prediction) forward(from, to *simulatedQueue, f flow, refusalLoses bool) {
	from.feeds[to] = true
	if to.visit == nil {
		to.visit = &Inflow{Queue: to.name, From: from.name}
		p.Inflows = append(p.Inflows, to.visit)
	}
	p.paths[to]++
	if p.paths[to] > maxPaths {
		f, p.unsure = flow{most: Amount{Unbounded, Unbounded}, mayBeOlder: true}, true
	}
	if !to.saturated() {
		to.visit.Amount = to.visit.Plus(f.most)
		p.arrive(to, f, refusalLoses)
	}
}

// saturated reports whether the queue has received an Unbounded number of messages, so that all possible consequences are already recorded.
func (s *simulatedQueue) saturated() bool { return s.visit != nil && s.visit.Messages >= Unbounded }

// leadsTo reports whether messages have been passed from s to other, directly or through further queues.
func (s *simulatedQueue) leadsTo(other *simulatedQueue, seen map[*simulatedQueue]bool) bool {
	if s.feeds[other] {
		return true
	}
	seen[s] = true
	for next := range s.feeds {
		if !seen[next] && next.leadsTo(other, seen) {
			return true
		}
	}
	return false
}

// Targets returns the queues to which a queue's dead letters may be routed, in the form of Reach: a queue's value is true if it certainly
// gets them. anywhere is set if they go through the default exchange with unknown keys, and so may reach any queue.
func (t Topology) Targets(q *Queue) (targets map[string]bool, anywhere bool) {
	if q.DeadLetters == nil {
		return nil, false
	}
	to := *q.DeadLetters
	if to.HasKey || q.Keys == nil {
		return t.Reach(to), to.Exchange == "" && !to.HasKey
	}
	// The dead letters keep their own routing keys, all of which are known. A target is certain only if each key certainly reaches it.
	targets, sure := map[string]bool{}, map[string]int{}
	for _, key := range q.Keys {
		for name, certain := range t.Reach(Address{to.VHost, to.Exchange, key, true}) {
			if certain {
				sure[name]++
			}
			targets[name] = sure[name] == len(q.Keys)
		}
	}
	return targets, false
}
