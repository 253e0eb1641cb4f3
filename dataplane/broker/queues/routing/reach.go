package routing

import (
	"log/slog"

	"warren/dataplane/exchange"
	"warren/dataplane/exchange/loss"
	"warren/metadata/state"
)

// ReachableQueues returns the queues that a message to an address could reach in the given metadata, for the predictions of package loss.
// The value is true if the message surely reaches the queue, and false if that depends on its routing key or headers. It builds a temporary
// table with only the exchanges and bindings that lie behind the address.
func ReachableQueues(s *state.State, to loss.Address) map[string]bool {
	return newReach(s, true).of(to)
}

// ReachIn returns ReachableQueues for many addresses in metadata that do not change. It loads each exchange only once.
func ReachIn(s *state.State) func(loss.Address) map[string]bool { return newReach(s, false).of }

// reach holds the exchanges that have been loaded for the addresses so far. With oneAddress, it may leave out what other keys would need.
type reach struct {
	state      *state.State
	table      *Table
	loaded     map[*state.Exchange]bool
	oneAddress bool
}

func newReach(s *state.State, oneAddress bool) reach {
	return reach{s, New(slog.New(slog.DiscardHandler)), map[*state.Exchange]bool{}, oneAddress}
}

func (r reach) of(to loss.Address) map[string]bool {
	s, t := r.state, r.table
	table := t.vhost(to.VHost).table
	for pending := []string{to.Exchange}; len(pending) > 0; pending = pending[1:] {
		x, exists := s.Exchange(to.VHost, pending[0])
		if !exists || x.Name == "" || r.loaded[x] {
			continue
		}
		t.declare(x)
		alternate, _ := AlternateOf(x)
		r.loaded[x], pending = true, append(pending, alternate)
		if x.Type == exchange.History { // an x-recent-history exchange also keeps messages in a queue of its own
			t.bind(&state.Binding{Vhost: x.Vhost, Source: x.Name, Kind: state.KindQueue, Destination: state.HistoryQueue(x.Name)})
		}
		for _, b := range s.BindingsFrom(x.Vhost, x.Name) {
			if r.oneAddress && x.Type == exchange.Direct && to.HasKey && b.RoutingKey != to.Key {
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
