package loss

import (
	"maps"
	"slices"
)

// maxPaths is the number of paths along which the messages of one arrival are followed into a queue. Beyond that, the queue is assumed to
// receive an Unbounded amount.
const maxPaths = 64

// flow is a batch of messages that moves from one queue to another in the prediction. least and most bound its size.
type flow struct {
	least, most Amount
	// diedIn lists the queues from which all of the messages were dead-lettered. The broker drops a dead letter that returns to one of
	// them.
	diedIn []*station
	// mixed is set if a length limit has pushed the messages out. They may then be older messages, which were dead-lettered from further
	// queues before.
	mixed bool
}

// station is the simulated state of a queue during a prediction. feeds holds the queues to which it has passed messages.
type station struct {
	*Queue
	name        Name
	least, most Amount // bounds of the queue's initial content plus all that it has received
	visit       *Visit
	feeds       map[*station]bool
}

// prediction is the state of one Predict. origin is the queue of the current arrival, and paths counts how often that arrival has reached
// each queue.
type prediction struct {
	Topology
	Outcome
	stations map[Name]*station
	origin   Name
	paths    map[*station]int
	// unsure is set if mixed dead letters have formed a cycle, or maxPaths was exceeded. No loss is certain then.
	unsure bool
}

// Predict simulates the arrivals in order, so that earlier ones use up the queues' room first, and returns the resulting losses.
func (t Topology) Predict(arrivals ...Arrival) Outcome {
	p := prediction{Topology: t, stations: map[Name]*station{}}
	for _, a := range arrivals {
		p.origin, p.paths = a.Queue, map[*station]int{}
		switch s, f := p.station(a.Queue), (flow{least: a.Amount, most: a.Amount}); {
		case s == nil:
		case a.Dying:
			p.follow(s, f, Expired)
		default:
			p.arrive(s, f, false)
		}
	}
	for i := range p.Losses {
		p.Losses[i].Certain = p.Losses[i].Certain && !p.unsure
	}
	return p.Outcome
}

func (p *prediction) station(name Name) *station {
	if _, known := p.stations[name]; !known {
		p.stations[name] = nil
		if q := p.Queue(name); q != nil {
			p.stations[name] = &station{Queue: q, name: name, least: q.Holds, most: q.Holds, feeds: map[*station]bool{}}
		}
	}
	return p.stations[name]
}

func (p *prediction) lose(at *station, cause Cause, f flow, certain, byRouting bool) {
	p.Losses = append(p.Losses, Loss{at.name, p.origin, cause, f.most.Messages, certain && f.least.Messages > 0, byRouting})
}

// arrive adds messages to a queue, and follows those that its shovels, its expiry or its length limits move on. refusalLoses is set if the
// sender does not keep the messages that the queue refuses.
func (p *prediction) arrive(s *station, f flow, refusalLoses bool) {
	leastBefore, _ := s.excess(s.least)
	_, mostBefore := s.excess(s.most)
	s.least, s.most = s.least.Plus(f.least), s.most.Plus(f.most)
	least, _ := s.excess(s.least)
	_, most := s.excess(s.most)
	over := flow{least: Amount{Messages: least.Messages - leastBefore.Messages}, most: most, mixed: true}
	if most.Messages < Unbounded/2 {
		over.most.Messages -= mostBefore.Messages
	}
	if s.Refuses && over.most.Messages > 0 {
		over.most.Messages, f.least = min(over.most.Messages, f.most.Messages), Amount{}
		if refusalLoses {
			p.lose(s, Refused, over, !s.Expires, false)
		}
	}
	for _, to := range s.Shovels {
		for _, name := range slices.Sorted(maps.Keys(p.Reach(to))) {
			if next := p.station(Name{to.VHost, name}); next != nil && next != s && !slices.Contains(f.diedIn, next) {
				p.pass(s, next, flow{most: f.most, diedIn: append(slices.Clip(f.diedIn), s), mixed: f.mixed}, false)
			}
		}
	}
	if s.Expires {
		p.follow(s, f, Expired)
	} else if !s.Refuses {
		p.follow(s, over, Overflow)
	}
}

// follow passes the messages that expire or overflow in a queue to the queues that receive its dead letters, or records their loss.
func (p *prediction) follow(s *station, f flow, cause Cause) {
	if f.most.Messages == 0 {
		return
	}
	f.diedIn = append(slices.Clip(f.diedIn), s)
	targets, anywhere := p.Targets(s.Queue)
	var surelyTaken, perhapsTaken, perhapsCycle bool
	for _, name := range slices.Sorted(maps.Keys(targets)) {
		next, letters := p.station(Name{s.DeadLetters.VHost, name}), f
		if next == nil || slices.Contains(f.diedIn, next) {
			continue
		}
		switch {
		case perhapsCycle && !targets[name] && next.saturated(): // searching for another cycle is costly, and would not change the result
			perhapsTaken = true
		case f.mixed && next.leadsTo(s, map[*station]bool{}): // a cycle: each dead letter that enters may push out another, without end
			perhapsCycle, p.unsure = true, true
			letters.least, letters.most = Amount{}, Amount{Unbounded, Unbounded}
		case targets[name]:
			surelyTaken = true
		default:
			perhapsTaken, letters.least = true, Amount{}
		}
		p.pass(s, next, letters, !s.KeepsLetters)
	}
	if byRouting := perhapsTaken || anywhere; !surelyTaken && !s.KeepsLetters {
		p.lose(s, cause, f, !byRouting, byRouting && !perhapsCycle)
	}
}

// pass moves messages from one queue to the next.
func (p *prediction) pass(from, to *station, f flow, refusalLoses bool) {
	from.feeds[to] = true
	if to.visit == nil {
		to.visit = &Visit{Queue: to.name, From: from.name}
		p.Visits = append(p.Visits, to.visit)
	}
	p.paths[to]++
	if p.paths[to] > maxPaths {
		f, p.unsure = flow{most: Amount{Unbounded, Unbounded}, mixed: true}, true
	}
	if !to.saturated() {
		to.visit.Amount = to.visit.Plus(f.most)
		p.arrive(to, f, refusalLoses)
	}
}

// saturated reports whether the queue has received an Unbounded number of messages, so that all possible consequences are already recorded.
func (s *station) saturated() bool { return s.visit != nil && s.visit.Messages >= Unbounded }

// leadsTo reports whether messages have been passed from s to other, directly or through further queues.
func (s *station) leadsTo(other *station, seen map[*station]bool) bool {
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

// Targets returns the queues to which a queue's dead letters may be routed, in the form of Reach. anywhere is set if they go through the
// default exchange with unknown keys, and so may reach any queue.
func (t Topology) Targets(q *Queue) (targets map[string]bool, anywhere bool) {
	if q.DeadLetters == nil {
		return nil, false
	}
	to := *q.DeadLetters
	if to.HasKey || q.Keys == nil {
		return t.Reach(to), to.Exchange == "" && !to.HasKey
	}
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
