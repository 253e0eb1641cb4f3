package routing

import "warren/metadata/state"

// This file tracks whether anything is bound to the trace exchange (the firehose) or the event exchange of a virtual host, so that the
// broker need not build traces and events that no queue would get.

// taps records whether tracing is on in a virtual host, and how many bindings its trace exchange and its event exchange have.
type taps struct {
	tracing                      bool
	traceBindings, eventBindings int
}

// listeners lists the virtual hosts in which a traced message or an event could reach a queue. It is immutable, so that a publish reads it
// without a lock.
type listeners struct {
	traced map[string]bool
	events []string
}

// IsTraced says whether tracing is on in a virtual host and anything is bound to its trace exchange.
func (t *Table) IsTraced(vhost string) bool {
	l := t.listeners.Load()
	return l != nil && l.traced[vhost]
}

// EventVhosts returns the virtual hosts in which anything is bound to the event exchange. The caller must not change the list.
func (t *Table) EventVhosts() []string {
	if l := t.listeners.Load(); l != nil {
		return l.events
	}
	return nil
}

// countTapBinding counts a binding that is added (by is 1) or removed (by is -1), if its source is the trace exchange or the event exchange.
func (t *Table) countTapBinding(b *state.Binding, by int) {
	switch b.Source {
	case state.TraceExchange:
		t.vhost(b.Vhost).traceBindings += by
	case state.EventExchange:
		t.vhost(b.Vhost).eventBindings += by
	default:
		return
	}
	t.recomputeListeners()
}

// recomputeListeners recomputes the virtual hosts that listen to traces or events, and publishes the result. The caller holds mu.
func (t *Table) recomputeListeners() {
	l := &listeners{traced: map[string]bool{}}
	for name, v := range t.vhosts {
		if v.tracing && v.traceBindings > 0 {
			l.traced[name] = true
		}
		if v.eventBindings > 0 {
			l.events = append(l.events, name)
		}
	}
	t.listeners.Store(l)
}
