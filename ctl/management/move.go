package management

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"warren/ctl/admin"
	"warren/dataplane/amqp/outbound"
	"warren/dataplane/door"
	"warren/dataplane/info"
	"warren/dataplane/message/property"
	"warren/metadata/bounds"
)

// Limits of a request that moves messages: clients repeat it for more, as fast as they choose.
const (
	mostMoved    = 500
	longestMoved = 10 * time.Second
)

// publishConfirmed waits until the message is confirmed, and reports whether it reached a queue.
func publishConfirmed(ctx context.Context, ch *outbound.Channel, m outbound.Content) (routed bool, err error) {
	if err := ch.Publish(m, true); err != nil {
		return false, err
	}
	verdict, err := ch.AwaitVerdict(ctx)
	if refusal := new(door.Error); errors.As(err, &refusal) {
		err = badRequest("%d %s", refusal.Code, refusal)
	}
	return verdict == outbound.Confirmed, err
}

// moved says how many messages left a queue, and how many stayed because there was no queue for them.
type moved struct {
	Moved  int `json:"moved"`
	Stayed int `json:"stayed"`
}

// move moves the next messages of a queue to another one, or, if none is named, each dead letter back to the queue that it came from. A
// message leaves the queue when the other one has confirmed it. If the node fails in between, it is in both.
func (r *request) move() (any, error) {
	b, err := r.body()
	if err != nil {
		return nil, err
	}
	count, to := int64(mostMoved), ""
	if b.has("count") {
		count, err = b.number("count")
	}
	if err == nil {
		to, err = b.text("to")
	}
	switch {
	case err != nil:
		return nil, err
	case count < 1 || count > mostMoved:
		return nil, badRequest("count must be from 1 to %d, not %d", mostMoved, count)
	case to == r.path["name"]:
		return nil, badRequest("the messages are in queue '%s' already", to)
	}
	forgets, err := r.makesDeadLetters(to)
	if err != nil {
		return nil, err
	}
	var result moved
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
		for end := time.Now().Add(longestMoved); count > 0 && time.Now().Before(end); count-- {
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
		}
		return nil
	})
	return result, r.audit("move_messages", err)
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

// forgetLaterDeaths takes a dead letter's history back to its last death in a queue, or to before its first. When it dies there
// again, the queues that it passed later would be taken for a cycle, and it would be dropped.
func forgetLaterDeaths(p *property.Editor, queue string) {
	header, _ := p.Header("x-death")
	deaths, _ := header.([]any)
	switch i := slices.IndexFunc(deaths, func(d any) bool { t, _ := d.(door.Table); return t["queue"] == queue }); {
	case i > 0:
		p.SetHeader("x-death", deaths[i:])
	case i < 0 && len(deaths) > 0:
		p.DeleteHeader("x-death")
	}
}

func (r *request) moveOne(ch *outbound.Channel, d outbound.Received, to string, forgets bool) (bool, error) {
	p := property.Edit(d.Properties)
	if deaths, _ := p.Header("x-death"); to == "" {
		to = originOf(door.Table{"x-death": deaths})
	}
	if forgets {
		forgetLaterDeaths(p, to)
	}
	if to == "" || to == r.path["name"] {
		return false, nil
	}
	if deaths, _ := p.Header("x-death"); originOf(door.Table{"x-death": deaths}) == to {
		p.SetHeader(property.SentBack, to)
	}
	p.DeleteHeader("CC") // it was routed to these queues when it was published
	if p.Text(property.UserID) != r.user.Name && !r.principal.User().MayImpersonate() {
		p.Delete(property.UserID) // a node refuses those of others
	}
	properties, err := p.Bytes()
	if err != nil {
		return false, err
	}
	return publishConfirmed(r.Context(), ch, outbound.Content{RoutingKey: to, Properties: properties, Body: d.Body})
}

// originOf returns the queue that a dead letter came from last; "" for other messages.
func originOf(headers door.Table) string {
	deaths, _ := headers["x-death"].([]any)
	if len(deaths) == 0 {
		return ""
	}
	last, _ := deaths[0].(door.Table)
	queue, _ := last["queue"].(string)
	return queue
}
