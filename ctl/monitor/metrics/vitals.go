package metrics

import (
	"maps"
	"slices"

	dto "github.com/prometheus/client_model/go"

	"warren/dataplane/base/info"
	"warren/dataplane/base/info/vitals"
)

// vitals sends the latency of confirms, and the figures of the disk, links and processor that explain it. It also sends the offset of the
// node's clock, and the use of the message store.
func (c *collector) vitals(t *vitals.Totals) {
	if !c.wants("warren") {
		return
	}
	c.found.histogram("warren_confirm_seconds", "Histogram of the time from a publish at this node until all its queues have taken it", t.Confirms, nil)
	c.found.histogram("warren_disk_commit_seconds", "Histogram of the time of a write to the journal with its sync", t.DiskCommits, nil)
	c.found.histogram("warren_metadata_commit_seconds", "Histogram of the time of a change of the metadata that this node proposes", t.MetadataCommits, nil)
	for _, peer := range slices.Sorted(maps.Keys(t.RoundTrips)) {
		c.found.histogram("warren_link_round_trip_seconds", "Histogram of the round trip to another node", t.RoundTrips[peer], label("peer", peer))
	}
	c.sendAs("warren_disk_commit_bytes_total", "Bytes of the writes that warren_disk_commit_seconds counts", float64(t.DiskBytes), nil)
	c.sendAs("warren_metadata_elections_total", "Elections of the metadata's leader in the life of the cluster, also those that nobody won", float64(t.Elections), nil)
	c.sendAs("warren_cpu_throttled_seconds_total", "Time for which the processor limit of its container or service has stopped the node",
		t.Throttled.Seconds(), nil)
	if t.ClockAhead != nil {
		c.sendAs("warren_clock_offset_seconds", "How far the node's clock is ahead of the median of the nodes' clocks", t.ClockAhead.Seconds(), nil)
	}
	if s := t.Store; s != nil {
		c.sendAs("warren_store_live_bytes", "Bytes in the files of persistent messages that queues still need", float64(s.Live), nil)
		c.sendAs("warren_store_dead_bytes", "Bytes in the files of persistent messages that the node has yet to give back", float64(s.Dead), nil)
	}
}

// histogram adds one series to a family of histograms.
func (f families) histogram(name, help string, h vitals.Histogram, l labels) {
	out := &dto.Histogram{SampleCount: &h.Count, SampleSum: &h.Seconds}
	var upTo uint64
	for i, bound := range vitals.Bounds {
		upTo += h.Buckets[i]
		out.Bucket = append(out.Bucket, &dto.Bucket{UpperBound: new(bound.Seconds()), CumulativeCount: new(upTo)})
	}
	to := f.named(name, help, dto.MetricType_HISTOGRAM).encoded
	to.Metric = append(to.Metric, &dto.Metric{Label: l, Histogram: out})
}

// maxFailingQueues limits how many queues each metric of failureMetrics names at the aggregated endpoint.
const maxFailingQueues = 100

// failureMetrics are the metrics of queues that reject their messages or drop their dead letters. A queue has a series only while its value is
// not 0. The series have labels even at the aggregated endpoint, since an alert must name its queue.
var failureMetrics = []metric[info.Queue]{
	{backlogFamily, "queue_rejecting_since_timestamp_seconds", "Since when the consumers have rejected everything, or nearly; absent otherwise",
		func(q *info.Queue) float64 {
			if q.Rejections == nil {
				return 0
			}
			return float64(q.Rejections.Since.Seconds())
		}},
	{backlogFamily, "queue_dead_letters_dropping", "Dead letters that were dropped since they began to reach no queue; absent otherwise",
		func(q *info.Queue) float64 {
			if q.DroppedLetters == nil {
				return 0
			}
			return float64(q.DroppedLetters.Messages)
		}},
}

// sendFailures sends the metrics of failureMetrics for the queues whose values are not 0.
func (c *collector) sendFailures(queues []*info.Queue, of func(*info.Queue) labels) {
	if !c.wants(backlogFamily) {
		return
	}
	for _, m := range failureMetrics {
		named := 0
		for i := 0; i < len(queues) && (c.perObject || named < maxFailingQueues); i++ {
			if value := m.of(queues[i]); value != 0 {
				c.sendAs("warren_"+m.name, m.help, value, of(queues[i]))
				named++
			}
		}
	}
}
