package deadletter

import (
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/routing"
	"warren/dataplane/exchange/loss"
	"warren/dataplane/queue"
	"warren/metadata/state"
)

// This file translates the metadata into the input of package loss, which predicts where messages would be dead-lettered or dropped.
// Operators' commands use those predictions to warn before an action would lose messages.

// DescribeQueue describes a queue with these settings for the predictions of package loss: its limits, its overflow, and where
// its dead letters go.
func DescribeQueue(vhost string, set declare.Settings) *loss.Queue {
	to := set.DeadLetters
	// reject-publish-dlx is modelled as drop-head, since it makes no difference to the counts whether the newest or the oldest message is
	// dead-lettered.
	q := &loss.Queue{RejectsPublish: set.Overflow == queue.RejectPublish || (!to.On && set.Overflow != queue.DropHead), KeepsLetters: to.Keep}
	q.MaxLength, q.MaxBytes = set.MaxLength.OrNil(), set.MaxBytes.OrNil()
	if to.On {
		q.DeadLetters = &loss.Address{VHost: vhost, Exchange: to.Exchange, Key: to.Key, HasKey: to.HasKey}
	}
	return q
}

// forwardsByItself reports whether a queue passes on the dead letters that it gets, without a consumer: by its time to live or its
// length limit. A dead letter has no expiration of its own.
func forwardsByItself(set declare.Settings) bool {
	overflows := (set.MaxLength.Set || set.MaxBytes.Set) && set.Overflow != queue.RejectPublish
	return set.DeadLetters.On && (overflows || set.TTL.Set)
}

// PredictOutcome predicts what becomes of one dead letter of a queue, and names the targets that have a length limit. outcome.Losses is
// empty if the dead letter surely reaches another queue. outcome.Risks is empty already if the dead letter may reach one, depending on its
// routing key or headers.
func PredictOutcome(s *state.State, source *state.Queue) (outcome loss.Outcome, bounded []string) {
	t := TopologyOf(func(look func(*state.State)) { look(s) }, func(q *state.Queue) *loss.Queue {
		if q.ID == source.ID { // source may be a record that is only planned
			return DescribeQueue(source.Vhost, declare.SettingsFromRecord(source))
		}
		if DescribeQueue(q.Vhost, declare.SettingsFromRecord(q)).Limits != (loss.Limits{}) {
			bounded = append(bounded, q.Name)
		}
		return &loss.Queue{} // modelled as unlimited, since only the operator's tools know whether it has room
	})
	// DeadLettered: the message is dead-lettered from this queue.
	letter := loss.Arrival{Queue: loss.Name{VHost: source.Vhost, Name: source.Name}, Amount: loss.Amount{Messages: 1}, DeadLettered: true}
	outcome = t.Predict(letter)
	return outcome, bounded
}

// TopologyOf returns the topology of the metadata that view shows. describe gives the facts about each queue that a prediction reaches,
// and is called outside view. The routing keys that a queue's messages can have are added from its bindings.
func TopologyOf(view func(func(*state.State)), describe func(*state.Queue) *loss.Queue) loss.Topology {
	reach := func(to loss.Address) (reached map[string]bool) {
		view(func(s *state.State) { reached = routing.ReachableQueues(s, to) })
		return reached
	}
	return loss.Topology{Reach: reach, Queue: func(name loss.Name) *loss.Queue {
		var q *state.Queue
		view(func(s *state.State) { q, _ = s.Queue(name.VHost, name.Name) })
		if q == nil || state.IsHistoryQueue(q.Name) {
			return nil
		}
		facts := describe(q)
		if facts.DeadLetters == nil {
			return facts
		}
		facts.Keys = []string{q.Name}
		view(func(s *state.State) {
			for _, b := range s.BindingsTo(q.Vhost, state.KindQueue, q.Name) {
				if x, exists := s.Exchange(q.Vhost, b.Source); exists {
					facts.BoundBy(x.Type, b.RoutingKey)
				}
			}
		})
		return facts
	}}
}
