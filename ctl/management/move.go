package management

import (
	"context"
	"errors"

	"warren/ctl/admin"
	"warren/dataplane/door"
	"warren/dataplane/door/amqp/amqpclient"
	"warren/dataplane/queue/selection"
)

// mostMoved limits the messages that one request moves. Clients repeat the request to move more, at their own pace.
const mostMoved = 500

// publishConfirmed publishes a mandatory message, and waits for the broker's verdict.
func publishConfirmed(ctx context.Context, ch *amqpclient.Channel, m amqpclient.Content) (verdict amqpclient.Verdict, err error) {
	if err := ch.Publish(m, true); err != nil { // mandatory
		return verdict, err
	}
	verdict, err = ch.AwaitVerdict(ctx)
	if refusal := new(door.Error); errors.As(err, &refusal) {
		err = badRequest("%d %s", refusal.Code, refusal)
	}
	return verdict, err
}

// moved is the response to a move. Stayed counts the messages that remained because their destination was missing or full.
type moved struct {
	Moved     int  `json:"moved"`
	Stayed    int  `json:"stayed"`
	Uncertain int  `json:"uncertain,omitempty"`            // messages whose outcome is unknown; see selection.Task
	Spared    bool `json:"needs_allow_overflow,omitempty"` // some messages have stayed that allow_overflow would have moved
}

// move moves the messages at the head of a queue to another queue. If none is named, it returns each dead letter to the queue that it came
// from. A message leaves the source only after the destination has confirmed it.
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
	// The node carries out the move. With AsPublish, the messages move in the order of delivery, and get their target's name as their
	// routing key. AllowOverflow lets them move even if that overflows the target.
	o := selection.TaskRequest{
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
	result := moved{t.Done, t.Failed, t.Uncertain, t.OverflowRefused}
	return result, r.audit("move_messages", messageFault(err))
}
