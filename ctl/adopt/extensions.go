package adopt

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"warren/dataplane/base/info"
)

// This file deals with queue features that Warren has and RabbitMQ lacks. When a virtual host moves back to RabbitMQ, its queues lose these
// features.

// argumentOwners maps a queue argument to the queue types for which RabbitMQ accepts it. RabbitMQ refuses the argument for other types, and
// ignores arguments that no type knows.
var argumentOwners = map[string][]string{
	"x-expires":                       {"classic", quorum},
	"x-message-ttl":                   {"classic", quorum},
	"x-dead-letter-exchange":          {"classic", quorum},
	"x-dead-letter-routing-key":       {"classic", quorum},
	"x-max-length":                    {"classic", quorum},
	"x-overflow":                      {"classic", quorum},
	"x-single-active-consumer":        {"classic", quorum},
	"x-max-priority":                  {"classic"},
	"x-queue-mode":                    {"classic"},
	"x-queue-version":                 {"classic"},
	"x-queue-master-locator":          {"classic"},
	"x-dead-letter-strategy":          {quorum},
	"x-max-in-memory-length":          {quorum},
	"x-max-in-memory-bytes":           {quorum},
	"x-quorum-initial-group-size":     {quorum},
	"x-delivery-limit":                {quorum},
	"x-queue-leader-locator":          {quorum, "stream"},
	"x-max-age":                       {"stream"},
	"x-stream-max-segment-size-bytes": {"stream"},
	"x-initial-cluster-size":          {"stream"},
}

// refuses reports whether this release would refuse a queue, and with it a whole import, for one of its arguments. An argument is refused
// if it belongs to another type of queue (foreign), and before 4.0 also for some of its values.
func (r release) refuses(q queue, a info.Argument) bool {
	owners, known := argumentOwners[a.Name]
	foreign := known && !slices.Contains(owners, cmp.Or(q.Type, "classic"))
	if r.since(4, 0) {
		return foreign && a.Name != "x-queue-leader-locator"
	}
	switch a.Name {
	case "x-queue-leader-locator":
		return foreign || a.Value.Text == "min-masters"
	case "x-queue-master-locator":
		return foreign || !slices.Contains([]string{"client-local", "min-masters", "random"}, a.Value.Text)
	case "x-delivery-limit":
		return foreign || a.Value.Int < 0
	}
	return foreign
}

// refused names the arguments of a queue that this release refuses.
func (r release) refused(q queue) []string {
	return filterMap(q.Arguments, func(a info.Argument) (string, bool) { return a.Name, r.refuses(q, a) })
}

// withoutExtensions returns copies of the queues without the arguments that the old cluster would refuse.
func (o rabbitSide) withoutExtensions(ctx context.Context, all []queue) ([]queue, error) {
	// A release that cannot be parsed counts as the oldest. If even that one refuses nothing, the old cluster need not be asked for its
	// version.
	const strictest = release("")
	all = slices.Clone(all)
	if !slices.ContainsFunc(all, func(q queue) bool { return len(strictest.refused(q)) > 0 }) {
		return all, nil
	}
	r, err := o.release(ctx)
	for i, q := range all {
		all[i].Arguments = except(q.Arguments, func(a info.Argument) bool { return r.refuses(q, a) })
	}
	return all, err
}

// extensionFindings adds the findings about paused queues, delayed retries and arguments that only Warren has. e.back is set for a move
// back to RabbitMQ. e.queues are the queues at the source of the move, and e.destinationQueues the queues as the destination will have
// them.
func (e inventory) extensionFindings(add func(risk, text string, about []string)) {
	if !e.back {
		add("paused", "these queues are paused in Warren, so their consumers get nothing after the switch; run rabbitmqctl resume_queue",
			names(e.destinationQueues, func(q queue) bool { return q.paused }))
		return
	}
	add("paused", "RabbitMQ cannot pause a queue, so the consumers of these get their messages",
		names(e.queues, func(q queue) bool { return q.isMovable() && q.paused }))
	add("", "these queues admit former declarations too, and RabbitMQ admits only one; update their clients, and run alter_queue --finish",
		names(e.queues, func(q queue) bool { return q.isMovable() && q.acceptsFormerArguments }))
	add("retries", "the messages that wait for a retry in these queues are due at once, and lose their counts; "+
		"those whose time to live has passed expire now instead of then",
		names(e.queues, func(q queue) bool { return q.isMovable() && q.delayed }))
	add("limits", "waiting retries keep these queues from expiring only in Warren, so RabbitMQ can delete them with their messages; "+
		"start their consumers first", names(e.queues, func(q queue) bool { return q.isMovable() && q.delayed && q.has("expires") }))
	add("arguments", "RabbitMQ refuses these arguments, so the queues go back without them, and their clients must declare them so",
		filterMap(e.destinationQueues, func(q queue) (string, bool) {
			refused := e.release.refused(q)
			return fmt.Sprintf("%s (%s)", q.Name, strings.Join(refused, ", ")), q.absent && q.movesOrIsCopied() && len(refused) > 0
		}))
}
