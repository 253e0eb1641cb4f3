package adopt

import (
	"context"
	"slices"

	"warren/dataplane/info"
)

// What Warren's queues can do and RabbitMQ's cannot. The way back does without it.

// refuses reports whether this release would refuse a queue, and with it a whole import, for one of its arguments.
func (r release) refuses(q queue, a info.Argument) bool {
	switch a.Name {
	case "x-delivery-limit":
		return q.Type != quorum || a.Value.Int < 0 && !r.since(4, 0)
	case "x-max-priority":
		return q.Type == quorum
	}
	return false
}

func (r release) refusesQueue(q queue) bool {
	return slices.ContainsFunc(q.Arguments, func(a info.Argument) bool { return r.refuses(q, a) })
}

// withoutExtensions returns copies of the queues, which the old cluster can declare.
func (o old) withoutExtensions(ctx context.Context, all []queue) ([]queue, error) {
	const strictest = release("")
	if all = slices.Clone(all); !slices.ContainsFunc(all, strictest.refusesQueue) {
		return all, nil
	}
	r, err := o.release(ctx)
	for i, q := range all {
		all[i].Arguments = except(q.Arguments, func(a info.Argument) bool { return r.refuses(q, a) })
	}
	return all, err
}

func (e estate) extensionFindings(add func(risk, text string, about []string)) {
	if !e.back {
		add("", "these queues are paused in Warren, so their consumers get nothing after the switch; run rabbitmqctl resume_queue",
			names(e.there, func(q queue) bool { return q.paused }))
		return
	}
	add("paused", "RabbitMQ cannot pause a queue, so the consumers of these get their messages",
		names(e.queues, func(q queue) bool { return q.moves() && q.paused }))
	add("retries", "the messages that wait for a retry in these queues are delivered at once, and lose their counts",
		names(e.queues, func(q queue) bool { return q.moves() && q.delayed }))
	add("arguments", "RabbitMQ refuses the x-delivery-limit or x-max-priority of these queues, so they go back without it, "+
		"and their clients must declare them so", names(e.there, func(q queue) bool { return q.absent && q.moves() && e.release.refusesQueue(q) }))
}
