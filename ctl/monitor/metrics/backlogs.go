package metrics

import (
	"slices"

	"warren/ctl/admin"
	"warren/ctl/monitor/why"
	"warren/dataplane/base/info"
)

const backlogFamily = "queue_metrics"

// analysedQueue is a queue together with the analysis of why its messages wait.
type analysedQueue struct {
	*info.Queue
	backlog admin.BacklogDiagnosis
}

var (
	backlogMetrics = []metric[analysedQueue]{
		{backlogFamily, "queue_consumers_stuck", "Consumers that hold messages for far longer than is usual, up to 8 for a queue",
			func(q *analysedQueue) float64 { return float64(q.backlog.Stuck) }},
		{backlogFamily, "queues_paused", "Queues that an operator has paused", func(q *analysedQueue) float64 { return oneIf(q.Paused) }},
		{backlogFamily, "queue_groups", "Keys that have messages, in queues with groups",
			func(q *analysedQueue) float64 { return float64(q.GroupCounts().Keys) }},
		{backlogFamily, "queue_groups_blocked", "Keys whose ready messages wait for an earlier one",
			func(q *analysedQueue) float64 { return float64(q.GroupCounts().BlockedKeys) }},
		{backlogFamily, "queue_messages_blocked", "Ready messages that ordered groups hold back",
			func(q *analysedQueue) float64 { return float64(q.GroupCounts().Waiting()) }},
	}
	backlogAgeMetric = metric[analysedQueue]{
		backlogFamily, "queue_backlog_age_seconds", "Age of a backlog that is neither intended nor shrinking; without labels, the greatest",
		func(q *analysedQueue) float64 { return oneIf(q.backlog.NeedsAttention) * float64(q.backlog.Waiting) },
	}
)

// sendBacklogs sends the metrics of stuck consumers, paused queues and the age of troublesome backlogs. of returns a queue's labels.
func (c *collector) sendBacklogs(queues []*info.Queue, of func(*info.Queue) labels) {
	if !c.wants(backlogFamily) {
		return
	}
	all, greatest := make([]analysedQueue, len(queues)), 0.0
	for i := range queues {
		q := queues[i]
		all[i].Queue = q
		facts := why.Queue{Name: q.Name, Stream: q.Type == "stream", Paused: q.Paused, Figures: q.Figures}
		// The metrics name no clients, so the analysis gets an empty description of each.
		if b := why.Backlog(facts, func(info.PID) why.Client { return why.Client{} }); b != nil {
			all[i].backlog = *b
		}
		greatest = max(greatest, backlogAgeMetric.of(&all[i]))
	}
	metrics := backlogMetrics
	// An endpoint with metrics per object gets each queue's age. The aggregated endpoint gets only the greatest age.
	if c.perObject {
		metrics = append(slices.Clip(metrics), backlogAgeMetric)
	} else {
		c.sendAs("warren_"+backlogAgeMetric.name, backlogAgeMetric.help, greatest, nil)
	}
	sendObjects(c, "warren_", metrics, pointersTo(all), func(q *analysedQueue) labels { return of(q.Queue) })
}

// sendVHostUsage sends how many bytes each virtual host uses. The metrics of quotas have the vhost label even at the aggregated endpoint, since an
// alert must name its tenant.
func (c *collector) sendVHostUsage(vhosts []info.VHost, queues []*info.Queue) {
	if !c.wants(backlogFamily) {
		return
	}
	held := map[string]uint64{}
	for i := range queues {
		held[queues[i].VHost] += queues[i].MessageBytes
	}
	for _, v := range vhosts {
		if !c.wantsVHost(v.Name) {
			continue
		}
		name := label("vhost", v.Name)
		if c.perObject {
			c.sendAs("warren_vhost_message_bytes", "Bodies in a virtual host's queues whose masters are on this node", float64(held[v.Name]), name)
		}
		if q := v.Quota; q != nil {
			c.sendAs("warren_vhost_quota_bytes", "The max-bytes of a virtual host", float64(q.Limit), name)
			c.sendAs("warren_vhost_quota_used_bytes", "What counts towards max-bytes in the whole cluster", float64(q.Used), name)
			c.sendAs("warren_vhost_quota_blocked", "1 while max-bytes blocks the virtual host's publishers", oneIf(q.Blocked), name)
		}
	}
}
