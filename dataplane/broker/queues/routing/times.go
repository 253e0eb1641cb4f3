package routing

import (
	"warren/metadata/base/clock"
	"warren/metadata/state"
)

// BindingTimes say when the routes to a queue were created, so that a caller can tell whether an earlier message could have taken them.
// Package deadletter uses that to keep a dead letter out of queues that have had the message already, without skipping a queue that was
// bound only later. A time is 0 if it lies before the table was loaded.
type BindingTimes struct {
	// First is when the queue got its first binding, and Last when the queue was last declared or bound.
	First, Last clock.Even
	// Exchanges is when an exchange of the queue's virtual host was last bound to another exchange.
	Exchanges clock.Even
}

// queueTimes are the BindingTimes of one queue. unbound says that the queue is new, and has not had a binding yet.
type queueTimes struct {
	first, last clock.Even
	unbound     bool
}

// BindingTimes returns the times of a queue's bindings.
func (t *Table) BindingTimes(vhost, queue string) BindingTimes {
	t.mu.RLock()
	defer t.mu.RUnlock()
	v := t.vhosts[vhost]
	if v == nil {
		return BindingTimes{}
	}
	times := v.times[queue]
	return BindingTimes{First: times.first, Last: times.last, Exchanges: v.exchangesBound}
}

// noteBindingTime records the time of a change that makes a new route. The caller holds mu for writing.
func (t *Table) noteBindingTime(c state.Change) {
	switch {
	case t.Now == nil:
	case c.Kind == state.QueueCreated:
		t.vhost(c.Queue.Vhost).times[c.Queue.Name] = queueTimes{last: t.Now(), unbound: true}
	case c.Kind == state.BindingAdded && c.Binding.Kind == state.KindExchange:
		t.vhost(c.Binding.Vhost).exchangesBound = t.Now()
	case c.Kind == state.BindingAdded:
		all := t.vhost(c.Binding.Vhost).times
		times := all[c.Binding.Destination]
		times.last = t.Now()
		if times.unbound {
			times.first, times.unbound = times.last, false
		}
		all[c.Binding.Destination] = times
	}
}
