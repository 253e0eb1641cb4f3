package loss

import (
	"maps"
	"slices"
)

// mostWays is on how many ways the messages of one arrival are followed into a queue. Beyond it, their number is Unbounded.
const mostWays = 64

// flow is a batch of messages on its way. Its size lies between two bounds.
type flow struct {
	least, most Amount
	// diedIn are queues in which each of the messages has died. The broker drops a dead letter that comes to one again.
	diedIn []*station
	// mixed says that a length limit has pushed the messages out, so that they may have died in further queues before.
	mixed bool
}

// station is a queue during a prediction.
type station struct {
	*Queue
	name        Name
	least, most Amount // what the queue has held and got
	visit       *Visit
	feeds       map[*station]bool
}

type prediction struct {
	Topology
	Outcome
	stations map[Name]*station
	origin   Name
	ways     map[*station]int
	// unsure says that mixed letters have gone round, or that ways were left out. No loss is certain then.
	unsure bool
}

// Predict says what becomes of the arrivals. They share the room of the queues in their order.
func (t Topology) Predict(arrivals ...Arrival) Outcome {
	p := prediction{Topology: t, stations: map[Name]*station{}}
	for _, a := range arrivals {
		p.origin, p.ways = a.Queue, map[*station]int{}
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

// arrive puts messages into a queue. refusalLoses says that their sender does not keep those that the queue refuses.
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

// follow takes the messages that die in a queue to the queues that get their dead letters, or notes their loss.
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
		case perhapsCycle && !targets[name] && next.saturated(): // a search for a further cycle is costly, and would change no verdict
			perhapsTaken = true
		case f.mixed && next.leadsTo(s, map[*station]bool{}): // each letter that gets in may push out another, round after round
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
	p.ways[to]++
	if p.ways[to] > mostWays {
		f, p.unsure = flow{most: Amount{Unbounded, Unbounded}, mixed: true}, true
	}
	if !to.saturated() {
		to.visit.Amount = to.visit.Plus(f.most)
		p.arrive(to, f, refusalLoses)
	}
}

// saturated reports whether the queue has got an Unbounded number of messages, so that all that can follow has been noted.
func (s *station) saturated() bool { return s.visit != nil && s.visit.Messages >= Unbounded }

// leadsTo reports whether messages have been passed from s to another queue, by any way.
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

// Targets returns the queues to which a queue's dead letters may be routed, as Reach does. anywhere says that they go
// through the default exchange with unknown keys, and so may reach any queue.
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
