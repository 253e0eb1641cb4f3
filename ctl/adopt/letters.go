package adopt

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"warren/ctl/reach"
)

// A message that is copied ahead can expire at the destination, and no listing shows its expiration. Its dead letter then reaches queues
// whose consumers are still in the other cluster.

// briefLife is the time to live below which a dead letter may not outlast a move.
const briefLife = 24 * time.Hour

func (o object) node() reach.Node { return reach.Node{Name: o.name, Exchange: o.kind == kindExchange} }

// letterRoutes says where a dead letter can go next from each queue and exchange, whatever the bindings' keys.
func (e estate) letterRoutes(s shards) reach.Graph {
	g, exchange := reach.Graph{}, func(name string) reach.Node { return object{kindExchange, name}.node() }
	for to, feeders := range s.feeders {
		for _, x := range feeders {
			g[exchange(x)] = append(g[exchange(x)], reach.Edge{To: to.node()})
		}
	}
	for x, alternates := range e.alternates {
		for _, to := range alternates {
			g[exchange(x)] = append(g[exchange(x)], reach.Edge{To: exchange(to)})
		}
	}
	for _, q := range e.queues {
		if x, key := q.setting(deadLetterKey), q.setting("dead-letter-routing-key"); q.has(deadLetterKey) {
			g[reach.Node{Name: q.Name}] = []reach.Edge{{To: exchange(x), Key: key, HasKey: x == ""}}
		}
	}
	return g
}

func (e estate) letterFindings(add func(risk, text string, about []string), s shards, ahead []string) {
	add("limits", "these queues can get the dead letters of long queues while their consumers are still in the other cluster, and drop them by "+
		"length or age; raise their limits in both clusters, unless no message expires during the move", e.endangeredTargets(s, ahead))
	add("limits", "the messages of delay queues begin their time to live anew and fall due together, which overflows these queues; "+
		"raise their limits, or let the delay queues get shorter", e.floodedTargets(s))
}

// floodedTargets names the queues that have no room for all that waits in the delay queues before them.
func (e estate) floodedTargets(s shards) []string {
	consumed := map[string]bool{}
	for _, c := range e.consumers {
		consumed[c.Queue.Name] = true
	}
	delaying := func(q queue) bool { return q.moves() && q.Messages > 0 && q.has("message-ttl") && !consumed[q.Name] }
	incoming := e.lettersFrom(s, except(e.queues, func(q queue) bool { return !delaying(q) }))
	return pick(e.queues, func(q queue) (string, bool) {
		letters, reached := incoming[q.Name]
		return fmt.Sprintf("%s (%d fall due)", q.Name, letters.messages),
			reached && (q.below("max-length", letters.messages) || q.below("max-length-bytes", letters.bytes))
	})
}

// overdueLosses names the queues whose overdue messages reach no other queue, or one that has no room for them.
func (e estate) overdueLosses(s shards) []string {
	dying := pick(e.queues, func(q queue) (queue, bool) {
		q.Messages, q.Bytes = q.overdue, q.Bytes/max(q.Messages, 1)*q.overdue
		return q, q.moves() && q.overdue > 0 && !(q.has(deadLetterKey) && q.keepsDeadLetters())
	})
	g, incoming, full := e.letterRoutes(s), e.lettersFrom(s, dying), map[string]bool{}
	for _, q := range e.queues {
		if letters, reached := incoming[q.Name]; reached && q.movesOrIsCopied() {
			full[q.Name] = q.moves() && (q.below("max-length", q.Messages+letters.messages) || q.below("max-length-bytes", q.Bytes+letters.bytes))
		}
	}
	return pick(dying, func(q queue) (string, bool) {
		source, routed, crowded := reach.Node{Name: q.Name}, false, false
		for to := range g.Copies(source, g[source]) {
			isFull, exists := full[to.Name]
			routed, crowded = routed || exists, crowded || isFull
		}
		return fmt.Sprintf("%s (%d)", q.Name, q.overdue), crowded || !routed
	})
}

// below says whether the queue has a limit that is smaller than an amount.
func (q queue) below(key string, amount uint64) bool {
	n, limited := q.limit(key)
	return limited && uint64(n) < amount
}

// lettersFrom says how much each queue can get if all messages of some queues die.
func (e estate) lettersFrom(s shards, dying []queue) map[string]load {
	g, incoming := e.letterRoutes(s), map[string]load{}
	for _, q := range dying {
		source := reach.Node{Name: q.Name}
		for to := range g.Copies(source, g[source]) {
			sum := incoming[to.Name]
			incoming[to.Name] = load{sum.messages + q.Messages, sum.bytes + cmp.Or(q.Bytes, q.Messages*messageBytes)}
		}
	}
	return incoming
}

// endangeredTargets names the queues that could drop the dead letters of those that are copied ahead.
func (e estate) endangeredTargets(s shards, ahead []string) []string {
	incoming := e.lettersFrom(s, except(e.queues, func(q queue) bool { return !slices.Contains(ahead, q.Name) }))
	targets := slices.Clone(e.queues)
	for _, p := range passages(e.queues, e.there) { // the limits of both clusters apply
		p.to.Messages, p.to.Bytes = p.to.Messages+p.from.Messages, p.to.Bytes+p.from.Bytes
		targets = append(targets, p.to)
	}
	return names(targets, func(q queue) bool {
		letters, reached := incoming[q.Name]
		return reached && (q.below("max-length", q.Messages+2*letters.messages) || q.below("max-length-bytes", q.Bytes+2*letters.bytes) ||
			q.expires() && q.below("message-ttl", uint64(briefLife.Milliseconds())))
	})
}
