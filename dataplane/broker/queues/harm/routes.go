package harm

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/deadletter"
	"warren/dataplane/broker/queues/routing"
	"warren/dataplane/exchange/loss"
	"warren/metadata/state"
)

// This file finds the routes that end: those of dead letters and of delayed messages, alternate exchanges, and the bindings of a deleted
// exchange. Nothing refuses a message that has lost such a route, so the messages would be dropped without an error.

// route says how surely messages reach a queue.
type route int

const (
	noRoute      route = iota
	partialRoute       // it depends on the routing key or the headers of each message
	sureRoute
)

// routeOfLetters returns the route of a queue's dead letters in a state.
func routeOfLetters(s *state.State, reach func(loss.Address) map[string]bool, source *state.Queue) route {
	t := topologyOf(s, reach, func(q *state.Queue) *loss.Queue {
		if q.ID != source.ID {
			return &loss.Queue{}
		}
		facts := deadletter.DescribeQueue(q.Vhost, declare.SettingsFromRecord(q))
		facts.KeepsLetters = false // dead letters that wait for ever have no route either
		return facts
	})
	name := loss.Name{VHost: source.Vhost, Name: source.Name}
	outcome := t.Predict(loss.Arrival{Queue: name, Amount: loss.Amount{Messages: 1}, DeadLettered: true})
	switch {
	case len(outcome.Losses) == 0:
		return sureRoute
	case len(outcome.Risks()) == 0:
		return partialRoute
	}
	// The broker drops an expired message that returns to its own queue, but not one that a consumer has rejected.
	targets, _ := t.Targets(t.Queue(name))
	if _, returns := targets[source.Name]; returns {
		return partialRoute
	}
	return noRoute
}

// ChangesDeadLetters reports whether dead letters lose the address or the guarantee (Keep) that they had.
func ChangesDeadLetters(was, now declare.DeadLetters) bool {
	return was.On && (!now.On || was.Exchange != now.Exchange || was.Key != now.Key || (was.Keep && !now.Keep))
}

// compareDeadLetters finds a queue whose new settings take the route or the guarantee from its dead letters, or make it drop messages.
func (c *comparison) compareDeadLetters(q *queueChange) {
	if beginsToDrop(q.had, q.has) {
		c.addForQueue(info.Effect{
			Kind: info.EffectNote, Cause: q.cause, Verb: "change", Lead: "the overflow of", Detail: " from refusing publishes to drop-head",
			Remedy: repeatKeys("queue", q.displaced),
		}, q.after, 0)
	}
	was, now := q.had.DeadLetters, q.has.DeadLetters
	if was == now {
		return
	}
	had, has := routeOfLetters(c.before, c.reachBefore, q.before), routeOfLetters(c.after, c.reachAfter, q.after)
	e := info.Effect{
		Kind: info.EffectRoutes, Cause: q.cause, Verb: "end", Lead: "the route for the dead letters of", Remedy: repeatKeys("queue", q.displaced),
	}
	// An operator who alters a queue has named the arguments, so their removal is a loss only if messages depend on them.
	isLoss := q.cause != causeAlteration
	switch {
	case was.Keep && ChangesDeadLetters(was, now) && c.figuresOf(q.before).MessagesDLX > 0:
		e.Lead = "the route or the guarantee for the waiting dead letters of"
		e.Remedy, isLoss = "let their target take them first", true
	case has < had && now.On:
		e.Detail, e.Remedy, isLoss = ": "+c.whyNoRoute(q.after.Vhost, now), cmp.Or(e.Remedy, "declare and bind their target first"), true
	case was.On && !now.On:
		e.Detail = ": without a dead-letter-exchange, messages that expire or are rejected are dropped"
		if f := c.figuresOf(q.before); !isLoss && MayHoldMessages(q.before, f) { // any message may have a time to live of its own
			e.Remedy = "keep the dead letter exchange until the present messages have left"
			e, isLoss = c.explainCount(e, q.before, f), true
		}
		isLoss = isLoss && had > noRoute
	case was.Keep && !now.Keep:
		e.Lead, e.Detail = "the guarantee for the dead letters of", ": dead-lettering goes from at-least-once to at-most-once"
	default:
		c.noteDeadEnd(q)
		return
	}
	if !isLoss {
		e.Kind = info.EffectNote
	}
	c.addForQueue(e, q.after, 0)
}

// noteDeadEnd notes a new address for dead letters that leads to no queue, or that mixes the queue's own exchange with its policy's key.
func (c *comparison) noteDeadEnd(q *queueChange) {
	to := q.has.DeadLetters
	exchange, hasExchange := q.after.Effective.String("dead-letter-exchange")
	key, hasKey := q.after.Effective.String("dead-letter-routing-key")
	mixed := hasExchange && hasKey && to.Exchange != exchange && to.Key == key
	switch why := c.deadEnd(q.after.Vhost, to); {
	case why != "" && mixed:
		c.note(q.after, "the dead letters have no route: "+why+". The exchange is the queue's own, and the key is the policy's")
	case why != "" && (to.On || to.HasKey):
		c.note(q.after, "the dead letters have no route: "+why)
	case mixed:
		c.note(q.after, fmt.Sprintf("the dead letters go to the queue's own exchange '%s' with the policy's key '%s'", to.Exchange, to.Key))
	}
}

// deadEnd says why messages to an address cannot reach any queue after the change. It returns the empty string if they can.
func (c *comparison) deadEnd(vhost string, to declare.DeadLetters) string {
	switch _, exists := c.after.Exchange(vhost, to.Exchange); {
	case !to.On:
		return "there is no dead-letter-exchange"
	case to.Exchange == "" && !to.HasKey,
		reachesQueue(c.after, c.reachAfter, loss.Address{VHost: vhost, Exchange: to.Exchange, Key: to.Key, HasKey: to.HasKey}):
		return ""
	case to.Exchange == "":
		if _, existed := c.before.Queue(vhost, to.Key); existed {
			return fmt.Sprintf("queue '%s' does not exist afterwards", to.Key)
		}
		return fmt.Sprintf("queue '%s' does not exist", to.Key)
	case c.deletesExchange(vhost, to.Exchange):
		return fmt.Sprintf("exchange '%s' does not exist afterwards", to.Exchange)
	case !exists:
		return fmt.Sprintf("exchange '%s' does not exist", to.Exchange)
	case to.HasKey:
		return fmt.Sprintf("exchange '%s' leads to no queue for the key '%s'", to.Exchange, to.Key)
	}
	return fmt.Sprintf("exchange '%s' leads to no queue", to.Exchange)
}

// whyNoRoute is deadEnd for messages of which some are known to have no route.
func (c *comparison) whyNoRoute(vhost string, to declare.DeadLetters) string {
	return cmp.Or(c.deadEnd(vhost, to), fmt.Sprintf("exchange '%s' has no route for some or all of them", to.Exchange))
}

func reachesQueue(s *state.State, reach func(loss.Address) map[string]bool, to loss.Address) bool {
	for name := range reach(to) {
		if _, exists := s.Queue(to.VHost, name); exists && !state.IsHistoryQueue(name) {
			return true
		}
	}
	return false
}

// findEndedRoutes finds the routes that end because queues, exchanges or bindings go, or because an exchange gets another policy.
func (c *comparison) findEndedRoutes() {
	narrowed := map[string][]string{} // by virtual host, the exchanges that may lead to fewer queues
	for _, d := range c.diff.Queues {
		if d.After == nil {
			narrowed[d.Before.Vhost] = append(narrowed[d.Before.Vhost], "")
		}
	}
	for _, d := range c.diff.Exchanges {
		if d.Before != nil && (d.After == nil || !sameAlternate(d.Before, d.After)) {
			narrowed[d.Before.Vhost] = append(narrowed[d.Before.Vhost], d.Before.Name)
		}
	}
	for _, d := range c.diff.Bindings {
		if d.After == nil {
			narrowed[d.Before.Vhost] = append(narrowed[d.Before.Vhost], d.Before.Source)
			c.findOrphanedDestination(d.Before)
		}
	}
	for _, vhost := range slices.Sorted(maps.Keys(narrowed)) {
		if _, stays := c.after.Vhost(vhost); stays {
			c.compareSenders(vhost, narrowed[vhost])
		}
	}
}

// findRoutesToExpiringQueues finds the routes that end once the queues with a shorter expiry have expired, also the empty ones.
func (c *comparison) findRoutesToExpiringQueues() {
	if len(c.expiring) == 0 {
		return
	}
	later := c.after.Clone()
	for _, q := range c.expiring {
		// A queue that the metadata refuse to delete does not expire either.
		_ = later.TryInPlace(func() error { return nil }, &state.DeleteQueue{Vhost: q.Vhost, Name: q.Name, ID: q.ID, Expired: true})
	}
	expiry := newComparison(c.after, later, c.figuresOf, c.findings)
	expiry.removalCause = "the new expiry of an unused queue"
	expiry.findEndedRoutes()
}

func sameAlternate(was, now *state.Exchange) bool {
	had, _ := routing.AlternateOf(was)
	has, _ := routing.AlternateOf(now)
	return had == has
}

// findOrphanedDestination finds a queue or an exchange that loses a binding because the binding's source is deleted.
func (c *comparison) findOrphanedDestination(b *state.Binding) {
	_, sourceStays := c.after.Exchange(b.Vhost, b.Source)
	_, stays := c.after.Queue(b.Vhost, b.Destination)
	if b.Kind == state.KindExchange {
		_, stays = c.after.Exchange(b.Vhost, b.Destination)
	}
	if sourceStays || !stays {
		return
	}
	// An auto-delete exchange goes because its last binding does, and not the other way round.
	if source, _ := c.before.Exchange(b.Vhost, b.Source); source.AutoDelete && len(c.before.BindingsFrom(b.Vhost, b.Source)) == 1 {
		return
	}
	c.add(info.Effect{
		Kind: info.EffectRoutes, VHost: b.Vhost, ObjectType: string(b.Kind), Cause: causeChange, Verb: "end", Lead: "the bindings of",
		Detail: fmt.Sprintf(" to the deleted exchange '%s'", b.Source),
	}, b.Destination, 0)
}

// compareSenders compares the routes of the queues and exchanges that send messages to the narrowed exchanges, directly or through others.
func (c *comparison) compareSenders(vhost string, narrowed []string) {
	users := map[string][]*state.Exchange{} // by the name of their alternate exchange
	for _, x := range c.before.Exchanges(vhost) {
		if alternate, named := routing.AlternateOf(x); named {
			users[alternate] = append(users[alternate], x)
		}
	}
	affected := map[string]bool{}
	for ; len(narrowed) > 0; narrowed = narrowed[1:] {
		name := narrowed[0]
		if affected[name] {
			continue
		}
		affected[name] = true
		c.compareAlternate(vhost, name)
		for _, x := range users[name] {
			narrowed = append(narrowed, x.Name)
		}
		for _, b := range c.before.BindingsTo(vhost, state.KindExchange, name) {
			narrowed = append(narrowed, b.Source)
		}
	}
	maySend := c.senderFilter(vhost, affected)
	for _, was := range c.before.VhostQueues(vhost) {
		if !maySend(was) {
			continue
		}
		if to := declare.SettingsFromRecord(was).DeadLetters; to.On && !to.Released && affected[to.Exchange] {
			c.compareRouteOfLetters(was, to)
		}
	}
}

// compareRouteOfLetters finds a queue whose dead letters or delayed messages lose their route, although their address stays the same.
func (c *comparison) compareRouteOfLetters(was *state.Queue, to declare.DeadLetters) {
	if _, targetStays := c.after.Queue(was.Vhost, to.Key); to.Exchange == "" && to.HasKey && targetStays {
		return // a shortcut for the usual address, which thousands of queues may have
	}
	now, stays := c.after.QueueByID(was.ID)
	if !stays || (now != was && declare.SettingsFromRecord(now).DeadLetters != to) { // compareDeadLetters judges a new address
		return
	}
	if !c.deletesExchange(was.Vhost, to.Exchange) && routeOfLetters(c.after, c.reachAfter, now) >= routeOfLetters(c.before, c.reachBefore, was) {
		return
	}
	e := info.Effect{
		Kind: info.EffectRoutes, Cause: c.removalCause, Verb: "end", Lead: "the route for the dead letters of", Detail: ": " + c.whyNoRoute(was.Vhost, to),
	}
	if to.Due {
		e.Lead = "the route for the delayed messages in"
	}
	if !to.Due || MayHoldMessages(was, c.figuresOf(was)) {
		c.addForQueue(e, now, 0)
	}
}

func (c *comparison) deletesExchange(vhost, name string) bool {
	_, existed := c.before.Exchange(vhost, name)
	_, exists := c.after.Exchange(vhost, name)
	return existed && !exists
}

// compareAlternate finds an exchange whose unroutable messages no longer reach a queue through an alternate exchange.
func (c *comparison) compareAlternate(vhost, name string) {
	was, existed := c.before.Exchange(vhost, name)
	now, exists := c.after.Exchange(vhost, name)
	if !existed || !exists {
		return
	}
	had, named := routing.AlternateOf(was)
	if !named || (!c.deletesExchange(vhost, had) && !reachesQueue(c.before, c.reachBefore, loss.Address{VHost: vhost, Exchange: had})) {
		return
	}
	e := info.Effect{
		Kind: info.EffectRoutes, VHost: vhost, ObjectType: "exchange", Verb: "end", Lead: "the route for the unroutable messages of",
		Detail: ": there is no alternate-exchange",
	}
	if has, named := routing.AlternateOf(now); named {
		why := c.deadEnd(vhost, declare.DeadLetters{On: true, Exchange: has})
		if why == "" {
			return
		}
		e.Detail = ": " + why
	}
	e.Cause = c.removalCause
	if !sameAlternate(was, now) {
		e.Cause, e.Remedy = c.blameExchangePolicies(was, now)
	}
	c.add(e, name, 0)
}

// blameExchangePolicies returns the cause of an effect on an exchange, and the remedy if a policy has displaced the exchange's own.
func (c *comparison) blameExchangePolicies(was, now *state.Exchange) (cause, remedy string) {
	cause, displaced := c.blamePolicies(now.Vhost, policiesOfExchange(was), policiesOfExchange(now))
	if displaced != "" {
		remedy = repeatKeys("exchange", displaced) + ", or apply the other policy to queues only"
	}
	return cause, remedy
}
