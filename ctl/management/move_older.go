package management

import (
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/amqp/outbound"
	"warren/dataplane/door"
	"warren/dataplane/info"
	stored "warren/dataplane/message"
	"warren/dataplane/selection"
	"warren/metadata/bounds"
)

// moveAsClient serves the route move during an upgrade, while the queue's master is on a node before version 0.5.
func (r *request) moveAsClient(count int64, to string) (result moved, _ error) {
	forgets, err := r.makesDeadLetters(to)
	if err != nil {
		return result, err
	}
	// A message that is refused stays where it is, so the refusal must not make a dead letter of it.
	err = r.withChannelAs(door.Table{door.Resends: true}, func(ch *outbound.Channel) error {
		if err := ch.Confirm(); err != nil {
			return err
		}
		large := false
		room := func(body int64) error { // it holds one message at a time
			if large || body <= bounds.Document {
				return nil
			}
			large = true
			return r.takeLargeAnswer(body)
		}
		for end := time.Now().Add(admin.LongestMove); count > 0 && time.Now().Before(end); {
			d, ok, err := ch.GetWithin(r.path["name"], room)
			if err != nil || !ok {
				return err
			}
			gone, err := r.moveOne(ch, d, to, forgets)
			if err != nil {
				return err
			}
			if !gone { // it goes back to its place when the channel is closed
				result.Stayed++
				continue
			}
			if err := ch.Ack(d.Tag, false); err != nil {
				return err
			}
			result.Moved++
			count--
		}
		return nil
	})
	return result, err
}

// makesDeadLetters reports whether a queue has a dead letter exchange. None has the empty name.
func (r *request) makesDeadLetters(name string) (makes bool, err error) {
	if name == "" {
		return false, nil
	}
	err = admin.ListQueues.Each(r.Context(), r.node(), admin.QueueQuery{VHost: r.path["vhost"], Name: name}, func(q info.Queue) error {
		var byPolicy info.Arguments
		_ = q.EffectivePolicy.Read(&byPolicy) // a queue without a policy has no definition
		makes = makes || q.Name == name && slices.ContainsFunc(slices.Concat(q.Arguments, byPolicy), func(a info.Argument) bool {
			return strings.TrimPrefix(a.Name, "x-") == "dead-letter-exchange"
		})
		return nil
	})
	return makes, err
}

func (r *request) moveOne(ch *outbound.Channel, d outbound.Received, to string, forgets bool) (bool, error) {
	dest := selection.Destination{To: to, AsPublish: true}
	if !r.principal.User().MayImpersonate() {
		dest.User = r.user.Name
	}
	m, err := dest.Rewrite(stored.Message{Properties: d.Properties}, forgets, 0)
	if err != nil || m.RoutingKey == "" || m.RoutingKey == r.path["name"] {
		return false, err
	}
	return publishConfirmed(r.Context(), ch, outbound.Content{RoutingKey: m.RoutingKey, Properties: m.Properties, Body: d.Body})
}
