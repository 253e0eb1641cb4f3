package metrics

import (
	"slices"

	"warren/dataplane/base/info"
	"warren/metadata/state"
)

// ageMetric is the metric of the age of a queue's oldest message.
var ageMetric = metric[info.Queue]{
	"queue_metrics", "queue_oldest_message_age_seconds",
	"Age of the oldest message; without labels, the greatest among the queues that are neither streams nor the broker's own",
	func(q *info.Queue) float64 { return float64(q.OldestAge) },
}

// sendAges sends the age of each queue's oldest message. The aggregated endpoint gets the greatest age, because a sum would mean nothing.
func (c *collector) sendAges(all []*info.Queue, of func(*info.Queue) labels) {
	if c.perObject {
		known := slices.DeleteFunc(slices.Clone(all), func(q *info.Queue) bool { _, known := q.Age(); return !known })
		sendObjects(c, "warren_", []metric[info.Queue]{ageMetric}, known, of)
		return
	}
	greatest := 0.0
	for _, q := range all {
		if q.Type != "stream" && !state.IsHoldingQueue(q.Name) {
			greatest = max(greatest, ageMetric.of(q))
		}
	}
	if c.wants(ageMetric.family) {
		c.sendAs("warren_"+ageMetric.name, ageMetric.help, greatest, nil)
	}
}
