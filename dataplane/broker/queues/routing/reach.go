package routing

import (
	"log/slog"

	"warren/dataplane/broker/declare"
	"warren/dataplane/exchange"
	"warren/dataplane/exchange/loss"
	"warren/metadata/state"
)

// ReachableQueues returns the queues that a message to an address could reach in the given metadata, for the predictions of package loss.
// The value is true if the message surely reaches the queue, and false if that depends on its routing key or headers. It builds a temporary
// table with only the exchanges and bindings that lie behind the address.
func ReachableQueues(s *state.State, to loss.Address) map[string]bool {
	t, loaded := New(slog.New(slog.DiscardHandler)), map[string]bool{"": true}
	table := t.vhost(to.VHost).table
	for pending := []string{to.Exchange}; len(pending) > 0; pending = pending[1:] {
		x, exists := s.Exchange(to.VHost, pending[0])
		if !exists || loaded[x.Name] {
			continue
		}
		t.declare(x)
		args, _ := declare.Arguments(x.Arguments) // arguments that cannot be read have no effect
		alternate, _ := withPolicy(args, x.Effective)["alternate-exchange"].(string)
		loaded[x.Name], pending = true, append(pending, alternate)
		if x.Type == exchange.History { // an x-recent-history exchange also keeps messages in a queue of its own
			t.bind(&state.Binding{Vhost: x.Vhost, Source: x.Name, Kind: state.KindQueue, Destination: state.HistoryQueue(x.Name)})
		}
		for _, b := range s.BindingsFrom(x.Vhost, x.Name) {
			if x.Type == exchange.Direct && to.HasKey && b.RoutingKey != to.Key {
				continue // Skipped for speed, because a shared dead letter exchange has thousands of such bindings.
			}
			t.bind(b)
			if b.Kind == state.KindExchange {
				pending = append(pending, b.Destination)
			}
		}
	}
	return table.Reach(to.Exchange, to.Key, to.HasKey)
}
