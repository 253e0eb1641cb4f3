package consumerloss

import (
	"context"
	"encoding/json"
	"maps"
	"slices"

	"warren/ctl/admin"
	"warren/dataplane/base/info"
	"warren/dataplane/broker/declare"
	"warren/dataplane/broker/queues/deadletter"
	"warren/dataplane/exchange/loss"
	"warren/dataplane/message/field"
	"warren/metadata/policy"
	"warren/metadata/state"
)

// This file predicts what becomes of the messages that are dead-lettered when a Plan disconnects consumers. A queue's ReturnLoss says what
// a requeue of its unacknowledged messages would destroy. The plan's Pause is how long all consumers stay disconnected during a switch to
// the standby.

// settingsOf reconstructs a queue's effective settings from the arguments and the policy in its listing.
func settingsOf(q *info.Queue) declare.Settings {
	record := &state.Queue{Name: q.Name, EquivalenceArgs: []state.Argument{{Key: state.ArgQueueType, Text: q.TypeName()}}}
	record.Type, _ = state.ParseQueueType(q.TypeName())
	var entries map[string]json.RawMessage
	_ = q.EffectivePolicy.Read(&entries) // a queue without a policy has no definition
	for _, key := range slices.Sorted(maps.Keys(entries)) {
		record.Effective = append(record.Effective, policy.Entry{Key: key, Value: string(entries[key])})
	}
	return declare.SettingsOf(record, field.TableOf(q.Arguments))
}

// topology fetches the exchanges, bindings and policies of a virtual host, and combines them with its queues into the model that predicts
// where dead letters go.
func (p Plan) topology(ctx context.Context, n admin.Node, vhost string, queues []*info.Queue) (t loss.Topology, _ error) {
	exchanges, err := admin.ListExchanges.All(ctx, n, admin.ObjectName{VHost: vhost})
	if err != nil {
		return t, err
	}
	bindings, err := admin.ListBindings.All(ctx, n, admin.BindingFilter{VHost: vhost})
	if err != nil {
		return t, err
	}
	alternates, facts := map[string]string{}, map[string]*loss.Queue{}
	err = admin.ListPolicies.Each(ctx, n, admin.ObjectName{VHost: vhost}, func(rule info.Policy) error {
		definition, _ := policy.Parse(string(rule.Definition), false)
		for _, x := range exchanges {
			if x.Policy == rule.Name {
				alternates[x.Name], _ = definition.String("alternate-exchange")
			}
		}
		return nil
	})
	for _, q := range queues {
		set := settingsOf(q)
		f := deadletter.DescribeQueue(vhost, set)
		f.Current = loss.Amount{Messages: int64(q.Messages), Bytes: int64(q.MessageBytes)}
		// Dead letters that arrive in this queue expire there during the pause if it has a short time to live and no consumers.
		f.Expires = p.Pause > 0 && q.Consumers == 0 && set.TTL.Set && set.TTL.Value <= p.Pause.Milliseconds()
		if p.WillBeSealed && q.Durable { // in a sealed cluster, durable queues accept dead letters beyond their limits
			f.Limits = loss.Limits{}
		}
		facts[q.Name] = f
	}
	return loss.TopologyOf(facts, exchanges, bindings, alternates), err
}

// deadLetters describes messages that q is about to dead-letter, as input for the prediction.
func deadLetters(q *info.Queue, messages, bytes uint64) loss.Arrival {
	amount := loss.Amount{Messages: int64(messages), Bytes: int64(bytes)}
	return loss.Arrival{Queue: loss.Name{VHost: q.VHost, Name: q.Name}, Amount: amount, DeadLettered: true}
}

// addDeadLetterLosses follows the messages that the plan causes to be dead-lettered in the queues of one virtual host. It clears the ReturnLoss of
// a queue whose dead letters all find room, because they are not lost. It also counts the messages that are lost by expiring during the
// plan's pause.
func (p Plan) addDeadLetterLosses(ctx context.Context, n admin.Node, queues []*info.Queue, all *Losses) error {
	var returns []loss.Arrival
	var expiring []*info.Queue
	byName := map[string]*info.Queue{}
	for _, q := range queues {
		byName[q.Name] = q
		if len(q.ReturnLoss.Bounded) > 0 { // the requeued messages would go as dead letters to queues with a length limit
			returns = append(returns, deadLetters(q, min(p.expired(q)+q.ReturnLoss.Overflow, q.MessagesUnacknowledged), q.MessageBytesUnacknowledged))
		}
		if p.Pause > 0 && q.Messages > 0 && q.Durable && !q.Exclusive && settingsOf(q).TTL.Set {
			expiring = append(expiring, q)
		}
	}
	if len(returns)+len(expiring) == 0 {
		return nil
	}
	t, err := p.topology(ctx, n, queues[0].VHost, queues)
	if err != nil {
		return err
	}
	risks := t.Predict(returns...).Risks()
	for _, a := range returns {
		if !slices.ContainsFunc(risks, func(l loss.Loss) bool { return l.Origin == a.Queue }) {
			byName[a.Queue.Name].ReturnLoss = &info.ReturnLoss{}
		}
	}
	// Messages are stranded if they expire into a queue that is not durable, since the standby site does not get the messages of such a
	// queue.
	staysBehind := func(v *loss.Inflow) bool {
		q := byName[v.Queue.Name]
		return !q.Durable && !q.Exclusive && !q.AutoDelete
	}
	for _, q := range expiring {
		ttl, outcome := settingsOf(q).TTL.Value, t.Predict(deadLetters(q, q.Messages, q.MessageBytes))
		consumed := q.Consumers > 0 && !q.Paused // otherwise its messages would expire anyway
		// The first case is that the oldest message expires before the pause ends, and is stranded. The second is that the whole time to
		// live passes within the pause, and the dead letters may be lost.
		if ttl <= q.OldestAge*1000+p.Pause.Milliseconds() && slices.ContainsFunc(outcome.Inflows, staysBehind) {
			all.Stranded.add(q, q.Messages)
		} else if consumed && ttl <= p.Pause.Milliseconds() && len(outcome.Risks()) > 0 {
			all.Pause.add(q, q.Messages-min(q.Messages, p.expired(q)))
		}
	}
	return nil
}
