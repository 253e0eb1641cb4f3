package deadletter

import (
	"maps"
	"slices"

	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/routing"
	"warren/dataplane/exchange/loss"
	"warren/metadata/state"
)

// This file finds dead letter settings that multiply messages, so that the doctor command can warn of them. For example, three queues with
// a time to live are bound to a fanout exchange that is also their dead letter exchange. Each expired message then goes to the other two
// queues, and expires there again. A forwarder is a queue that dead-letters messages without a consumer. Package loss predicts the paths.

// The search for cycles is bounded, since the number of paths through a cycle grows with the factorial of its queues.
const (
	// mostTrials is how many dead letters are followed in one virtual host.
	mostTrials = 1000
	// mostInCycle is the largest number of queues into which one dead letter is followed.
	mostInCycle = 12
)

// MultiplyingCycles finds the groups of queues in a virtual host that dead-letter into each other by themselves, through a time to live or
// a length limit, so that one message is routed to a queue several times. Each group is sorted. view gives access to the metadata, and is
// called only for single lookups.
func MultiplyingCycles(view func(func(*state.State)), vhost string) (cycles [][]string) {
	c := cycleSearch{view: view, vhost: vhost, forwarders: map[string]*loss.Queue{}, reached: map[loss.Address]map[string]bool{}}
	var queues []*state.Queue
	view(func(s *state.State) { queues = s.VhostQueues(vhost) })
	for _, q := range queues {
		if set := declare.SettingsFromRecord(q); forwardsByItself(set) {
			// A full queue passes on one message for each that arrives, as if that one had expired.
			c.forwarders[q.Name] = &loss.Queue{Expires: true, DeadLetters: DescribeQueue(vhost, set).DeadLetters}
		}
	}
	named, trials := map[string]bool{}, 0 // named: the queues in the cycles found so far
	for _, name := range slices.Sorted(maps.Keys(c.forwarders)) {
		if named[name] || !c.mayFanOut(name) {
			continue
		}
		for _, key := range c.keysOf(name) {
			trials++
			// The budget is used up, so further cycles go unreported.
			if trials > mostTrials {
				return cycles
			}
			if cycle := c.multiplyingCycleFrom(name, key); cycle != nil {
				cycles = append(cycles, cycle)
				for _, member := range cycle {
					named[member] = true
				}
				break
			}
		}
	}
	return cycles
}

// cycleSearch is the state of MultiplyingCycles. reached caches the results of reach.
type cycleSearch struct {
	view       func(func(*state.State))
	vhost      string
	forwarders map[string]*loss.Queue // the queues that dead-letter messages without a consumer
	reached    map[loss.Address]map[string]bool
}

// reach returns the queues that pass messages on and that a letter to this address may reach. The value is true if the
// letter is certain to reach the queue.
func (c *cycleSearch) reach(to loss.Address) map[string]bool {
	if _, known := c.reached[to]; !known {
		c.view(func(s *state.State) { c.reached[to] = routing.ReachableQueues(s, to) })
		maps.DeleteFunc(c.reached[to], func(name string, _ bool) bool { return c.forwarders[name] == nil })
	}
	return c.reached[to]
}

// mayFanOut reports whether the dead letters of a queue can reach at least two queues that pass messages on. Every cycle that multiplies
// messages has such a queue.
func (c *cycleSearch) mayFanOut(name string) bool {
	to := *c.forwarders[name].DeadLetters
	return len(c.reach(loss.Address{VHost: to.VHost, Exchange: to.Exchange})) >= 2
}

// keysOf returns routing keys that the dead letters of a queue can have: its dead letter routing key, or else its name
// and the keys of its bindings. The pattern of a binding stands for the keys that it matches.
func (c *cycleSearch) keysOf(name string) (keys []string) {
	if to := c.forwarders[name].DeadLetters; to.HasKey {
		return []string{to.Key}
	}
	c.view(func(s *state.State) {
		for _, b := range s.BindingsTo(c.vhost, state.KindQueue, name) {
			keys = append(keys, b.RoutingKey)
		}
	})
	slices.Sort(keys)
	return slices.Compact(append(keys, name))
}

// multiplyingCycleFrom predicts the paths of one dead letter with a routing key. It returns the queues on those paths if the letter multiplies and returns
// to its queue, and nil otherwise.
func (c *cycleSearch) multiplyingCycleFrom(origin, key string) []string {
	members := map[string]bool{origin: true}
	// surely returns the forwarders that a letter is certain to reach. Without a dead letter routing key, the letter keeps the key under
	// trial.
	surely := func(to loss.Address) map[string]bool {
		if !to.HasKey {
			to.Key, to.HasKey = key, true
		}
		targets := maps.Clone(c.reach(to))
		maps.DeleteFunc(targets, func(_ string, certain bool) bool { return !certain })
		return targets
	}
	// Predict asks for each queue that the letter enters, so the callback also collects the cycle's members.
	t := loss.Topology{Reach: surely, Queue: func(name loss.Name) *loss.Queue {
		if !members[name.Name] && len(members) == mostInCycle {
			return nil
		}
		members[name.Name] = true
		return c.forwarders[name.Name]
	}}
	// DeadLettered means that the message is dead-lettered from the queue, instead of being published to the queue.
	letter := loss.Arrival{Queue: loss.Name{VHost: c.vhost, Name: origin}, Amount: loss.Amount{Messages: 1}, DeadLettered: true}
	var multiplies, returns bool
	for _, visit := range t.Predict(letter).Inflows {
		multiplies = multiplies || visit.Messages > 1
		returns = returns || surely(*c.forwarders[visit.Queue.Name].DeadLetters)[origin]
	}
	if !multiplies || !returns {
		return nil
	}
	for member := range maps.Clone(members) { // adds the queues beyond mostInCycle
		maps.Copy(members, surely(*c.forwarders[member].DeadLetters))
	}
	return slices.Sorted(maps.Keys(members))
}
