package deadletter

import (
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/routing"
	"warren/dataplane/exchange/loss"
	"warren/dataplane/queue"
	"warren/metadata/state"
)

// Facts describes a queue with these settings for the predictions of package loss: its limits, its overflow, and where
// its dead letters go.
func Facts(vhost string, set declare.Settings) *loss.Queue {
	to := set.DeadLetters
	// reject-publish-dlx is modelled as drop-head, since it makes no difference to the counts whether the newest or the oldest message is
	// dead-lettered.
	q := &loss.Queue{Refuses: set.Overflow == queue.RejectPublish || (!to.On && set.Overflow != queue.DropHead), KeepsLetters: to.Keep}
	q.MaxLength, q.MaxBytes = set.MaxLength.OrNil(), set.MaxBytes.OrNil()
	if to.On {
		q.DeadLetters = &loss.Address{VHost: vhost, Exchange: to.Exchange, Key: to.Key, HasKey: to.HasKey}
	}
	return q
}

// settingsOf returns the settings that follow from a queue's arguments and policies.
func settingsOf(q *state.Queue) declare.Settings {
	args, _ := declare.Arguments(q.Arguments) // arguments that cannot be read have no effect
	return declare.SettingsOf(q, args)
}

// forwardsByItself reports whether a queue passes on the dead letters that it gets, without a consumer: by its time to live or its
// length limit. A dead letter has no expiration of its own.
func forwardsByItself(set declare.Settings) bool {
	overflows := (set.MaxLength.Set || set.MaxBytes.Set) && set.Overflow != queue.RejectPublish
	return set.DeadLetters.On && (overflows || set.TTL.Set)
}

// Prospect reports whether the dead letters of a queue may reach another queue, and names the targets that have a
// length limit.
func Prospect(s *state.State, source *state.Queue) (routed bool, bounded []string) {
	t := loss.Topology{Reach: func(to loss.Address) map[string]bool { return routing.Reach(s, to) }}
	t.Queue = func(name loss.Name) *loss.Queue {
		q, exists := s.Queue(name.VHost, name.Name)
		if !exists || state.IsHistoryQueue(q.Name) {
			return nil
		}
		facts := Facts(q.Vhost, settingsOf(q))
		if q.ID != source.ID {
			if facts.Limits != (loss.Limits{}) {
				bounded = append(bounded, q.Name)
			}
			return &loss.Queue{} // modelled as unlimited, since only the operator's tools know whether it has room
		}
		facts.Keys = []string{q.Name}
		for _, b := range s.BindingsTo(q.Vhost, state.KindQueue, q.Name) {
			if x, exists := s.Exchange(q.Vhost, b.Source); exists {
				facts.BoundBy(x.Type, b.RoutingKey)
			}
		}
		return facts
	}
	letter := loss.Arrival{Queue: loss.Name{VHost: source.Vhost, Name: source.Name}, Amount: loss.Amount{Messages: 1}, Dying: true}
	routed = len(t.Predict(letter).Risks()) == 0
	return routed, bounded
}
