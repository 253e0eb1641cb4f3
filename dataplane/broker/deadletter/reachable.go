package deadletter

import (
	"slices"

	"warren/dataplane/broker/declare"
	"warren/dataplane/exchange"
	"warren/metadata/state"
)

// Reachable returns the queues that dead letters may be routed to, whatever their own keys and headers are; some perhaps twice.
// For the default exchange it needs a key.
func Reachable(s *state.State, vhost string, to declare.DeadLetters) []*state.Queue {
	return reachable(s, vhost, to, map[string]bool{})
}

func reachable(s *state.State, vhost string, to declare.DeadLetters, seen map[string]bool) (all []*state.Queue) {
	add := func(name string) {
		if q, exists := s.Queue(vhost, name); exists {
			all = append(all, q)
		}
	}
	if to.Exchange == "" {
		add(to.Key)
		return all
	}
	x, exists := s.Exchange(vhost, to.Exchange)
	if !exists || seen[x.Name] {
		return nil
	}
	seen[x.Name] = true
	args, _ := declare.Arguments(x.Arguments) // arguments that cannot be read have no effect
	kind := x.Type
	if kind == state.DelayedExchange {
		kind, _ = args["x-delayed-type"].(string)
	}
	for _, b := range s.BindingsFrom(vhost, x.Name) {
		switch {
		case to.HasKey && (kind == "direct" && b.RoutingKey != to.Key || kind == "topic" && !exchange.Matches(b.RoutingKey, to.Key)):
		case b.Kind == state.KindQueue:
			add(b.Destination)
		default:
			to.Exchange = b.Destination
			all = append(all, reachable(s, vhost, to, seen)...)
		}
	}
	to.Exchange, exists = args["alternate-exchange"].(string)
	if !exists {
		to.Exchange, exists = x.Effective.String("alternate-exchange")
	}
	if exists && len(all) == 0 {
		return reachable(s, vhost, to, seen)
	}
	return all
}

// HasRoute says whether dead letters may reach any queue.
func HasRoute(s *state.State, vhost string, to declare.DeadLetters) bool {
	byOwnKeys := to.Exchange == "" && !to.HasKey
	return to.On && (byOwnKeys || len(Reachable(s, vhost, to)) > 0)
}

// Bounded names the reachable queues that have a length limit.
func Bounded(s *state.State, vhost string, to declare.DeadLetters) (names []string) {
	for _, q := range Reachable(s, vhost, to) {
		args, _ := declare.Arguments(q.Arguments) // arguments that cannot be read have no effect
		if set := declare.SettingsOf(q, args); set.MaxLength.Set || set.MaxBytes.Set {
			names = append(names, q.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}
