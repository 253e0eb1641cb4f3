package adopt

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"warren/dataplane/exchange"
)

// shards records which queues are behind consistent-hash exchanges. The two clusters map keys to such queues differently, and RabbitMQ's
// mapping depends on the order of its bindings, which it does not report. If waiting messages kept their queue, later ones with the same
// key could reach another queue and overtake them. So a message that came through a hash exchange is published through that exchange again
// in the other cluster, and waits in the queue that later messages with its key will reach.
type shards struct {
	topology topology
	hashes   map[string]bool     // all hash exchanges; true if one leads only and directly to moving queues, so that a backlog can pass through it
	internal map[string]bool     // whether an exchange is internal, by name
	feeders  map[object][]string // the exchanges that lead to a queue or an exchange
}

// shards indexes the hash exchanges of a topology, and the exchanges that lead to each queue and exchange.
func (t topology) shards() shards {
	s := shards{topology: t, hashes: map[string]bool{}, internal: map[string]bool{}, feeders: map[object][]string{}}
	feed := func(from string, to object) {
		if !slices.Contains(s.feeders[to], from) {
			s.feeders[to] = append(s.feeders[to], from)
		}
	}
	feedsStream := t.feedingStreams()
	for _, x := range t.Exchanges {
		s.internal[x.Name] = x.Internal
		if exchange.Hashes(x.Type) || textOf(x.Arguments, "x-delayed-type") == exchange.ConsistentHash {
			// A backlog cannot pass through a delayed hash exchange, or through one that could route it to a stream or to a queue that does
			// not move (diverting).
			s.hashes[x.Name] = exchange.Hashes(x.Type) && !t.diverting[x.Name] && !feedsStream[x.Name]
		}
		if alternate := textOf(x.Arguments, alternateKey); alternate != "" {
			feed(x.Name, object{"exchange", alternate})
		}
	}
	for _, b := range t.Bindings {
		feed(b.Source, object{b.DestinationKind, b.Destination})
		if b.DestinationKind == "exchange" && s.hashes[b.Source] {
			s.hashes[b.Source] = false
		}
	}
	return s
}

// feedingStreams returns the exchanges to which a stream is bound. A queue's backlog that passed through them would be subject to the
// stream's retention, and use up its offsets.
func (t topology) feedingStreams() map[string]bool {
	streams, all := names(t.Queues, queue.isStream), map[string]bool{}
	for _, b := range t.Bindings {
		if _, isStream := slices.BinarySearch(streams, b.Destination); isStream && b.DestinationKind == kindQueue {
			all[b.Source] = true
		}
	}
	return all
}

// withDivertingExchanges returns t with its field diverting set to the exchanges that, at the destination, could route a message to a
// stream or to a queue that does not move, such as an exclusive one.
func (t topology) withDivertingExchanges(ctx context.Context, destination side) (topology, error) {
	if len(t.shards().hashes) == 0 {
		return t, nil
	}
	there, err := destination.topology(ctx)
	t.diverting = there.feedsStaying
	return t, err
}

// origins are the exchanges from which a message can reach the named exchange, itself included.
func (s shards) origins(name string) map[string]bool {
	all := map[string]bool{name: true}
	for pending := []string{name}; len(pending) > 0; pending = pending[1:] {
		for _, x := range s.feeders[object{"exchange", pending[0]}] {
			if !all[x] {
				all[x], pending = true, append(pending, x)
			}
		}
	}
	return all
}

// hashesOf maps each exchange that a message may have been published to onto the hash exchange that led the message to the queue. unclear
// lists the hash exchanges for which this is ambiguous, because another route leads to the queue too.
func (s shards) hashesOf(queue string) (byOrigin map[string]string, unclear []string) {
	feeders := s.feeders[object{"queue", queue}]
	byOrigin = map[string]string{}
	for _, x := range feeders {
		if !s.hashes[x] {
			continue
		}
		for origin := range s.origins(x) {
			if slices.ContainsFunc(feeders, func(other string) bool { return other != x && s.origins(other)[origin] }) {
				unclear = append(unclear, x)
			} else {
				byOrigin[origin] = x
			}
		}
	}
	return byOrigin, unclear
}

// withSiblings returns the queues, sorted, together with those candidates that share a hash exchange with one of them, and
// so can get its messages in the other cluster.
func (s shards) withSiblings(queues, candidates []string) []string {
	used := map[string]bool{}
	for _, name := range queues {
		for _, x := range s.feeders[object{kindQueue, name}] {
			used[x] = s.hashes[x]
		}
	}
	siblings := except(candidates, func(name string) bool {
		return !slices.ContainsFunc(s.feeders[object{kindQueue, name}], func(x string) bool { return used[x] })
	})
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(queues, siblings))))
}

// avoidLimitedNewcomers stops publishing the backlog through a hash exchange if a queue with a limit has been bound to it since the risks
// were checked. The newcomer could otherwise receive part of the backlog and drop it. withheld names, sorted, the queues that are being
// moved. When a long queue was withheld, all queues behind the same hash exchange were withheld with it, so a queue behind that exchange
// which is not in withheld is a newcomer.
func (c *messageMover) avoidLimitedNewcomers(queues []queue, withheld []string) {
	limited := func(q queue) bool {
		return q.has("max-length", "max-length-bytes", "message-ttl", "expires")
	}
	candidates := names(queues, func(q queue) bool { return limited(q) || limited(c.ledger.tally(q.Name).queue) })
	for _, name := range c.shards.withSiblings(withheld, candidates) {
		if _, known := slices.BinarySearch(withheld, name); known {
			continue
		}
		for _, x := range c.shards.feeders[object{kindQueue, name}] {
			if c.shards.hashes[x] {
				c.shards.hashes[x] = false
				c.ledger.note(fmt.Sprintf("queue '%s' was bound to the hash exchange '%s' during the move, and has a limit. So the remaining "+
					"messages behind that exchange have stayed in their queues, and those of one key may be in several", name, x))
			}
		}
	}
}

// orderBreakingExchanges returns the sorted hash exchanges through which waiting messages cannot be published again. Those messages keep their queue,
// while later ones with the same key may reach another.
func (s shards) orderBreakingExchanges(queues []queue) []string {
	all := map[string]bool{}
	for _, q := range queues {
		if !q.mayHold() {
			continue
		}
		_, unclear := s.hashesOf(q.Name)
		for _, x := range unclear {
			all[x] = true
		}
		for _, feeder := range s.feeders[object{"queue", q.Name}] {
			for x := range s.origins(feeder) {
				if plain, hashes := s.hashes[x]; hashes && !plain {
					all[x] = true
				}
			}
		}
	}
	return slices.Sorted(maps.Keys(all))
}

// weakerSiblings names the queues that can receive, through a hash exchange, the messages of a queue that keeps them longer or on more
// copies.
func (s shards) weakerSiblings(queues []queue) []string {
	holding := map[string][]queue{} // by exchange
	for _, q := range queues {
		for _, x := range s.feeders[object{kindQueue, q.Name}] {
			if s.hashes[x] && q.mayHold() {
				holding[x] = append(holding[x], q)
			}
		}
	}
	return names(queues, func(to queue) bool {
		stronger := func(from queue) bool {
			lessReplicated := to.Type != quorum && (from.Type == quorum || from.has("ha-mode") && !to.has("ha-mode"))
			// lossySettings names the settings by which the receiving queue could drop messages that the other would have kept.
			return lessReplicated || len(queuePair{from, to}.lossySettings(load{}, load{})) > 0 // lengths have a finding of their own
		}
		return slices.ContainsFunc(s.feeders[object{kindQueue, to.Name}], func(x string) bool { return slices.ContainsFunc(holding[x], stronger) })
	})
}
