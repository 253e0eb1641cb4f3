package adopt

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"warren/dataplane/door/amqp/amqpclient"
	"warren/metadata/policy"
)

// The destination of a move can confirm a message and still drop it, because of limits that the source does not have. This file compares
// the limits before a move, and afterwards counts the messages that remain (adoption.md, The destination's limits). A messageMover moves
// the messages, and its ledger has a tally for each queue. It is sweeping after the cutover, when the destination serves the clients and
// only late messages are moved. A queue is sharded if it is behind a hash exchange. record.Here means that Warren is the home, so that a
// move leads back to the old cluster.

const deadLetterKey, deadLetterRoutingKey = "dead-letter-exchange", "dead-letter-routing-key"

// queuePair pairs a queue at the source with the queue of the same name at the destination.
type queuePair struct{ from, to queue }

// load is a number of messages and their total size.
type load struct{ messages, bytes uint64 }

// tighterAtDestination reports whether the destination has a limit that the source lacks, or a lower one.
func (p queuePair) tighterAtDestination(key string) bool {
	there, limited := p.to.limit(key)
	was, wasLimited := p.from.limit(key)
	return limited && (!wasLimited || there < was)
}

// maxAge returns a stream's retention time, in milliseconds and as configured. text is empty if there is no such limit.
func (q queue) maxAge() (millis int64, text string) {
	for _, a := range q.values("max-age") {
		if n, ok := policy.ParseAge(a.Value.Text); ok && (text == "" || n < millis) {
			millis, text = n, a.Value.Text
		}
	}
	return millis, text
}

// lossySettings names the destination's settings by which it can drop messages that the source would have kept. now is the queue's expected
// load, and most the largest load that it may reach. If the source drops its oldest messages at the same or a lower length limit, growth
// would cost messages without a move too, so that limit is compared with now. Any other length limit is compared with most.
func (p queuePair) lossySettings(now, most load) (all []string) {
	name := func(key string) {
		n, _ := p.to.limit(key)
		all = append(all, fmt.Sprint(key, " ", n))
	}
	if p.to.isStream() {
		if p.tighterAtDestination("max-length-bytes") { // RabbitMQ does not tell a stream's size
			name("max-length-bytes")
		}
		there, text := p.to.maxAge()
		if was, wasText := p.from.maxAge(); text != "" && (wasText == "" || there < was) {
			all = append(all, "max-age "+text)
		}
		return all
	}
	exceeds := func(key string, now, most uint64) {
		if p.tighterAtDestination(key) || !p.from.dropsHead() {
			now = most
		}
		if n, limited := p.to.limit(key); limited && p.to.dropsHead() && now > uint64(n) {
			name(key)
		}
	}
	exceeds("max-length", now.messages, most.messages)
	exceeds("max-length-bytes", now.bytes, most.bytes)
	for _, key := range []string{"message-ttl", "expires"} {
		if p.tighterAtDestination(key) {
			name(key)
		}
	}
	// The move's own attempts can use up only a delivery limit below lowDeliveryLimit.
	if n, _ := p.to.limit("delivery-limit"); p.tighterAtDestination("delivery-limit") && n < lowDeliveryLimit {
		name("delivery-limit")
	}
	if p.from.Durable && !p.to.Durable || p.to.AutoDelete || p.to.Exclusive {
		all = append(all, "a temporary queue of that name")
	}
	return append(all, p.deadLetterThreats()...)
}

// deadLetterThreats names the destination's settings that route dead letters differently, and possibly to no queue.
func (p queuePair) deadLetterThreats() (all []string) {
	if !p.from.has(deadLetterKey) {
		return nil
	}
	if !p.to.has(deadLetterKey) {
		return []string{"no " + deadLetterKey}
	}
	for _, key := range []string{deadLetterKey, deadLetterRoutingKey} {
		if p.from.has(key) != p.to.has(key) || p.from.setting(key) != p.to.setting(key) {
			all = append(all, "another "+key)
		}
	}
	if p.from.deadLettersAtLeastOnce() && !p.to.deadLettersAtLeastOnce() {
		all = append(all, "another dead-letter-strategy")
	}
	return all
}

// queuePairs pairs each moving queue in from with the queue of the same name in there, the destination's queues.
func queuePairs(from, there []queue) (all []queuePair) {
	byName := map[string]queue{}
	for _, q := range there {
		byName[q.Name] = q
	}
	for _, q := range from {
		if to, ok := byName[q.Name]; ok && q.movesOrIsCopied() {
			all = append(all, queuePair{q, to})
		}
	}
	return all
}

// predictDestination returns the home's queues with the policies that they will have in the other cluster, and with the numbers of
// messages that they hold there now.
func predictDestination(ctx context.Context, home, other side, queues []queue, r record) ([]queue, error) {
	existing, err := other.queues(ctx, true) // true: with their sizes
	if err != nil {
		return nil, err
	}
	rules, err := other.policies(ctx)
	if err != nil {
		return nil, err
	}
	if !r.Here { // the next import will change Warren's policies
		theirs, err := home.policies(ctx)
		if err != nil {
			return nil, err
		}
		rules = rules.refreshed(theirs, r.Imported)
	}
	byName := map[string]queue{}
	for _, q := range existing {
		byName[q.Name] = q
	}
	// RabbitMQ takes any of the policies with equal priority, so on the way back a queue gets the limits of all of them.
	all := rules.apply(queues, r.Here)
	for i, q := range all {
		there, exists := byName[q.Name]
		all[i].Messages, all[i].Bytes = there.Messages, there.Bytes
		all[i].absent, all[i].inOld, all[i].paused = !exists, r.Here, there.paused
		if exists && r.Here { // a switch redeclares a queue that differs, but the way back leaves it unchanged
			all[i] = there
		}
	}
	return all, nil
}

// queuesAtRisk names the queues whose destination can drop the moved messages. The source's figures are seconds old, and publishers continue
// until the cutover, so a tighter limit must leave a margin. shared is the load of all queues behind hash exchanges, because any one of
// them may receive all of it.
func (e inventory) queuesAtRisk(sharded []string, shared load) (all []string) {
	for _, p := range queuePairs(e.queues, e.destinationQueues) {
		now := load{p.from.Messages + p.to.Messages, p.from.Bytes + p.to.Bytes}
		most := now
		if slices.Contains(sharded, p.from.Name) {
			most = load{shared.messages + p.to.Messages, shared.bytes + p.to.Bytes}
		}
		if most.bytes == 0 && (most.messages > 0 || p.from.uncounted) { // RabbitMQ reports sizes only if its statistics are on
			most.bytes = unknownSize
		}
		if p.from.uncounted {
			most.messages = unknownSize
		}
		// The margin is twice the load, and cutMessages further messages of an assumed size.
		most = load{2*most.messages + cutMessages, 2*most.bytes + cutMessages*messageBytes}
		if threats := p.lossySettings(now, most); len(threats) > 0 {
			all = append(all, fmt.Sprintf("%s (%s)", p.from.Name, strings.Join(threats, ", ")))
		}
	}
	return all
}

// unknownSize is more than any limit, and can still be doubled.
const unknownSize = 1 << 62

// checkArrivals records whether the destination's limits have dropped messages that were moved since the last check. The destination's
// policies may have changed since the move began, and a forced move has not checked them. there holds the destination's queues, or is nil
// if they have to be listed.
func (c *messageMover) checkArrivals(ctx context.Context, from, to side, source, there []queue) error {
	// A queue is skipped if nothing was moved since its last check. Until the cutover a sharded queue is always checked, because it may
	// receive the messages of other queues.
	source = except(source, func(q queue) bool {
		t := c.ledger.tally(q.Name)
		return t.moved == t.arrivalsChecked && (!t.sharded || c.sweeping) && !c.hasUncheckedPredecessor(q.Name)
	})
	if len(source) == 0 {
		return nil
	}
	ours, err := from.policies(ctx)
	if err != nil {
		return err
	}
	theirs, err := to.policies(ctx)
	if err == nil && there == nil {
		there, err = to.queues(ctx, false)
	}
	if err != nil {
		return err
	}
	known := map[string]bool{}
	for _, q := range there {
		known[q.Name] = true
	}
	// queues declared since the listing are like the source's
	there = slices.Concat(there, except(source, func(q queue) bool { return known[q.Name] }))
	for _, p := range queuePairs(ours.apply(source, false), theirs.apply(there, false)) {
		// URI.IsLocal means that the connection leads to Warren, so the other end is the old cluster.
		p.from.inOld, p.to.inOld = c.to.URI.IsLocal, !c.to.URI.IsLocal
		c.checkArrival(p)
	}
	return nil
}

// hasUncheckedPredecessor reports whether the previous worker may have moved messages of a queue without checking their arrival.
func (c *messageMover) hasUncheckedPredecessor(queue string) (may bool) {
	c.ledger.locked(func() { may = !c.sweeping && c.ledger.interrupted(queue) })
	return may
}

// checkArrival checks one queue whose destination has stricter settings than its source. It records in the ledger how many
// of the moved messages are missing there, if that can be counted, and which settings can have dropped them.
func (c *messageMover) checkArrival(p queuePair) {
	t := c.ledger.tally(p.from.Name)
	sent := t.moved - t.arrivalsChecked
	defer c.ledger.update(t.Name, func(u *tally) { u.arrivalsChecked = t.moved })
	if all := (load{unknownSize, unknownSize}); len(p.lossySettings(all, all)) == 0 { // no setting could drop messages at any load
		return
	}
	q, err := c.to.Inspect(t.Name)
	hashes, _ := c.shards.hashesOf(t.Name)
	// The count proves nothing if clients consume, if a hash exchange routes messages to other queues, or for a stream in RabbitMQ, whose
	// figures are seconds old.
	countable := (err == nil || amqpclient.IsNotFound(err)) && !c.sweeping && q.Consumers == 0 &&
		!c.hasUncheckedPredecessor(t.Name) && len(hashes) == 0 && (c.to.URI.IsLocal || !p.to.isStream())
	var dropped uint64
	if countable {
		dropped = sent - min(sent, uint64(q.Messages))
	}
	held, size := max(sent, uint64(q.Messages)), uint64(max(t.size, 1))
	now, most := load{}, load{held, held * size}
	if dropped > 0 {
		now = most
	} else if !countable { // a queue that is exactly full may have dropped messages
		most = load{held + 1, (held + 1) * size}
		if t.sharded { // it may also have dropped messages from other shards, which did not have this limit at the source
			now = most
		}
	}
	if threats := p.lossySettings(now, most); len(threats) > 0 {
		c.ledger.update(t.Name, func(t *tally) {
			t.missing = max(t.missing, dropped)
			t.lossySettings = strings.Join(threats, ", ")
		})
	}
}

// streamsAtRetentionRisk names the destination's streams in which retention, to make room for the copy, can remove messages that exist nowhere else. It
// also names a stream whose source has retention, because the next move would assume that retention had removed those messages from the
// source.
func (s *Service) streamsAtRetentionRisk(ctx context.Context, vhost string, all []queuePair) []string {
	retains := func(q queue) bool { _, age := q.maxAge(); return age != "" || q.has("max-length-bytes") }
	limited := filterMap(all, func(p queuePair) (string, bool) {
		return p.to.Name, p.to.isStream() && !p.to.absent && (retains(p.from) || retains(p.to))
	})
	if len(limited) == 0 {
		return nil
	}
	left, err := s.leftInStreams(ctx, vhost, limited)
	if err != nil {
		return []string{fmt.Sprintf("perhaps %s (%v)", listNames(limited), err)}
	}
	return left
}
