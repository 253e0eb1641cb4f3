package management

import (
	"context"
	"errors"

	"warren/ctl/admin"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/queue/selection"
)

// mostMoved limits a request that moves messages: clients repeat it for more, as fast as they choose.
const mostMoved = 500

// publishConfirmed waits until the message is confirmed, and reports whether it reached a queue.
func publishConfirmed(ctx context.Context, ch *amqpclient.Channel, m amqpclient.Content) (routed bool, err error) {
	if err := ch.Publish(m, true); err != nil {
		return false, err
	}
	verdict, err := ch.AwaitVerdict(ctx)
	if refusal := new(door.Error); errors.As(err, &refusal) {
		err = badRequest("%d %s", refusal.Code, refusal)
	}
	return verdict == amqpclient.Confirmed, err
}

// moved says how many messages left a queue, and how many stayed because there was no queue or no room for them.
type moved struct {
	Moved     int  `json:"moved"`
	Stayed    int  `json:"stayed"`
	Uncertain int  `json:"uncertain,omitempty"` // see selection.Task
	Spared    bool `json:"needs_allow_overflow,omitempty"`
}

// move moves the next messages of a queue to another one, or, if none is named, each dead letter back to the queue that it came from. A
// message leaves the queue when the other one has confirmed it.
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
	o := selection.Order{
		VHost: r.path["vhost"], Queue: r.path["name"], Select: selection.Selection{Limit: int(count)}, Destination: &selection.Destination{To: to, AsPublish: true},
	}
	if o.DryRun, err = b.flag("dry_run"); err != nil {
		return nil, err
	}
	if o.AllowOverflow, err = b.flag("allow_overflow"); err != nil {
		return nil, err
	}
	if offset, err := b.number("offset"); err != nil || offset != 0 || b.has("select") {
		return nil, badRequest("this route moves the next messages, and takes neither offset nor select; choose messages with messages/move")
	}
	t, err := admin.MoveMessages.Ask(r.Context(), r.node(), o)
	result := moved{t.Done, t.Failed, t.Uncertain, t.Spared}
	return result, r.audit("move_messages", messageFault(err))
}
