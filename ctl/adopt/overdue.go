package adopt

import (
	"context"
	"fmt"
	"net/url"

	"golang.org/x/sync/errgroup"
)

const (
	// RabbitMQ samples a queue every sampleSeconds. Only with a longer consumer_timeout than its default is a message held for more
	// than longestHold seconds.
	sampleSeconds = 5
	longestHold   = 1800
	// overdueAtOnce is how many queues are asked for their samples at a time.
	overdueAtOnce = 8
)

// recentDeliveries are RabbitMQ's statistics of a queue. The samples are totals, the newest first.
type recentDeliveries struct {
	Held  uint64 `json:"messages_unacknowledged"`
	Stats struct {
		Total   uint64 `json:"deliver_get"`
		Details struct {
			Samples []struct{ Sample uint64 }
		} `json:"deliver_get_details"`
	} `json:"message_stats"`
}

// earlier is how many of the held messages were delivered before the oldest sample, at least.
func (d recentDeliveries) earlier() uint64 {
	samples := d.Stats.Details.Samples
	if len(samples) == 0 {
		return 0
	}
	since := d.Stats.Total - min(d.Stats.Total, samples[len(samples)-1].Sample)
	return d.Held - min(d.Held, since)
}

// countOverdue finds messages that consumers have held for longer than their queue's message-ttl. RabbitMQ tells no message's age,
// but a queue that has more outstanding than it has delivered in that time must have such messages.
func (o old) countOverdue(ctx context.Context, all []queue) {
	var asking errgroup.Group
	asking.SetLimit(overdueAtOnce)
	for i, q := range all {
		millis, _ := q.limit("message-ttl")
		if !q.moves() || !q.expires() || q.Unacknowledged == 0 || millis/1000 > longestHold {
			continue
		}
		asking.Go(func() error {
			var d recentDeliveries
			err := o.get(ctx, fmt.Sprintf("queues/%s/%s?msg_rates_age=%d&msg_rates_incr=%d",
				url.PathEscape(o.vhost), url.PathEscape(q.Name), (millis/1000/sampleSeconds+1)*sampleSeconds, sampleSeconds), &d)
			all[i].overdue = min(q.Unacknowledged, d.earlier())
			return err
		})
	}
	_ = asking.Wait() // a queue may be gone, or have no statistics (docs/reference/migration.md, What can be lost)
}
