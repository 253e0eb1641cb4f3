package adopt

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"

	"golang.org/x/sync/errgroup"

	"warren/dataplane/base/info"
)

// This file finds messages in the old cluster that are older than their queue's message-ttl, and so are affected by a move. An overdue
// message is held by a consumer, and expires when the move closes that consumer's connection and the message is requeued. A message that
// predates the TTL arrived before the policy was set, and would get the time to live by moving. Both become findings.

const (
	// RabbitMQ samples a queue every sampleSeconds. With its default consumer_timeout, no consumer holds a message for more than
	// longestHold seconds.
	sampleSeconds = 5
	longestHold   = 1800
	// overdueAtOnce is how many queues are asked for their samples at a time.
	overdueAtOnce = 8
)

// recentDeliveries are RabbitMQ's statistics of a queue. The samples are running totals, the newest first.
type recentDeliveries struct {
	Held  uint64 `json:"messages_unacknowledged"`
	Stats struct {
		Total     uint64  `json:"deliver_get"`
		Details   sampled `json:"deliver_get_details"`
		Published sampled `json:"publish_details"`
	} `json:"message_stats"`
	Ready sampled `json:"messages_ready_details"`
}

type sampled struct{ Samples []sample }

type sample struct{ Sample uint64 }

// growth is the difference between the oldest sample and the newest.
func (s sampled) growth() uint64 {
	if len(s.Samples) == 0 {
		return 0
	}
	return s.Samples[0].Sample - min(s.Samples[0].Sample, s.Samples[len(s.Samples)-1].Sample)
}

// lasting returns how many messages have been ready throughout the samples. It returns 0 unless the queue has delivered nothing and has
// grown only by publishes.
func (d recentDeliveries) lasting() uint64 {
	lengths := d.Ready.Samples
	neverShorter := slices.IsSortedFunc(lengths, func(a, b sample) int { return cmp.Compare(b.Sample, a.Sample) })
	arrived := d.Stats.Published.growth()
	if len(lengths) < 2 || !neverShorter || d.Stats.Details.growth() > 0 || d.Ready.growth() > 0 && arrived == 0 {
		return 0
	}
	// The result is the oldest length, or the newest length without the publishes since, whichever is lower.
	return min(lengths[len(lengths)-1].Sample, lengths[0].Sample-min(lengths[0].Sample, arrived))
}

// expiresByPolicy reports whether a queue drops old messages because of a policy, so that it may hold messages from before the policy was
// set.
func (q queue) expiresByPolicy() bool {
	return q.expires() && slices.ContainsFunc(q.Policy, func(a info.Argument) bool { return a.Name == "message-ttl" })
}

// exceedsTTL reports whether a message's age is surely above a time to live. The age is known only within a second or 2 %.
func exceedsTTL(ageSeconds int64, ttlMillis int) bool { return (ageSeconds-1)*980 > int64(ttlMillis) }

// earlier returns a lower bound for the unacknowledged messages that were delivered before the oldest sample.
func (d recentDeliveries) earlier() uint64 {
	samples := d.Stats.Details.Samples
	if len(samples) == 0 {
		return 0
	}
	since := d.Stats.Total - min(d.Stats.Total, samples[len(samples)-1].Sample)
	return d.Held - min(d.Held, since)
}

// countOverdue sets overdue and predatesTTL in the queues. RabbitMQ does not report a message's age. But if a queue has more unacknowledged
// messages than it has delivered within its message-ttl, the rest must be overdue. Messages that predate the policy are inferred likewise
// from the queue's length.
func (o rabbitSide) countOverdue(ctx context.Context, all []queue) {
	var asking errgroup.Group
	asking.SetLimit(overdueAtOnce)
	for i, q := range all {
		millis, _ := q.limit("message-ttl")
		ready := q.Messages - min(q.Messages, q.Unacknowledged)
		held, waiting := q.has("message-ttl") && q.Unacknowledged > 0, q.expiresByPolicy() && ready > 0
		if !q.isMovable() || !held && !waiting || millis/1000 > longestHold {
			continue
		}
		asking.Go(func() error {
			var d recentDeliveries
			// The samples reach back just beyond the time to live.
			err := o.get(ctx, fmt.Sprintf("queues/%s/%s?msg_rates_age=%d&msg_rates_incr=%d&lengths_age=%[3]d&lengths_incr=%[4]d",
				url.PathEscape(o.vhost), url.PathEscape(q.Name), (millis/1000/sampleSeconds+1)*sampleSeconds, sampleSeconds), &d)
			all[i].overdue = min(q.Unacknowledged, d.earlier())
			if waiting {
				all[i].predatesTTL = min(ready, d.lasting())
			}
			return err
		})
	}
	_ = asking.Wait() // a queue may be gone, or have no statistics (docs/reference/migration.md, What can be lost)
}
